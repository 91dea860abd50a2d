"""The cell (health on this node) of a map that exists in multipathd."""

from collections.abc import Collection

from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.multipath_map import BLOCKED, ListedPath, MapDetail
from apply.config.expected_portals import leads_to_session
from apply.health.baseline import Baseline, PeerComparison
from apply.health.classify import (
    SERVING,
    MapDiagnosis,
    MapHealth,
    PathClass,
    PathExpectation,
    Redundancy,
    count_paths,
    diagnose_map_paths,
    redundancy_of,
)
from apply.health.identify_paths import single_failure_domain
from apply.health.maps.expectation import compare_with_peers, path_expectation
from apply.health.maps.path_inputs import MapStatus, PathInputs, PathStatus
from apply.health.maps.priorities import better_group, is_optimized
from apply.multipathd.topology import sanitize
from store.codes.entry import Code
from store.codes.maps import (
    ALL_PATHS_FAILED,
    DETACHING,
    IO_HANGS,
    MAP_DIFFERS,
    MERGED_LUNS,
    MORE_THAN_PEERS,
    NO_PATHS,
    NON_OPTIMIZED_GROUP,
    PATH_ERRORS,
    PATH_LEFT_OUT,
    PATH_LOST,
    PATH_REASSIGNED,
    PATH_SLOW,
    PATH_TRANSITIONING,
    PATHS_NOT_LEARNED,
    SESSION_WITHOUT_PATH,
    SINGLE_FAILURE_DOMAIN,
    TRANSITION_HANGS,
    UNLIKE_PEER,
    UNMANAGEABLE_WWID,
)
from store.codes.table import TOO_FEW_PATHS
from store.health.cells import MULTIPATH_MAP, Cell
from store.limits import limit

MAX_PATHS_LISTED = limit("paths_per_lun")
"""The maximum number of paths that a cell lists individually. The counts include all paths."""
_PEER_FLAGS = {PeerComparison.MORE: MORE_THAN_PEERS, PeerComparison.UNLIKE: UNLIKE_PEER}
_LACKS_PATHS = TOO_FEW_PATHS | {PATH_LOST, NO_PATHS, ALL_PATHS_FAILED}
_READ_ONLY = {"ro": True, "rw": False}


def paths_cell(inputs: PathInputs, baseline: Baseline, wall: float) -> Cell:
    """Build the cell of an existing map, without its WWID and the fields that `apply.health.maps.lun_fields` adds.

    A map that should not exist is `unexpected` regardless of its health. The exception is a map on which I/O hangs, because that
    affects every reader. In monitor mode, a map needs no configuration to be reported with its health.
    """
    mpath = inputs.mpath
    present = [path.id for path in mpath.paths]
    expected = path_expectation(inputs, baseline)
    missing = expected.names.difference(present)
    on_disk, switch_to = inputs.disk, better_group(mpath)
    faults = [*(path.reason for path in mpath.paths if path.reason), *on_disk.faults]
    if inputs.has_left_out or (missing and inputs.has_left_out_if_missing):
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
    if inputs.stuck_paths:
        classes = [PathClass.SUSPECT if path.id in inputs.stuck_paths else path.cls for path in mpath.paths]
        diagnosis = _with_stuck_paths(diagnosis, inputs, expected)
    flags = _flags(inputs, missing.difference(inputs.left_out_paths), diagnosis, baseline)
    reasons = diagnosis.reasons or ((PATHS_NOT_LEARNED,) if _is_learning(inputs, expected) else ())
    if inputs.has_reassigned and not _LACKS_PATHS.isdisjoint(reasons):
        reasons = (*reasons, PATH_REASSIGNED)
    if not inputs.manageable and not inputs.monitor:
        reasons = (UNMANAGEABLE_WWID, *reasons)
    wanted = inputs.lun is not None and inputs.lun.wanted
    checked = wanted or (inputs.monitor and (inputs.lun is None or diagnosis.state is not MapHealth.HEALTHY))
    detail = MapDetail(
        allowed=inputs.lun is not None and inputs.lun.allowed,
        redundancy=diagnosis.redundancy.value,
        paths=count_paths(classes, expected),
        missing_paths=sorted(missing),
        left_out_paths=sorted(missing.intersection(inputs.left_out_paths)) or UNSET,
        paths_arriving=(max(len(missing), 1) <= inputs.arriving and len(mpath.usable) == len(present)) or UNSET,
        is_new=inputs.is_new or UNSET,
        slow_paths=slow or UNSET,
        erring_paths=erring or UNSET,
        queueing=mpath.queueing,
        flags=flags,
        path_list=[_listed_path(path) for path in mpath.paths[:MAX_PATHS_LISTED]],
        baseline=list(baseline.identities),
        priority=baseline.priority or UNSET,
        read_only=_READ_ONLY.get(mpath.write_prot, UNSET),
        active_group=next((number for number, (_, state) in enumerate(mpath.groups, start=1) if state == "active"), UNSET),
        better_group=switch_to or UNSET,
        acked=baseline.reported_acceptance(),
        health=UNSET if checked else diagnosis.state.value,
    )
    state = diagnosis.state.value if checked or IO_HANGS in flags else "unexpected"
    if inputs.detaching and not on_disk.unsafe and not mpath.suspended:
        state, reasons = "unexpected", (DETACHING,)
        detail = replace(detail, missing_paths=[], left_out_paths=UNSET, flags=[], better_group=UNSET, health=UNSET)
    return Cell(MULTIPATH_MAP, "", state, reasons, detail.to_plain(), {}, wall)


