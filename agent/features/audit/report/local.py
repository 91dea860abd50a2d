"""The audit of one host without an agent. It uses the agent's readers once, in monitor mode, and keeps their records in memory."""

import math
import os
import time
from asyncio import gather, sleep
from dataclasses import replace
from functools import partial

from agent.base.settings.schema import Settings
from agent.cluster.san.caveats import caveat
from agent.cluster.san.ports import path_ends
from agent.cluster.view.reported_cells import GivenCells
from agent.features.audit.acceptances.covers import Acceptances, Place
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.diagnosed import DOCTOR_CHECK
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.facts.table import SOURCES
from agent.features.audit.model import steps
from agent.features.audit.model.evidence import AuditEvidence
from agent.features.audit.report.document import report_json, status_of
from agent.features.audit.report.local_problems import local_findings, local_problems, read_reasons, status_evidence
from agent.host.access import HostAccess
from agent.host.hba_ports import port_sysfs
from agent.host.readers.access import AuditAccess
from agent.host.readers.connections import CONNECTIONS
from agent.host.readers.runner import READ_TIMEOUT_SECONDS, ReaderRunner
from agent.host.readers.snapshots import SharedSnapshot
from agent.host.readers.source import AuditHost, root_of
from agent.host.readers.subjects import subject_readers
from agent.host.storage.namespace_users import namespace_users, with_namespace_users
from agent.host.storage.users import UserScanner
from agent.responses.audit import AuditReportJson
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.proxmox import ProxmoxFacts
from apply.cells.direct_disks import DirectDiskReport, direct_disk_cells
from apply.cells.multipath_map import MapDetail, with_uses
from apply.config.model import Model
from apply.health.collect import HealthCollector
from apply.health.identify_paths import identify_path
from apply.health.maps.inputs import PollContext
from apply.health.nvme.luns import namespace_cells
from apply.health.ports import PortCollector
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.host.kernel.system import shows_devices
from apply.multipathd.client import MultipathdClient
from apply.multipathd.reply_cache import ReplyCache
from apply.volumes.direct.scan import DirectDiskScanner, confirm_uses
from apply.volumes.inventory.device_cache import DeviceCache, SharedDevices
from store.errors import PathmeshError, abbreviate_list
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, Cell
from store.kv import MemoryRecords
from store.threads import run_in_thread

_CONFIRM_SECONDS = 3.0
"""How long the use of a device must last. A shorter one may be a probe, or part of attaching a volume."""
_UNREADABLE = "Pathmesh does not understand the replies of this multipathd"


