"""The reader of a host's layers. It asks the tools first, and then walks from each user of a LUN down to the wire in a thread.

The other readers run their programs periodically. This one repeats a question only on request, or if its files, the devices or the
facts of those readers have changed.
"""

import os
from collections.abc import Mapping, Sequence
from functools import partial
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple

from agent.features.audit.facts.mounts import shows_mounts
from agent.features.audit.facts.shared_groups import require_usable_lvm
from agent.features.audit.facts.signatures import read_partition_tables, read_signatures
from agent.features.audit.layers.controllers import Controllers, Owners
from agent.features.audit.layers.devices import Devices
from agent.features.audit.layers.folding import layer_facts
from agent.features.audit.layers.guests import Guests, Hypervisor
from agent.features.audit.layers.maps import Maps, MapState
from agent.features.audit.layers.model import Layer, returns
from agent.features.audit.layers.mounts import Mounts
from agent.features.audit.layers.names import Names
from agent.features.audit.layers.network import Peer, network_layers
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.swap import SwapAreas
from agent.features.audit.layers.volumes import LvmAnswer, Members, Volumes, groups_on_luns
from agent.features.audit.layers.wires import Wires
from agent.features.audit.model.namespaces import NodeNamespaces
from agent.host.readers.source import AuditHost, Source, root_of
from agent.host.storage.lvm_cache import may_block_io
from apply.cells.audit.boot import BootFacts
from apply.cells.audit.facts import Facts
from apply.cells.audit.layers import Kind, LayerFacts, Verdict
from apply.cells.audit.mounts import MountFacts, NeededGroupFacts
from apply.cells.multipath_map import MapDetail
from apply.cells.storage import BaseVolumeGroupDetail
from apply.health.identify_paths import identify_path
from apply.host.kernel.iscsi import SessionDetail, session_details
from apply.host.kernel.nvme_connections import FabricController, fabric_controllers, is_in_boot_table
from apply.host.names import host_names
from apply.host.run_command import ProgramRunner
from apply.multipathd.topology import sanitize
from apply.reconcile.maps.persistence import map_obstacles
from apply.reconcile.maps.unread_settings import unread_settings
from apply.syntax.storage_cfg import read_storage_cfg
from apply.tasks.inspection.boot_guests import running_guests
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import CRYPTTAB, FSTAB
from apply.volumes.boot.generators import generate_units
from apply.volumes.boot.host_names import next_host_name
from apply.volumes.boot.last_boot import read_last_boot, with_runs
from apply.volumes.boot.login_owners import firmware_portals
from apply.volumes.boot.logins import is_from_firmware, volume_platform
from apply.volumes.boot.partition_tables import PartitionTable
from apply.volumes.boot.signatures import Signature
from apply.volumes.boot.tools import LVM_FILES, Tools, run_tool
from apply.volumes.boot.units import GeneratedUnits, Units
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.lvm import Lvm, needs_locks
from apply.volumes.usage import can_run_guests
from store.codes.host import PROGRAM_FAILED
from store.errors import PathmeshError, UnavailableError
from store.health.cells import AUDIT_FACTS, MULTIPATH_MAP, STORAGE
from store.threads import run_in_thread, run_scan

_SIMULATED = returns("the simulated host restores it from its LUN file")


class _Scan(NamedTuple):
    """What runs on the host."""

    backings: Backings
    sessions: Sequence[SessionDetail]
    controllers: Sequence[FabricController]
    device_uuids: frozenset[str]
    groups: Members
    has_storage: bool
    is_simulated: bool
    """Whether the host has no boot of its own, because it is simulated and was given no units."""


class _Answers(NamedTuple):
    """The answers that the walk needs, except for LVM's."""

    boot: NextBoot
    logins: BootFacts
    network: Mapping[int | str, Sequence[Layer]]
    maps: MapState
    hypervisor: Hypervisor
    own_groups: Sequence[tuple[str, str]]
    signatures: Mapping[str, Signature]
    tables: Mapping[str, PartitionTable]


