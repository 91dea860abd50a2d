"""The reader for the checks that failover will work, and in time. It sends no command to a device."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import replace

from agent.features.audit.facts.path_timeouts import TimeoutReader
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.failover import ASYMMETRIC, UNIFORM, FailoverFacts, FailoverGroup
from apply.files.host_paths import HostPaths
from apply.host.kernel import disks
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.host.sysfs import Sysfs
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile.setting_origins import SettingOrigins
from apply.volumes.inventory.reader import Inventory
from apply.volumes.inventory.removed_disks import volumes_on_removed_disks
from store.errors import PathmeshError, abbreviate_list
from store.threads import run_scan

MAX_TARGETS = 4
"""For how many targets a cure lists the commands."""


class FailoverReader:
    """The reader of timeouts, request sizes and array settings. Without multipathd, it still reads native NVMe and unmapped disks."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host

    async def read(self, requested: bool) -> FailoverFacts:
        """Return the current facts."""
        access, root, daemon, unknown = self._host.access, root_of(self._host), None, ""
        try:
            daemon = await self._host.snapshot()
        except PathmeshError as error:
            unknown = sanitize(error.message)
        facts = await run_scan(failover_facts, root / "sys", access.paths, daemon)
        volumes = await run_scan(volumes_on_removed_disks, Inventory(root, self._host.devices))
        if volumes:
            facts = replace(facts, on_removed_disks=abbreviate_list([sanitize(name) for name in volumes], 3))
        return replace(facts, maps_unknown=unknown, simulated=not access.is_real)


def failover_facts(sysfs: Path, paths: HostPaths, daemon: DaemonSnapshot | None) -> FailoverFacts:
    """Read the facts. This call blocks, because the attributes of a request queue take its lock."""
    timeouts = TimeoutReader(sysfs)
    luns: dict[FailoverGroup, list[str]] = defaultdict(list)
    targets: set[str] = set()
    if daemon is not None:
        texts, unread = paths.read_all()
        origins = SettingOrigins(daemon, texts, complete=not unread)
        for wwid, mpath in sorted(daemon.maps.items()):
            by_path = {sanitize(path.dev): timeouts.of_path(sanitize(path.dev)) for _, path in mpath.paths()}
            if not by_path:
                continue
            devices = list(by_path)
            group = FailoverGroup(
                timeouts=tuple(sorted(set(by_path.values()))),
                has_failover=len(devices) > 1,
                map_request_kb=disks.request_kb(sysfs, mpath.sysfs),
                path_request_kb=min(disks.request_kb(sysfs, dev) for dev in devices),
                alua=_alua(sysfs, devices),
                array=origins.of(mpath, supports_alua=disks.supports_alua(sysfs, devices[0])),
            )
            luns[group].append(sanitize(wwid))
            if group.has_failover:
                targets.update(sanitize(timeouts.target_of(dev)) for dev in devices if by_path[dev].pings_off)
    for subsystem in NvmeSysfs(sysfs).scan().subsystems:
        distinct = {timeouts.of_controller(controller.name) for controller in subsystem.controllers}
        luns[FailoverGroup(tuple(sorted(distinct)), len(subsystem.controllers) > 1, is_native=True)].append(sanitize(subsystem.nqn))
    return FailoverFacts(
        groups=[replace(group, luns=names) for group, names in luns.items()],
        targets_without_pings=sorted(targets - {""})[:MAX_TARGETS],
        unmapped=sorted(_unmapped(sysfs, daemon)),
    )


def _alua(sysfs: Path, devices: Sequence[str]) -> str:
    """Return the value of `FailoverGroup.alua`."""
    if len({disks.port_group(sysfs, dev) for dev in devices} - {None}) < 2:
        return ""
    # Some arrays name their port groups even for a host type without ALUA.
    if any(disks.supports_alua(sysfs, dev) is False for dev in devices):
        return ""
    states = {disks.access_state(sysfs, dev) for dev in devices}
    return UNIFORM if len(states) == 1 and "" not in states else ASYMMETRIC


def _unmapped(sysfs: Path, daemon: DaemonSnapshot | None) -> Iterator[str]:
    """Yield the WWIDs that several disks have, none of which is a path of a map. The kernel keeps the maps of a stopped multipathd."""
    in_maps = daemon.devices_in_maps if daemon is not None else set()
    wwids = Sysfs(sysfs).disks_except(in_maps)
    mapped = set(daemon.maps) if daemon is not None else set()
    mapped.update(wwid for dev, wwid in wwids.items() if disks.is_path_of_map(sysfs, dev))
    return (sanitize(wwid) for wwid, count in Counter(wwids.values()).items() if count > 1 and wwid not in mapped)


SOURCES: tuple[Source, ...] = (Source(FailoverFacts, FailoverReader, follows_apply=True),)
