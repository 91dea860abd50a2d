"""The comparison of the devices outside a map with the paths that the map expects."""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from apply.config.expected_portals import targets_of
from apply.health.baseline import Baseline
from apply.health.disk_identity import is_generic_wwid
from apply.health.maps.derive import CachedCell
from apply.health.maps.inputs import PollInputs
from apply.host.identity.path_identity import parse_path_identity
from apply.host.identity.transports import transport_of
from apply.multipathd.topology import Map
from store.codes.maps import BELOW_EXPECTED, BELOW_MIN_PATHS, FEWER_THAN_PEERS, SINGLE_PATH

UdevProperties = Callable[[str], Mapping[str, str]]
"""The function that returns udev's properties of a device."""


def identify_outside_paths(view: PollInputs, baselines: Mapping[str, Baseline], identify: Callable[[str], str]) -> PollInputs:
    """Return the inputs with their `outside_paths`, and without the devices that cannot explain a lost path.

    `identify` returns the path identity of a running device, or "". A host may exclude thousands of devices on purpose, so it is called
    only for a map that has too few paths.
    """
    if not view.outside_map or view.topology is None:
        return view
    outside_map, outside_paths = dict(view.outside_map), {}
    for wwid, sizes in view.outside_map.items():
        expected = baselines[wwid].identities if wwid in baselines else ()
        if len(list(view.topology.by_wwid[wwid].paths())) >= len(expected):
            continue
        identities = {dev: identify(dev) for dev in sizes}
        outside_paths[wwid] = {dev: name for dev, name in identities.items() if name in expected}
        unrelated = {dev for dev, name in identities.items() if name not in expected and _is_comparable(name)}
        # A device of another size is reported even if no path is lost.
        outside_map[wwid] = {dev: size for dev, size in sizes.items() if dev not in unrelated or size != view.sizes.get(wwid)}
    return replace(view, outside_map=outside_map, outside_paths=outside_paths)


def find_claimed_paths(
    view: PollInputs, last: Mapping[str, CachedCell], identify: Callable[[str], str], udev: UdevProperties
) -> PollInputs:
    """Return the inputs with the `claimed` devices. `last` has the results of the previous poll.

    If no expected path names a device, only udev's record distinguishes it from one that is blacklisted. It is read only for a map
    that may lack a path.
    """
    if not view.outside_map or view.topology is None:
        return view
    claimed = {}
    for wwid, devices in view.outside_map.items():
        if wwid in last and _may_lack_unnamed_path(last[wwid]):
            mpath = view.topology.by_wwid[wwid]
            claimed[wwid] = frozenset(dev for dev in devices if _belongs_in(mpath, dev, identify, udev))
    return replace(view, claimed=claimed)


def _may_lack_unnamed_path(last: CachedCell) -> bool:
    """Return whether a configured LUN is still learning its paths, or has too few although no known path is down."""
    detail, baseline = last.cell.detail, last.memory.baseline
    counts, reasons = detail["paths"], set(last.raw_reasons)
    if last.inputs.enabled_lun is None or detail["missing_paths"]:
        return False
    is_learning = counts["expected_source"] in ("none", "peers") and not (baseline and baseline.identities)
    is_below_minimum = bool(reasons & {SINGLE_PATH, BELOW_MIN_PATHS}) and counts["usable"] == counts["visible"]
    return is_learning or is_below_minimum or bool(reasons & {BELOW_EXPECTED, FEWER_THAN_PEERS})


def _belongs_in(mpath: Map, dev: str, identify: Callable[[str], str], udev: UdevProperties) -> bool:
    """Return whether multipath has claimed a running device, and nothing suggests that it is another disk with the same WWID."""
    properties, members = udev(dev), [path for _, path in mpath.paths()]
    if properties.get("DM_MULTIPATH_DEVICE_PATH") != "1" or not (identity := identify(dev)):
        return False
    if is_generic_wwid(mpath.uuid) and targets_of([identity]).isdisjoint(path.target_wwnn.lower() for path in members):
        return False
    return any(udev(path.dev).get("ID_SCSI_SERIAL") == properties.get("ID_SCSI_SERIAL") for path in members)


def _is_comparable(name: str) -> bool:
    """Return whether an identity from sysfs is certainly the one that the device would have in a map."""
    transport, identity = transport_of(name), parse_path_identity(name)
    if transport is None or not transport.is_scsi or not transport.has_fabric:
        return False
    return identity.has_endpoints and not identity.is_partial
