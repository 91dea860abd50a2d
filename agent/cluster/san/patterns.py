"""Conversion of a node's cells (health reports) to the patterns of its LUNs."""

from collections.abc import Iterator, Mapping, Sequence, Set

import msgspec

from agent.cluster.san.paths import DOWN_STATES, UP_STATES, InUse, LunAccess, PathState, Pattern, SanPath
from agent.cluster.san.ports import path_ends
from apply.cells.direct_disks import DirectDisk
from apply.cells.multipath_map import ListedPath, MapDetail, PathCounts
from apply.cells.nvme_subsystem import WRONG_SIZE, ListedController, ListedNamespace, SubsystemDetail
from apply.cells.ports import ArrayPort, PortFacts
from apply.cells.situations import split_cell
from apply.host.kernel.nvme_records import ANA_LOST, controller_works
from store.codes.maps import DETACHING, NOT_VISIBLE, PATH_LEFT_OUT, PATH_REASSIGNED, PATHS_NOT_LEARNED, PATHS_SETTLING, TRUNCATED
from store.health.cells import CellView
from store.limits import limit

_MAX_PATHS = limit("paths_per_lun")
_STATES = {
    "active": PathState.WORKING,
    "standby": PathState.STANDBY,
    "marginal": PathState.MARGINAL,
    "failed": PathState.FAILED,
    "suspect": PathState.FAILED,  # blocked or shaky, so multipathd does not use it
}
_IN_USE = {None: InUse.UNKNOWN, True: InUse.YES, False: InUse.NO}
_KNOWN_STATES = frozenset({"healthy", "degraded", "failed", "missing", "unexpected"})
_EXACT_SOURCES = frozenset({"configured", "defaults", "proxmox", "accepted"})
"""The sources of an expected path count that may be below `min-paths` on purpose."""
_ANA_PRIORITIES = {"optimized": 50, "non-optimized": 10}
"""The priorities that multipathd gives to these ANA states."""
NO_LIMIT = 64
"""The `min_paths` of a map that the configuration alone determines. It is the highest value of that option."""


def may_have_down_paths(cell: CellView) -> bool:
    """Return whether a map's or subsystem's cell can contain a down or unreliable path, without decoding it."""
    if cell.state in ("healthy", "absent", "unknown"):
        return False
    return cell.state != "unexpected" or (cell.reasons not in ((), (PATHS_NOT_LEARNED,)) and DETACHING not in cell.reasons)


def map_pattern(cell: CellView) -> Pattern:
    """Return the pattern of a map.

    `min_paths` is only an upper limit, which the caller lowers to the configured value.
    """
    situation = split_cell(cell).situation
    state, reasons, priorities = cell.state, cell.reasons, situation.fields.priorities
    in_use = _IN_USE[situation.fields.in_use]
    known = state in _KNOWN_STATES or PATHS_SETTLING in reasons
    detail = situation.detail
    was_known = False
    if not known and not detail.path_list and situation.last is not None:
        was_known = bool(detail.last and detail.last.state in _KNOWN_STATES)
        detail = situation.last
    missing = detail.missing_paths
    if state == "missing":
        in_use = InUse.YES if in_use is InUse.YES else InUse.NO  # there is no device that could be in use
        if NOT_VISIBLE not in reasons:  # the host has the paths and did not create the map, which is no fault of the SAN
            missing = ()
    counts = detail.paths
    exact = counts["expected_source"] in _EXACT_SOURCES or not detail.allowed
    paths = _map_paths(detail.path_list[:_MAX_PATHS], missing[:_MAX_PATHS], _impairments(detail), priorities)
    if detail.left_out_paths:
        left_out = set(map(path_ends, detail.left_out_paths[:_MAX_PATHS]))
        paths = tuple(path._replace(left_out=path.state is PathState.LOST and path[:2] in left_out) for path in paths)
    if detail.flapping_paths:
        flapping = set(map(path_ends, detail.flapping_paths[:_MAX_PATHS]))
        paths = tuple(_mark_down_again(path, flapping) for path in paths)
    min_paths = max(1, min(counts["expected"] or 1, NO_LIMIT)) if exact else NO_LIMIT
    truncated = TRUNCATED in reasons or max(counts["visible"], len(detail.path_list), len(missing)) > _MAX_PATHS
    queues = situation.fields.detail.get("queueing") not in ("off", "none")
    has_outside_device = PATH_REASSIGNED in reasons or PATH_LEFT_OUT in reasons or bool(detail.paths_arriving)
    detaching, lacks_dropped = DETACHING in reasons, has_outside_device and not missing
    pattern = Pattern(paths, in_use, min_paths, known, truncated=truncated, detaching=detaching, queues=queues, lacks_dropped=lacks_dropped)
    pattern = pattern._replace(arriving=bool(detail.paths_arriving), is_new=bool(detail.is_new), was_known=was_known)
    return pattern._replace(has_one_by_design=_expects_one(counts), lacks_expected=len(paths) == 1 < (counts["expected"] or 0))


