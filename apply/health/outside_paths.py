"""The comparison of the devices outside a map with the paths that the map expects."""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from apply.health.baseline import Baseline
from apply.health.maps.inputs import PollInputs
from apply.host.identity.path_identity import PathKind, parse_path_identity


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


def _is_comparable(name: str) -> bool:
    """Return whether an identity from sysfs is certainly the one that the device would have in a map."""
    identity = parse_path_identity(name)
    return identity.kind in (PathKind.FC, PathKind.ISCSI) and identity.has_endpoints and not identity.is_partial
