"""The sizes of a LUN on this host, and the checks that decide whether its map may be resized. Nothing here changes the host."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from apply.cells.tasks import StepState, TaskProgress
from apply.health.classify import USABLE, classify_path
from apply.host.scsi.devices import ScsiDevice
from apply.multipathd.client import MalformedReply, NotInstalled
from apply.multipathd.map_states import MAP_STATES_COMMAND, parse_map_states
from apply.multipathd.topology import Map, parse_topology
from apply.tasks.context import TaskHost
from apply.tasks.inspection.paths import ANSWERING, PathVerdict, verdict_before_change
from store.codes.advice import Hint
from store.codes.entry import Code
from store.codes.maps import LUN_SHRUNK
from store.codes.resize import LUN_UNMAPPED, RESIZE_MAP_FAILED, RESIZE_OTHER_DISK, RESIZE_PATH_DOWN, RESIZE_SIZES_DIFFER
from store.codes.table import advice_for
from store.errors import abbreviate_list, format_precise_size

_SHRUNK_HINT = "Restore the LUN's former size on the array before anything is written. Pathmesh never shrinks a map"


class CannotContinue(Exception):
    """A precondition does not hold. `state` is `WAITING` if it may hold later without a new task."""

    def __init__(self, state: StepState, code: Code, message: str, hint: Hint = "") -> None:
        super().__init__(message)
        self.state = state
        self.progress = TaskProgress(code=code, message=message).advised(hint or advice_for(code))


@dataclass(frozen=True, slots=True, kw_only=True)
class LunSizes:
    """A LUN on this host. All `paths` and `left_out` devices have just confirmed that they lead to it."""

    map_name: str
    """Empty if the LUN has no map. `map_bytes` is then 0."""
    map_bytes: int
    lun_bytes: int
    """The size that the array reports now. It is never less than `map_bytes`, and is 0 if no device answers."""
    paths: Sequence[ScsiDevice]
    left_out: Sequence[ScsiDevice]
    """The devices of the LUN that are not in its map."""
    notes: Sequence[str]

    @property
    def stale(self) -> list[ScsiDevice]:
        """The devices for which the kernel has another size than the array."""
        return [device for device in (*self.paths, *self.left_out) if device.size_bytes != self.lun_bytes]

    @property
    def must_grow(self) -> bool:
        """Whether the LUN has a map that is smaller than the LUN."""
        return bool(self.map_name) and self.map_bytes < self.lun_bytes


async def read_sizes(host: TaskHost, wwid: str) -> LunSizes:
    """Ask the array for the LUN's identity and size on every path. Raises CannotContinue and PathmeshError.

    The kernel's cached values are not enough. It does not notice a new size, and a rescan of a LUN number that now belongs to another
    disk silently replaces both the size and the WWID. A path may be down only if neither it nor the map needs a new size.
    """
    mpath, map_bytes = await read_map(host, wwid), await host.devices.map_size(wwid)
    if (mpath is None) != (map_bytes is None):
        raise CannotContinue(StepState.WAITING, RESIZE_MAP_FAILED, "multipathd and the kernel disagree on whether the LUN has a map")
    usable = {path.dev: classify_path(path)[0] in USABLE for _, path in mpath.paths()} if mpath is not None else {}
    disks = {disk.name: disk for disk in await host.devices.disks() if disk.name in usable or wwid in disk.wwids}
    asked = [disk for disk in disks.values() if usable.get(disk.name, disk.state == "running")]
    confirmed = await _confirmed_devices(host, wwid, asked, in_map=set(usable))
    capacities = dict(zip((device.name for device in confirmed), await host.devices.capacities(confirmed), strict=True))
    paths = [device for device in confirmed if device.name in usable]
    down = usable.keys() - {device.name for device in paths}
    if mpath is not None and not paths:
        raise _paths_down(down)
    lun_bytes = _common_size(capacities, map_bytes or 0)
    if down and (lun_bytes != map_bytes or any(name not in disks or disks[name].size_bytes != lun_bytes for name in down)):
        raise _paths_down(down)
    _require_safe_rescan(paths or confirmed, capacities, lun_bytes)
    confirmed = [device for device in confirmed if capacities[device.name] or device.size_bytes == lun_bytes]
    ignored = disks.keys() - usable.keys() - {device.name for device in confirmed}
    return LunSizes(
        map_name=mpath.name if mpath is not None else "",
        map_bytes=map_bytes or 0,
        lun_bytes=lun_bytes,
        paths=paths,
        left_out=[device for device in confirmed if device.name not in usable],
        notes=[f"left {device_list(ignored)} unchanged: not in the map, and not responding as this LUN"] if ignored else [],
    )


def device_list(names: Iterable[str]) -> str:
    """Return the names of some devices, for a message."""
    return abbreviate_list(sorted(names), 6)


async def read_map(host: TaskHost, wwid: str) -> Map | None:
    """Return multipathd's present description of a LUN's map. Raises PathmeshError."""
    try:
        state = parse_map_states(await host.daemon.ask(MAP_STATES_COMMAND)).get(wwid)
    except NotInstalled:  # a node without LUNs does not need the package
        return None
    if state is None:
        return None
    mpath = parse_topology(await host.daemon.ask(f'show map "{state.name}" json')).by_wwid.get(wwid)
    if mpath is None:
        raise MalformedReply(f"multipathd's description of map {state.name} cannot be parsed")
    return mpath


async def _confirmed_devices(host: TaskHost, wwid: str, devices: Sequence[ScsiDevice], in_map: set[str]) -> list[ScsiDevice]:
    """Return the devices that answer as this LUN. Raises CannotContinue if a path of the map leads to another disk or to none."""
    verdicts = {
        device.name: verdict_before_change(wwid, device, identity)
        for device, identity in zip(devices, await host.devices.identify(devices), strict=True)
    }
    if other := [name for name in in_map if verdicts.get(name) is PathVerdict.OTHER_DISK]:
        host.report_other_disk(wwid)
        message = f"another disk answers on {device_list(other)}, so the map was not resized"
        raise CannotContinue(StepState.FAILED, RESIZE_OTHER_DISK, message)
    if unmapped := [name for name in in_map if verdicts.get(name) is PathVerdict.UNMAPPED]:
        raise CannotContinue(StepState.WAITING, LUN_UNMAPPED, f"the array does not present the LUN on {device_list(unmapped)}")
    return [device for device in devices if verdicts[device.name] in ANSWERING]


def _common_size(capacities: dict[str, int | None], map_bytes: int) -> int:
    """Return the size on which the devices agree. A standby path may refuse the question."""
    sizes = {name: size for name, size in capacities.items() if size}
    if smaller := [name for name, size in sizes.items() if size < map_bytes]:
        message = (
            f"the LUN has {format_precise_size(min(sizes.values()))} on {device_list(smaller)}, "
            f"which is less than the map's {format_precise_size(map_bytes)}, so the map was not resized"
        )
        raise CannotContinue(StepState.FAILED, LUN_SHRUNK, message, _SHRUNK_HINT)
    if len(set(sizes.values())) > 1:
        listed = abbreviate_list([f"{name} {format_precise_size(size)}" for name, size in sizes.items()], 8)
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, f"the array reports different sizes on the paths: {listed}")
    if capacities and not sizes:
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, f"the array reports no size on {device_list(capacities)}")
    return max(sizes.values(), default=0)


def _require_safe_rescan(paths: Sequence[ScsiDevice], capacities: dict[str, int | None], lun_bytes: int) -> None:
    """Raise CannotContinue if a rescan is due while a path refuses READ CAPACITY. The kernel would store the size 0 for that path."""
    refusing = [path.name for path in paths if not capacities[path.name]]
    if refusing and any(path.size_bytes != lun_bytes for path in paths):
        message = f"the array does not report the LUN's size on {device_list(refusing)}, and a rescan would set the size there to 0"
        hint = "Check on the array whether the port is in standby. The resize continues when every path answers READ CAPACITY"
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, message, hint)


def _paths_down(names: set[str]) -> CannotContinue:
    subject = f"path {device_list(names)} is" if len(names) == 1 else f"paths {device_list(names)} are"
    reason = f"{subject} down" if names else "the map has no paths"
    return CannotContinue(StepState.WAITING, RESIZE_PATH_DOWN, f"{reason}, and a resize requires all paths")