def _expects_one(counts: PathCounts) -> bool:
    return counts["expected"] == 1 and counts["expected_source"] in _EXACT_SOURCES


def _mark_flapping(path: SanPath, flapping: Set[tuple[str, str]]) -> SanPath:
    """Mark a path even while it reconnects, so that its problem stays the same."""
    is_flapping = path.state not in DOWN_STATES and (path.host_port, path.array_port) in flapping
    return path._replace(state=PathState.FLAPPING) if is_flapping else path


def _mark_down_again(path: SanPath, flapping: Set[tuple[str, str]]) -> SanPath:
    return path._replace(down_again=path.state in DOWN_STATES and (path.host_port, path.array_port) in flapping)


def _impairments(detail: MapDetail) -> dict[str, PathState]:
    """Return the paths that are unreliable even if they are up. A later list takes precedence."""
    lists = (
        (detail.blocked_paths, PathState.BLOCKED),
        (detail.slow_paths, PathState.SICK),
        (detail.erring_paths, PathState.SICK),
        (detail.formerly_marginal_paths, PathState.MARGINAL),
        (detail.flapping_paths, PathState.FLAPPING),
    )
    return {identity: state for identities, state in lists for identity in (identities or ())[:_MAX_PATHS]}


def _map_paths(
    listed: Sequence[ListedPath], missing: Sequence[str], impaired: Mapping[str, PathState], priorities: Mapping[str, int]
) -> tuple[SanPath, ...]:
    paths = [SanPath(*path_ends(identity), PathState.LOST) for identity in missing]
    for path in listed:
        state = _STATES.get(path.cls, PathState.CHECKING)
        if path.access_state and state in (PathState.WORKING, PathState.STANDBY):
            state = PathState.NO_ACCESS
        if state in UP_STATES:
            state = impaired.get(path.id, state)
        paths.append(SanPath(*path_ends(path.id), state, max(priorities.get(path.id, 0), 0) if state in UP_STATES else 0))
    return tuple(sorted(_without_doubles(paths)))


def _without_doubles(paths: list[SanPath]) -> list[SanPath]:
    """Remove each failed path with an unknown end that is also listed as lost under its full identity.

    This is a broken iSCSI session that its node could not match, or a path whose device is gone.
    """
    lost = [path for path in paths if path.state is PathState.LOST]
    result = []
    for path in paths:
        if path.state is PathState.FAILED and not path.host_port:
            same = next((other for other in lost if path.array_port in ("", other.array_port)), None)
            if same is not None:
                lost.remove(same)
                continue
        result.append(path)
    return result


def direct_pattern(disk: DirectDisk) -> Pattern:
    """Return the pattern of a disk that is in use without a map."""
    in_use = InUse.YES if disk.confirmed else InUse.UNKNOWN
    state = PathState.BLOCKED if disk.blocked else PathState.NO_ACCESS if disk.access_state else PathState.WORKING
    return Pattern((SanPath(*path_ends(disk.path), state),), in_use, 1, True, LunAccess.DIRECT, lacks_expected=disk.paths > 1)


def with_direct_ports(facts: PortFacts, disks: Sequence[DirectDisk]) -> PortFacts:
    """Return the facts with the vendor and product of the array ports that only disks without a map use."""
    described = {"", *(port.id for port in facts.array_ports)}
    ports = (ArrayPort(path_ends(disk.path)[1], disk.vendor or "", disk.product or "") for disk in disks)
    added = [port for port in dict.fromkeys(ports) if port.id not in described]
    return msgspec.structs.replace(facts, array_ports=(*facts.array_ports, *added)) if added else facts