def _with_stuck_paths(diagnosis: MapDiagnosis, inputs: PathInputs, expected: PathExpectation) -> MapDiagnosis:
    """Return the diagnosis with the paths that are stuck in transition. Their state may be stale, so only stuck I/O fails the map."""
    reasons = (PATH_TRANSITIONING, *diagnosis.reasons)
    if diagnosis.redundancy is Redundancy.NONE:
        return replace(diagnosis, reasons=reasons)
    if inputs.has_stuck_io and not inputs.mpath.suspended:
        return MapDiagnosis(MapHealth.FAILED, (TRANSITION_HANGS, *reasons), Redundancy.NONE)
    state = MapHealth.DEGRADED if diagnosis.state is MapHealth.HEALTHY else diagnosis.state
    usable = inputs.mpath.usable.difference(inputs.stuck_paths)
    return MapDiagnosis(state, reasons, redundancy_of(len(usable), len(inputs.mpath.paths), expected))


def _still_usable(sick: frozenset[str], mpath: MapStatus) -> list[str]:
    """Return the sick paths that are up. A path that has failed since is only reported as failed."""
    return sorted(sick & mpath.usable)[:MAX_PATHS_LISTED] if sick else []


def _is_learning(inputs: PathInputs, expected: PathExpectation) -> bool:
    """Return whether the LUN's expected path count is still being learned. Until then, a path that never appeared goes unnoticed."""
    lun, settings = inputs.enabled_lun, inputs.settings
    return lun is not None and expected.source in ("none", "peers") and "none" not in (lun.expected_paths, settings.expected_paths)


def _flags(inputs: PathInputs, missing: Collection[str], diagnosis: MapDiagnosis, baseline: Baseline) -> list[Code]:
    """Return the informational flags of a map. `missing` are the expected paths that the host lacks."""
    mpath, on_disk = inputs.mpath, inputs.disk
    flags: list[Code] = []
    may_gain_paths = inputs.arriving or inputs.is_new
    if not may_gain_paths and single_failure_domain({path.id for path in mpath.paths}):
        flags.append(SINGLE_FAILURE_DOMAIN)
    if MERGED_LUNS in on_disk.unsafe:
        flags.append(MERGED_LUNS)
    flags.extend(on_disk.flags)
    present = [*(path.id for path in mpath.paths), *inputs.left_out_paths]
    if leads_to_session(missing, inputs.sessions, present):
        flags.append(SESSION_WITHOUT_PATH)
    if flag := _PEER_FLAGS.get(compare_with_peers(inputs, baseline)):
        flags.append(flag)
    is_serving = any(path.cls in SERVING for path in mpath.paths)
    # The kernel holds the I/O of a blocked path, whatever the map's settings are.
    holds_io = mpath.queueing in ("on", "retry") or any(path.dev_st == BLOCKED for path in mpath.paths)
    waits_for_path = diagnosis.state is MapHealth.FAILED and not is_serving and holds_io
    if waits_for_path or TRANSITION_HANGS in diagnosis.reasons:
        flags.append(IO_HANGS)
    if inputs.drifted:
        flags.append(MAP_DIFFERS)
    return flags


def _listed_path(path: PathStatus) -> ListedPath:
    states = (sanitize(path.chk_st), sanitize(path.dm_st), sanitize(path.dev_st))
    return ListedPath(path.id, path.cls.value, path.group, *states, access_state=path.access_state or UNSET)
