"""The parts of a map's cell that belong to its LUN: the disk behind it, and its names, devices and counters."""

from collections.abc import Mapping, Sequence
from typing import Any

from msgspec import Struct

from apply.cells.multipath_map import LeftOutObstacle, MapMeasures, listed_paths
from apply.health.baseline import DiskRecord
from apply.health.disk_identity import is_generic_wwid
from apply.health.maps.disk_risks import DiskAcceptance, disk_faults, pending_size, update_record
from apply.health.maps.existing_map import MAX_PATHS_LISTED
from apply.health.maps.inputs import MapInputs
from apply.health.maps.path_health import PathHealth
from apply.health.maps.path_inputs import left_out_devices
from apply.health.maps.same_disk import DiskFaults, ObservedDisk, agreed_size, array_name, observe_disk, with_disk
from apply.health.observation import MapView
from apply.health.routine_work import Growth, next_growth
from apply.multipathd.topology import LunPaths, sanitize
from store.codes.maps import DETACHING, MAP_NOT_RESIZED, PATH_SIZES_DIFFER
from store.health.cells import Cell

_STEPS_OF_GROWTH = frozenset({PATH_SIZES_DIFFER, MAP_NOT_RESIZED})


class DiskInputs(Struct, frozen=True, gc=False):
    """The part of `MapInputs` that describes the disk. It stays the same when only the states of paths change."""

    enabled: bool
    alias: str | None
    vendor: str
    product: str
    lun_paths: LunPaths | None
    size: int | None
    path_sizes: Mapping[str, int]
    accepted: DiskAcceptance
    in_doubt: bool


class DerivedDisk(Struct, frozen=True, gc=False):
    """The disk behind a map after a poll with `inputs`. `fields` are plain values of `MapDetail`. A map without paths has no `observed`."""

    inputs: DiskInputs
    observed: ObservedDisk | None
    record: DiskRecord
    faults: DiskFaults
    fields: Mapping[str, Any]


def derive_disk(inputs: MapInputs, record: DiskRecord, before: ObservedDisk | None, cached: DerivedDisk | None) -> DerivedDisk:
    """Return the disk behind a map. `cached` is the previous result, which only saves work."""
    listed = inputs.mpath.map
    disk_inputs = DiskInputs(
        inputs.enabled_lun is not None,
        None if listed.name == inputs.wwid else listed.name,
        listed.vend,
        listed.prod,
        inputs.lun_paths,
        inputs.size,
        inputs.path_sizes,
        inputs.disk_acceptance,
        bool(inputs.wrong.other_disk) or inputs.wrong.unverified,
    )
    if cached is not None and (disk_inputs, record, before) == (cached.inputs, cached.record, cached.observed):
        return cached
    return _derive_disk(disk_inputs, record, before)


def track_growth(wwid: str, disk: DerivedDisk, before: ObservedDisk | None, growth: Growth | None, now: float) -> Growth | None:
    """Return the routine growth of a disk after this poll. There is none if the other size may be that of another disk."""
    has_other_problem = bool(disk.faults.unsafe) or not _STEPS_OF_GROWTH.issuperset(disk.faults.faults)
    if disk.observed is None or has_other_problem or disk.inputs.in_doubt:
        return None
    former_size = agreed_size(before.sizes, before.size) if before is not None else None
    largest_size = max((low for low, _ in disk.observed.sizes), default=0)
    growth = next_growth(growth, former_size, largest_size, now)
    return None if growth is None or is_generic_wwid(wwid) else growth


def lun_cell(inputs: MapInputs, paths: PathHealth, disk: DerivedDisk, growth: Growth | None) -> Cell:
    """Return the cell of a map: that of its paths, with the fields of the LUN. Nested values remain shared with other maps."""
    shared = paths.cell
    detail = {**shared.detail, **disk.fields}
    if inputs.resizing:
        detail["resizing"] = True
    if growth is not None:
        detail["grown_from"] = growth.former_size
    if inputs.wrong.other_disk:
        detail["wrong_devices"] = list(inputs.wrong.other_disk[:MAX_PATHS_LISTED])
    left_out = left_out_devices(inputs, path_missing=bool(detail["missing_paths"]))
    if left_out and DETACHING not in paths.raw_reasons:
        detail["left_out"] = left_out[:MAX_PATHS_LISTED]
        detail["left_out_obstacle"] = _obstacle(inputs, left_out).value
    if disk.observed is not None and not disk.observed.summary.paths_agree:
        pairs = zip(listed_paths(detail), inputs.mpath.paths, strict=False)
        detail["path_list"] = [with_disk(listed, view.path.dev, disk.observed).to_plain() for (listed, _), view in pairs]
    return Cell(shared.kind, inputs.wwid, shared.state, shared.reasons, detail, _measures(inputs.mpath).to_plain(), shared.observed_at)


def _obstacle(inputs: MapInputs, left_out: Sequence[str]) -> LeftOutObstacle:
    if inputs.retiring:
        return LeftOutObstacle.RETIREMENT
    if not inputs.used_directly.isdisjoint(left_out):
        return LeftOutObstacle.IN_USE
    sizes_differ = any(inputs.outside_map[dev] != inputs.size for dev in left_out)
    return LeftOutObstacle.SIZE if sizes_differ else LeftOutObstacle.NONE


def _derive_disk(inputs: DiskInputs, record: DiskRecord, before: ObservedDisk | None) -> DerivedDisk:
    disk = observe_disk(inputs.lun_paths, inputs.path_sizes, inputs.size, before) if inputs.lun_paths else None
    # The record is also updated in maintenance and right after a boot, when paths are not learned. It must not describe another disk.
    if disk is not None and inputs.enabled and not inputs.in_doubt:
        record = update_record(record, disk, inputs.size, inputs.accepted)
    return DerivedDisk(inputs, disk, record, disk_faults(disk, inputs.size, record, inputs.accepted), _fields(inputs, record, disk))


def _fields(inputs: DiskInputs, record: DiskRecord, disk: ObservedDisk | None) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "alias": inputs.alias and sanitize(inputs.alias),
        "vendor": array_name(inputs.vendor),
        "product": array_name(inputs.product),
    }
    serials, products = inputs.accepted.confirmation
    optional: dict[str, Any] = {"confirmed_serials": sorted(serials), "confirmed_products": sorted(products)}
    if disk is None:
        fields["size_bytes"] = inputs.size or None
        optional["serials"] = list(record.serials)  # losing sight of a different disk does not end the risk
    else:
        fields["size_bytes"] = inputs.size or disk.lun_paths.size_bytes
        fields |= disk.summary._asdict()
        optional["accepted_size"] = pending_size(disk, record, inputs.accepted)
    return fields | {name: value for name, value in optional.items() if value}


def _measures(mpath: MapView) -> MapMeasures:
    listed = mpath.paths[:MAX_PATHS_LISTED]
    return MapMeasures(
        sysfs=sanitize(mpath.map.sysfs),
        devs={path.id: sanitize(path.path.dev) for path in listed},
        priorities={path.id: path.path.pri for path in listed},
        queueing_raw=sanitize(mpath.map.queueing),
        path_faults=mpath.map.path_faults,
        switch_grp=mpath.map.switch_grp,
        map_loads=mpath.map.map_loads,
        total_q_time=mpath.map.total_q_time,
        q_timeouts=mpath.map.q_timeouts,
    )