async def local_report_json(settings: Settings, *, strict: bool = False, inventory: bool = False) -> AuditReportJson:
    """Read this host once, and return its report."""
    multipath = replace(settings.multipath, mode="monitor")
    settings, name, records = replace(settings, multipath=multipath), settings.node.name, MemoryRecords()
    client = MultipathdClient(multipath.socket, multipath.program, multipath.query_timeout_ms / 1000, read_only=True, must_see_daemon=True)
    access = AuditAccess(HostAccess(name, settings, client))
    replies = ReplyCache()
    collector = HealthCollector(
        client,
        records,
        lambda: PollContext(name, Model(), monitor=True),
        devices=access.sysfs,
        nvme=NvmeSysfs(access.sysfs.root).scan,
        ports=PortCollector(port_sysfs(settings.simulated_root), records, path_ends),
        notes=access.notes,
        reply_cache=replies,
    )
    polled = await _with_users(await collector.poll(), access)
    direct = await _scan_direct_disks(access, collector)
    snapshot = SharedSnapshot(partial(access.daemon_control, replies))
    host = AuditHost(name, settings, access, GivenCells({name: polled}), records, snapshot, is_local=True)
    host = host._replace(devices=SharedDevices(DeviceCache(root_of(host), math.inf)))
    subjects = subject_readers((*SOURCES, CONNECTIONS), host, lambda: None)
    readers = ReaderRunner([subject.job for subject in subjects])
    _, reasons = await gather(readers.refresh(READ_TIMEOUT_SECONDS), read_reasons(host, polled))

    disks = direct_disk_cells(direct.disks, time.time(), unread=direct.unread) if direct is not None else []
    if direct is None and not access.is_real:  # a simulated host without devices uses no disk directly, as its agent also reports
        disks = direct_disk_cells([], time.time())
    # Only an agent reads the storages of Proxmox VE, but any other host is known to have none.
    has_proxmox = access.is_proxmox_host or (settings.storage_cfg is not None and os.path.lexists(settings.storage_cfg))
    proxmox = [] if has_proxmox else [facts_cell(ProxmoxFacts.SUBJECT, ProxmoxFacts())]
    cells = GivenCells({name: [*polled, *disks, *proxmox, *(subject.cell for subject in subjects)]})
    aliases = {wwid: cell.inventory.alias for wwid, cell in cells.maps(name).cells.items()}
    facts = AuditEvidence(cells, [name], name_of=lambda wwid: aliases.get(wwid) or wwid)
    status = status_evidence(facts, direct.disks if direct is not None else (), reasons)
    evidence = replace(facts, problems=list(local_findings(status)), cluster_san=lambda: facts.san)
    outcomes = [run_check(check, evidence, Acceptances({})) for check in CHECKS]
    if direct is not None and direct.unread:
        of_doctor = CHECKS.index(DOCTOR_CHECK)
        unread = caveat("report-incomplete", "cannot read {files}", steps.AS_ROOT, files=abbreviate_list(direct.unread, 3))
        outcomes[of_doctor] = outcomes[of_doctor].with_gap(unread)
    if cells.node_facts(name).daemon == "garbage":  # it may be a release that Pathmesh does not know, so no check can vouch for the host
        gap = caveat("other-version", _UNREADABLE, "Upgrade multipath-tools, or report its version as a bug of Pathmesh")
        outcomes = [
            item.with_gap(gap, Place((name,), ()))._replace(examined=0) if status_of(item) == "passed" else item for item in outcomes
        ]
    san, strict_node = evidence.san, name if strict else ""
    build = partial(report_json, cluster=None, refreshed=True, san=san, strict_node=strict_node, with_inventory=inventory)
    return build(outcomes, evidence, problems=local_problems(outcomes, status))


async def _with_users(cells: list[Cell], access: AuditAccess) -> list[Cell]:
    """Add the users to the cells of the maps and namespaces that have one path. No other users decide a warning on a single host."""
    namespaces = [namespace for cell in cells if cell.kind == NVME_SUBSYSTEM for namespace in namespace_cells(cell).values()]
    wwids = {cell.id for cell in (*cells, *namespaces) if cell.kind == MULTIPATH_MAP and cell.read(MapDetail).paths["visible"] == 1}
    if not wwids or access.polled_root is None:
        return cells
    scanner = UserScanner(access.polled_root, access.programs if access.has_tools else None, None, _CONFIRM_SECONDS, time.monotonic)
    if not scanner.shows_users:
        return cells
    try:
        await scanner.poll(full=True)
        await sleep(_CONFIRM_SECONDS)
        await scanner.poll(full=True)
    except (OSError, PathmeshError):  # the check then reports the use as unknown
        return cells
    finally:
        await scanner.stop()
    known = {wwid: uses for wwid, uses in scanner.uses.items() if wwid in wwids and (uses or wwid not in scanner.uncertain)}
    users = namespace_users(known, known, scanner.guests, {}, ())
    cells = [with_namespace_users(cell, users, is_current=True) if cell.kind == NVME_SUBSYSTEM else cell for cell in cells]
    return [with_uses(cell, known[cell.id], scanner.guests.get(cell.id)) if cell.id in known else cell for cell in cells]


async def _scan_direct_disks(access: AuditAccess, collector: HealthCollector) -> DirectDiskReport | None:
    root = access.polled_root
    if root is None or not shows_devices(root):
        return None
    scan = partial(DirectDiskScanner(root, identify_path, disks=access.disks(root)).scan, collector.mapped_paths(), full=True)
    first = await run_in_thread(scan)
    if not first.disks:
        return first
    await sleep(_CONFIRM_SECONDS)
    second = await run_in_thread(scan)
    return second._replace(disks=confirm_uses(second.disks, first.disks))
