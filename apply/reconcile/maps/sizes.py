"""The maps that a `reconfigure` would damage irreversibly because of their sizes.

multipathd rejects a map whose paths differ in size: it removes an unused one, and one in use loses its queueing. If all paths are smaller
than the map, multipathd shrinks the map. A path of size 0 belongs to an unmapped LUN, and multipathd ignores its size. Such a path
therefore does not delay an apply. The removal of an unused map does not wait for the sizes of that map.
"""

from collections.abc import Iterable, Mapping

from apply.multipathd.map_states import MapState, MapStates, PathState
from apply.reconcile.desired import abbreviate_names
from store.codes.advice import Advice, Role, Step
from store.codes.finding import Finding, finding
from store.codes.host import MAP_AT_RISK
from store.shell import shell_command


def sizes_differ(paths: Mapping[str, PathState]) -> bool:
    """Return whether multipathd would refuse to build a map from these paths."""
    return len({path.size for path in paths.values()} - {0}) > 1


def maps_at_risk(snapshot: MapStates, node: str) -> dict[str, Finding]:
    """Return an error for each map that a `reconfigure` would damage, by WWID. `node` is the host name used in the hints."""
    errors = {}
    for wwid, state in snapshot.maps.items():
        paths = snapshot.paths.get(wwid, {})
        sizes = {path.size for path in paths.values() if path.size}
        if sizes and min(sizes) < state.size:
            errors[wwid] = (_partly_smaller if sizes_differ(paths) else _shrunk)(wwid, state, paths, node)
        elif len(sizes) > 1:
            errors[wwid] = _partly_grown(wwid, state, paths, node)
    return errors


def map_title(wwid: str, state: MapState) -> str:
    """Return how messages refer to a map."""
    return f"map {wwid}" if state.name == wwid else f"map {state.name} ({wwid})"


def _shrunk(wwid: str, state: MapState, paths: Mapping[str, PathState], node: str) -> Finding:
    message = "the apply is waiting for {device}: its LUN is smaller than the map on {paths}. Applying would shrink the map"
    hint = Advice.of(
        f"Restore the size of the LUN on the array, then {_rescan(paths, node)}. The apply continues automatically",
        Step(f"If the smaller size is intended, run `pathmesh apply --now --force` on {node}", Role.LOSES_DATA),
    )
    return finding(MAP_AT_RISK, message, hint, ids=(wwid,), device=map_title(wwid, state), paths=_smaller(state, paths))


def _partly_smaller(wwid: str, state: MapState, paths: Mapping[str, PathState], node: str) -> Finding:
    """Return the error for a LUN that has shrunk, or that has grown while a path was down. Only a rescan shows which of the two it is."""
    message = (
        "the apply is waiting for {device}: its paths differ in size (smaller than the map on {paths}). "
        "Applying would remove the map or disable its queueing"
    )
    hint = (
        f"Restore any failed paths, and the size of the LUN if it has shrunk on the array. Then {_rescan(paths, node)}. "
        "The apply continues automatically"
    )
    return finding(MAP_AT_RISK, message, hint, ids=(wwid,), device=map_title(wwid, state), paths=_smaller(state, paths))


def _smaller(state: MapState, paths: Mapping[str, PathState]) -> str:
    return abbreviate_names(device for device, path in paths.items() if 0 < path.size < state.size)


def _partly_grown(wwid: str, state: MapState, paths: Mapping[str, PathState], node: str) -> Finding:
    largest = max(path.size for path in paths.values())
    stale = [device for device, path in paths.items() if 0 < path.size < largest]
    message = (
        "the apply is waiting for {device}: its paths differ in size (old size on {paths}). "
        "Applying would remove the map or disable its queueing"
    )
    hint = Advice.of(
        f"Restore any failed paths and run `{shell_command('pathmesh', 'lun', 'resize', wwid)}`",
        Step(f"{_rescan(stale, node)}, then run `{shell_command('multipathd', 'resize', 'map', state.name)}` <place:there>", Role.BY_HAND),
        "The apply continues automatically",
    )
    return finding(MAP_AT_RISK, message, hint, ids=(wwid,), device=map_title(wwid, state), paths=abbreviate_names(stale))


def rescan_command(devices: Iterable[str]) -> str:
    """Return the command that makes the kernel read the sizes of these SCSI devices again."""
    return "echo 1 | " + shell_command("tee", *(f"/sys/block/{device}/device/rescan" for device in devices))


def _rescan(devices: Iterable[str], node: str) -> str:
    disks = [device for device in sorted(devices) if device.startswith("sd")]
    return f"rescan the paths on {node}" + (f" with `{rescan_command(disks)}`" if disks else "")