def subsystem_patterns(cell: CellView) -> tuple[dict[str, Pattern], bool]:
    """Return the patterns of a native NVMe subsystem's namespaces by WWID, and whether the cell lists all of them.

    A subsystem that has no namespace left is listed under its own name, so that its links are known. If it has lost no namespace but all
    its controllers, it is left out: it may have been deleted on the array, and no disk depends on it.
    """
    detail, known = cell.read(SubsystemDetail), cell.state in _KNOWN_STATES or PATHS_SETTLING in cell.reasons
    lost = [SanPath(*path_ends(identity), PathState.LOST) for identity in detail.missing_paths[:_MAX_PATHS]]
    flapping = set(map(path_ends, (detail.flapping_paths or ())[:_MAX_PATHS]))
    truncated = TRUNCATED in cell.reasons or max(detail.paths["visible"], len(detail.path_list), len(detail.missing_paths)) > _MAX_PATHS

    def pattern(paths: Iterator[SanPath], in_use: InUse = InUse.UNKNOWN) -> Pattern:
        marked = (_mark_flapping(path, flapping) for path in paths)
        all_paths = sorted(_mark_down_again(path, flapping) for path in (*marked, *lost))
        detaching = DETACHING in cell.reasons and any(path.state not in UP_STATES for path in all_paths)
        return Pattern(
            tuple(all_paths),
            in_use,
            1,
            known,
            LunAccess.NVME,
            truncated,
            detaching=detaching,
            has_one_by_design=_expects_one(detail.paths),
        )

    controllers, listed = detail.path_list[:_MAX_PATHS], (detail.namespaces or ())[: limit("nvme_namespaces")]
    # A process that has just opened a namespace may not have been found yet, so none is known to be unused.
    in_use = {wwid: InUse.YES for wwid, users in (detail.namespace_users or {}).items() if users.used_by}
    patterns = {
        entry.wwid or f"{cell.id}/{entry.nsid}": pattern(_namespace_paths(detail, entry), in_use.get(entry.wwid, InUse.UNKNOWN))
        for entry in listed
    }
    live = {controller.id for controller in controllers if controller_works(controller.state)}
    for entry in listed:
        # A removed namespace keeps its device as long as a reconnecting controller has a path to it.
        if entry.missing_paths and live.isdisjoint(entry.paths) and entry.wwid:
            patterns[entry.wwid] = patterns[entry.wwid]._replace(is_unmapped=True, is_withdrawn=True)
    for gone in (detail.lost_namespaces or ())[: limit("nvme_namespaces")]:
        all_lost = pattern(SanPath(*path_ends(controller.id), PathState.LOST) for controller in controllers)
        patterns.setdefault(gone.wwid, all_lost._replace(is_unmapped=bool(live), is_withdrawn=gone.is_withdrawn is True))
    is_abandoned = cell.state == "degraded" and detail.namespace_count == 0 and not patterns and not detail.paths["usable"]
    if all(item.is_unmapped for item in patterns.values()) and not is_abandoned:
        paths = (SanPath(*path_ends(controller.id), _controller_state(controller)) for controller in controllers)
        connections = pattern(paths, InUse.NO if detail.namespace_count == 0 else InUse.UNKNOWN)
        patterns[cell.id] = connections._replace(is_stand_in=bool(patterns))
    return patterns, (detail.namespace_count or 0) <= len(listed)


def _controller_state(controller: ListedController) -> PathState:
    """Return the state of a connection. One that is reconnecting keeps its class for a while, but carries no I/O."""
    state = _STATES.get(controller.cls, PathState.CHECKING)
    return PathState.CHECKING if state in UP_STATES and not controller_works(controller.state) else state


def _namespace_paths(subsystem: SubsystemDetail, namespace: ListedNamespace) -> Iterator[SanPath]:
    """Yield the paths of a namespace. A non-optimized path is working, because it serves I/O without a failover."""
    for controller in subsystem.path_list[:_MAX_PATHS]:
        ends, state, ana = path_ends(controller.id), _controller_state(controller), namespace.paths.get(controller.id)
        if subsystem.is_standby(ana):
            yield SanPath(*ends, PathState.STANDBY if state in UP_STATES else state, is_passive=True)
        elif ana == WRONG_SIZE:
            yield SanPath(*ends, PathState.LOST, left_out=True)
        elif ana in ANA_LOST:  # it stays failed while its controller reconnects
            yield SanPath(*ends, PathState.FAILED)
        elif state not in UP_STATES:
            yield SanPath(*ends, state)
        elif ana in ("none", *_ANA_PRIORITIES):
            yield SanPath(*ends, state, _ANA_PRIORITIES.get(ana or "", 0))
        elif ana is not None:
            yield SanPath(*ends, PathState.CHECKING)
        elif controller.id in (namespace.missing_paths or ()):
            yield SanPath(*ends, PathState.LOST)
