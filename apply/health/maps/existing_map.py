"""The cell (health on this node) of a map that exists in multipathd."""

import re
from collections.abc import Collection, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.multipath_map import ListedPath, MapDetail, MapMeasures
from apply.config.expected_portals import leads_to_session
from apply.health.baseline import Baseline, DiskRecord, PeerComparison
from apply.health.classify import (
    SERVING,
    MapDiagnosis,
    MapHealth,
    PathExpectation,
    count_paths,
    diagnose_map_paths,
    queueing_mode,
)
from apply.health.disk_identity import is_generic_wwid
from apply.health.identify_paths import single_failure_domain
from apply.health.maps.disk_risks import disk_faults, pending_size
from apply.health.maps.expectation import compare_with_peers, path_expectation
from apply.health.maps.inputs import MapInputs, may_carry
from apply.health.maps.priorities import better_group, is_optimized
from apply.health.maps.same_disk import DiskFaults, ObservedDisk, array_name, with_disk
from apply.health.observation import MapView, PathView
from apply.multipathd.topology import sanitize
from store.codes.entry import Code
from store.codes.maps import (
    DETACHING,
    IO_HANGS,
    MAP_DIFFERS,
    MERGED_LUNS,
    MORE_THAN_PEERS,
    NON_OPTIMIZED_GROUP,
    PATH_ERRORS,
    PATH_LEFT_OUT,
    PATH_SLOW,
    PATHS_NOT_LEARNED,
    SESSION_WITHOUT_PATH,
    SINGLE_FAILURE_DOMAIN,
    UNLIKE_PEER,
    UNMANAGEABLE_WWID,
)
from store.health.cells import MULTIPATH_MAP, Cell
from store.limits import limit

MAX_PATHS_LISTED = limit("paths_per_lun")
"""The maximum number of paths that a cell lists individually. The counts include all paths."""
_PEER_FLAGS = {PeerComparison.MORE: MORE_THAN_PEERS, PeerComparison.UNLIKE: UNLIKE_PEER}
_READ_ONLY = {"ro": True, "rw": False}
_MANAGEABLE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:+=@,-]{0,126}")


def existing_map_cell(inputs: MapInputs, baseline: Baseline, disk: ObservedDisk | None, wall: float) -> Cell:
    """Build the cell of an existing map.

    A map that should not exist is `unexpected` regardless of its health. The exception is a map on which I/O hangs, because that
    affects every reader. In monitor mode, a map needs no configuration to be reported with its health.
    """
    mpath = inputs.mpath
    present = [path.id for path in mpath.paths]
    expected = path_expectation(inputs, baseline)
    missing = expected.names.difference(present)
    on_disk = disk_faults(disk, inputs.size, inputs.disk_record(baseline), inputs.disk_acceptance)
    switch_to, left_out = better_group(mpath), _left_out(inputs, missing)
    faults = [*(path.reason for path in mpath.paths if path.reason), *on_disk.faults]
    if left_out:
        faults.append(PATH_LEFT_OUT)
    if switch_to:
        faults.append(NON_OPTIMIZED_GROUP)
    slow, erring = _still_usable(inputs.sick.slow, mpath), _still_usable(inputs.sick.erring, mpath)
    faults.extend(code for code, paths in ((PATH_SLOW, slow), (PATH_ERRORS, erring)) if paths)
    # A local acceptance takes precedence over the priorities that other nodes know.
    highest = baseline.priority if baseline.source == "accepted" else max(baseline.priority, inputs.peer_priority)
    optimized = is_optimized(mpath, highest, accepted=baseline.accepts_non_optimized)
    classes = [path.cls for path in mpath.paths]
    diagnosis = diagnose_map_paths(
        classes, faults, present, expected, suspended=mpath.suspended, unsafe=on_disk.unsafe, optimized=optimized
    )
    flags = _flags(inputs, missing, diagnosis, baseline, on_disk)
    reasons = diagnosis.reasons or ((PATHS_NOT_LEARNED,) if _is_learning(inputs, expected) else ())
    if not _MANAGEABLE.fullmatch(inputs.wwid) and not inputs.rules.monitor:
        reasons = (UNMANAGEABLE_WWID, *reasons)
    wanted = inputs.lun is not None and may_carry(inputs.lun, inputs.rules.node)
    checked = wanted or (inputs.rules.monitor and (inputs.lun is None or diagnosis.state is not MapHealth.HEALTHY))
    detail = MapDetail(
        alias=None if mpath.map.name == inputs.wwid else sanitize(mpath.map.name),
        vendor=array_name(mpath.map.vend),
        product=array_name(mpath.map.prod),
        allowed=inputs.allowed,
        redundancy=diagnosis.redundancy.value,
        paths=count_paths(classes, expected),
        missing_paths=sorted(missing),
        slow_paths=slow or UNSET,
        erring_paths=erring or UNSET,
        queueing=queueing_mode(mpath.map),
        flags=flags,
        path_list=_listed_paths(mpath.paths[:MAX_PATHS_LISTED], disk),
        baseline=list(baseline.identities),
        priority=baseline.priority or UNSET,
        read_only=_READ_ONLY.get(mpath.map.write_prot, UNSET),
        active_group=next((number for number, group in enumerate(mpath.map.path_groups, start=1) if group.dm_st == "active"), UNSET),
        better_group=switch_to or UNSET,
        left_out=left_out or UNSET,
        resizing=inputs.resizing or UNSET,
        acked=baseline.reported_acceptance(),
        health=UNSET if checked else diagnosis.state.value,
    )
    state = diagnosis.state.value if checked or IO_HANGS in flags else "unexpected"
    if inputs.detaching and not on_disk.unsafe and not mpath.suspended:
        state, reasons = "unexpected", (DETACHING,)
        detail = replace(detail, missing_paths=[], flags=[], left_out=UNSET, better_group=UNSET, health=UNSET)
    detail = _with_disk_fields(detail, inputs, inputs.disk_record(baseline), disk)
    return Cell(MULTIPATH_MAP, inputs.wwid, state, reasons, detail.to_plain(), _measures(mpath).to_plain(), wall)