class LayerReader:
    """The reader of the layers."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._tools = Tools(self._root, host.access.programs)
        assert host.facts_of is not None
        self._facts_of = host.facts_of
        self._sessions: list[tuple[int, str]] | None = None
        """The number and the target of each session at the last reading."""

    async def read(self, requested: bool) -> LayerFacts:
        """Return the current facts."""
        self._tools.begin(requested=requested)
        if not shows_mounts(self._host):
            return LayerFacts()
        logins = await self._facts_of(BootFacts, fresh=requested)  # before the scan, while a request is still reading them
        scan = await run_scan(self._scan)
        earlier, self._sessions = self._sessions, [(session.number, session.target) for session in scan.sessions]
        if not requested and earlier not in (None, self._sessions):
            logins = await self._facts_of(BootFacts, fresh=True)
        if not scan.has_storage:
            return LayerFacts()
        answers = await self._ask(scan, BootFacts() if scan.is_simulated else logins)
        lvm = await self._ask_lvm(scan) if scan.groups and not scan.is_simulated else LvmAnswer()
        return await run_scan(partial(_walk, scan, answers, lvm, is_local=self._host.is_local))

    def _scan(self) -> _Scan:
        root, backings = self._root, Backings(Inventory(self._root, self._host.devices), identify_path)
        sessions, controllers = session_details(root / "sys"), list(fabric_controllers(root / "sys"))
        has_storage = bool(sessions or backings.mapped_luns or controllers or backings.has_fabric_disk())
        uuids = frozenset(device.uuid for device in backings.inventory.mapper_devices())
        is_simulated = not self._host.access.is_real and not (root / "etc/systemd").is_dir()
        return _Scan(backings, sessions, controllers, uuids, groups_on_luns(backings) if has_storage else {}, has_storage, is_simulated)

    async def _ask(self, scan: _Scan, logins: BootFacts) -> _Answers:
        host, root, tools = self._host, self._root, self._tools
        boot, network = await self._next_boot(scan), {}
        if not scan.is_simulated and (peers := await run_in_thread(_peers, root, scan)):
            network = dict(await network_layers(host, boot, peers))
        hypervisor = Hypervisor()
        if await run_in_thread(can_run_guests, root):
            guests = (await run_in_thread(running_guests, root), logins, self._published(MountFacts))
            hypervisor = await tools.ask("hypervisor", self._read_hypervisor, files=["/etc/libvirt", "/run/libvirt/qemu"], state=guests)
        groups = [(name, cell.read(BaseVolumeGroupDetail).vg) for name, cell in host.cells.cells_of(host.node, STORAGE).items()]
        signatures = {}
        tables = {}
        if host.access.has_tools:  # otherwise udev's links and the existing partitions are the evidence
            signatures = await read_signatures(boot, scan.backings, [disk.device for disk in hypervisor.disks], self._blocked_luns())
            tables = await read_partition_tables(boot, scan.backings, self._blocked_luns())
        own_groups = [item for item in groups if item[1]]
        return _Answers(boot, logins, network, await self._map_state(scan), hypervisor, own_groups, signatures, tables)

    def _blocked_luns(self) -> set[str]:
        """Return the LUNs that are not known to answer a read."""
        host, blocked = self._host, set()
        for wwid, cell in host.cells.cells_of(host.node, MULTIPATH_MAP).items():
            if cell.state == "unknown" or not cell.read(MapDetail).paths["usable"] or may_block_io(cell):
                blocked.add(wwid)
        return blocked | NodeNamespaces(host.cells, host.node).dead

    def _published(self, facts: type[Facts]) -> object:
        cell = self._host.cells.cell(self._host.node, AUDIT_FACTS, facts.SUBJECT)
        return cell.detail.get("facts") if cell is not None else None

    async def _next_boot(self, scan: _Scan) -> NextBoot:
        texts, wants, unread = dict[str, str](), dict[str, set[str]](), {}
        has_encrypted = any(uuid.startswith("CRYPT-") for uuid in scan.device_uuids)
        for table in (FSTAB, CRYPTTAB) if has_encrypted else (FSTAB,):
            try:
                generated = await generate_units(self._root, self._tools, table)
            except UnavailableError as error:
                unread[table] = sanitize(error.message)
                continue
            texts |= generated.texts
            for unit, wanted in generated.wants.items():
                wants.setdefault(unit, set()).update(wanted)
        units = await run_in_thread(Units, self._root, GeneratedUnits(texts, wants))
        last = await with_runs(await read_last_boot(self._root, self._tools), self._tools, units)
        return await run_in_thread(NextBoot, self._root, self._tools, last, units, unread)

    async def _map_state(self, scan: _Scan) -> MapState:
        platform = await run_in_thread(volume_platform, self._root)
        if not scan.backings.mapped_luns:
            return MapState(platform=platform)
        try:
            snapshot = await self._host.snapshot()
            obstacles = await run_in_thread(map_obstacles, snapshot, self._host.access.paths)
            unread = await run_in_thread(unread_settings, snapshot, self._host.access.paths)
        except OSError as error:
            return MapState(unknown=sanitize(f"{error.filename}: {error.strerror}"), platform=platform)
        except PathmeshError as error:
            return MapState(unknown=sanitize(error.message), platform=platform)
        return MapState({wwid: obstacles.get(wwid, "") for wwid in snapshot.maps}, platform=platform, unread=unread)

    async def _read_hypervisor(self, programs: ProgramRunner) -> Hypervisor:
        settings, names = self._host.settings, host_names(self._host.node)
        hypervisors = Hypervisors(self._root, programs, None, settings.storage_cfg, follow_links=False)
        facts = await hypervisors.read()
        cfg = await run_in_thread(read_storage_cfg, facts.storage_cfg)
        storages = [storage for storage in cfg.storages if storage.is_enabled_on(names)]
        try:
            return Hypervisor(await hypervisors.boot_disks(facts, settings.proxmox_dir, in_use=True), storages, facts.unknown)
        except UnavailableError as error:
            return Hypervisor((), storages, f"the configurations of guests cannot be read: {error.message}")

    async def _ask_lvm(self, scan: _Scan) -> LvmAnswer:
        host, dead = self._host, self._blocked_luns()
        try:
            require_usable_lvm(host)
            if host.access.is_real and os.geteuid():
                raise UnavailableError("LVM shows its volume groups only to root", code=PROGRAM_FAILED)
            state = (scan.device_uuids, dead, self._published(NeededGroupFacts))
            answer = await self._tools.ask("lvm", partial(_read_lvm, self._root), files=LVM_FILES, state=state)
        except UnavailableError as error:
            return LvmAnswer(error=error)
        return answer._replace(dead_luns=dead)


def _peers(root: Path, scan: _Scan) -> dict[int | str, Peer]:
    """Return the sessions and controllers whose network the boot must start. This call blocks."""
    firmware, peers = firmware_portals(root), dict[int | str, Peer]()
    for session in scan.sessions:
        if not is_from_firmware(session, firmware):
            peers[session.number] = Peer(session.portal, session.connection)
    for controller in scan.controllers:
        if controller.needs_network and not is_in_boot_table(root / "sys", controller):
            peers[controller.name] = Peer(sanitize(controller.address.traddr), controller.connection, controller.works)
    return peers


async def _read_lvm(root: Path, programs: ProgramRunner) -> LvmAnswer:
    lvm = Lvm(programs, root)
    fields = ("vg_name", "vg_uuid", "vg_missing_pv_count", "vg_exported", "vg_lock_type", "vg_systemid")
    rows = await lvm.rows("vgs", fields, "--readonly", "--foreign", "--shared", only=())
    own_id = await _next_system_id(root, programs) if any(row["vg_systemid"] for row in rows) else ""
    complete, reserved = set(), {}
    for row in rows:
        if row["vg_missing_pv_count"] == "0" and not row["vg_exported"]:
            complete |= {row["vg_name"], row["vg_uuid"].replace("-", "")}
        if needs_locks(row):
            reserved[row["vg_name"]] = "needs the locks of lvmlockd"
        elif row["vg_systemid"] not in ("", own_id):
            reserved[row["vg_name"]] = "has another system ID than this host has after a reboot"
    return LvmAnswer(complete, await lvm.boot_obstacles(), reserved=reserved)


async def _next_system_id(root: Path, programs: ProgramRunner) -> str:
    """Return LVM's system ID after the next boot (lvmsystemid(7)). Only the host's name can differ from what LVM reads now."""
    if "uname" in (await run_tool(programs, "lvm", "lvmconfig", "global/system_id_source")).stdout:
        return await run_in_thread(next_host_name, root)
    return (await run_tool(programs, "lvm", "systemid")).stdout.partition("system ID:")[2].strip()


def _walk(scan: _Scan, answers: _Answers, lvm: LvmAnswer, *, is_local: bool) -> LayerFacts:
    """Return the facts. This call blocks."""
    boot, inventory, hypervisor, platform = answers.boot, scan.backings.inventory, answers.hypervisor, answers.maps.platform
    owners = Owners(hypervisor.storages, hypervisor.disks, platform)
    controllers = Controllers(boot, scan.backings, scan.controllers, answers.network, owners)
    wires, volumes = Wires(boot, scan.sessions, answers.logins, answers.network, controllers), Volumes(boot, scan.groups, lvm)
    maps = Maps(boot, inventory, wires, answers.maps, answers.tables)
    devices = Devices(boot, scan.backings, maps, volumes, Names(boot, scan.backings, maps, answers.signatures))
    mounts = Mounts(devices, platform, {storage.pool.partition("/")[0] for storage in hypervisor.storages if storage.type == "zfspool"})
    guests = Guests(devices, mounts, wires, hypervisor, platform)
    swap_areas = SwapAreas(devices, mounts)
    tops = [*mounts.layers(), *swap_areas.layers(), *guests.guests(), *guests.storages(answers.own_groups)]
    # A host is emptied before its reboot, so what nothing uses now must return too.
    mapped = sorted((device for device in inventory.mapper_devices() if device.is_map), key=lambda device: device.name)
    tops += [layer for device in mapped if (layer := devices.of(device.kernel)) is not None]
    tops += [*(layer for _, layer in wires.sessions), *controllers.layers.values()]
    reasons = [hypervisor.unknown, *boot.unread_tables.values(), *describe_unread(inventory.unread)]
    unknown = sanitize(next(filter(None, reasons), ""))
    return layer_facts(tops, unknown, _judge_simulated if scan.is_simulated else attrgetter("verdict"), is_local=is_local)


def _judge_simulated(layer: Layer) -> Verdict | None:
    """Return the verdict on a layer of a host without a boot. Only multipathd's files decide anything there."""
    if layer.kind in (Kind.SERVICE, Kind.SOFTWARE, Kind.HOST_NQN):
        return None
    return layer.verdict if layer.kind is Kind.MAP else _SIMULATED


SOURCES: tuple[Source, ...] = (Source(LayerFacts, LayerReader),)