def _still_usable(sick: frozenset[str], mpath: MapView) -> list[str]:
    """Return the sick paths that are up. A path that has failed since is only reported as failed."""
    return sorted(sick & mpath.usable)[:MAX_PATHS_LISTED] if sick else []


def _is_learning(inputs: MapInputs, expected: PathExpectation) -> bool:
    """Return whether the LUN's expected path count is still being learned. Until then, a path that never appeared goes unnoticed."""
    lun, settings = inputs.enabled_lun, inputs.rules.settings
    return lun is not None and expected.source in ("none", "peers") and "none" not in (lun.expected_paths, settings.expected_paths)


def _left_out(inputs: MapInputs, missing: Collection[str]) -> list[str]:
    """Return the path devices that multipathd should have added to the map.

    multipathd refuses a path that is larger than the map, and does not try again after the map is resized. A device of the map's size
    counts only while an expected path is missing, because an admin may have blacklisted it.
    """
    if not missing and is_generic_wwid(inputs.wwid):
        return []  # a device of another size is more likely another disk than a new path
    map_size, outside = inputs.size or 0, inputs.outside_map
    return sorted(dev for dev, size in outside.items() if size > map_size > 0 or (missing and size == map_size))[:MAX_PATHS_LISTED]


def _flags(inputs: MapInputs, missing: Collection[str], diagnosis: MapDiagnosis, baseline: Baseline, on_disk: DiskFaults) -> list[Code]:
    """Return the informational flags of a map. `missing` are the expected paths that are absent."""
    mpath = inputs.mpath
    flags: list[Code] = []
    if single_failure_domain({path.id for path in mpath.paths}):
        flags.append(SINGLE_FAILURE_DOMAIN)
    if MERGED_LUNS in on_disk.unsafe:
        flags.append(MERGED_LUNS)
    flags.extend(on_disk.flags)
    if leads_to_session(missing, inputs.rules.sessions):
        flags.append(SESSION_WITHOUT_PATH)
    if flag := _PEER_FLAGS.get(compare_with_peers(inputs, baseline)):
        flags.append(flag)
    if diagnosis.state is MapHealth.FAILED and not mpath.count(*SERVING) and queueing_mode(mpath.map) in ("on", "retry"):
        flags.append(IO_HANGS)
    if inputs.drifted:
        flags.append(MAP_DIFFERS)
    return flags


def _with_disk_fields(detail: MapDetail, inputs: MapInputs, record: DiskRecord, disk: ObservedDisk | None) -> MapDetail:
    """Return the detail with the fields that describe the disk behind the map."""
    accepted = inputs.disk_acceptance
    serials, products = accepted.confirmation
    detail = replace(detail, confirmed_serials=sorted(serials) or UNSET, confirmed_products=sorted(products) or UNSET)
    if disk is None:  # the last serial numbers still count: losing sight of a different disk does not end the risk
        return replace(detail, size_bytes=inputs.size or None, serials=[*record.serials] or UNSET)
    size = inputs.size or disk.lun_paths.size_bytes
    return replace(detail, size_bytes=size, accepted_size=pending_size(disk, record, accepted) or UNSET, **disk.summary._asdict())


def _listed_paths(views: Sequence[PathView], disk: ObservedDisk | None) -> list[ListedPath]:
    if disk is None or disk.summary.paths_agree:
        return [_listed_path(view) for view in views]
    return [with_disk(_listed_path(view), view.path.dev, disk) for view in views]


def _listed_path(view: PathView) -> ListedPath:
    path = view.path
    return ListedPath(view.id, view.cls.value, view.group, sanitize(path.chk_st), sanitize(path.dm_st), sanitize(path.dev_st))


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
