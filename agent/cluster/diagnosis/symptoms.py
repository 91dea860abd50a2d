"""The rules that decide which findings are symptoms of an outage or of a part in maintenance. This module does no I/O.

A finding is explained only if it follows from the loss of some paths, all of the LUN's down paths on that node belong to a cause, and
the LUN still works there. Errors are never explained. A storage of Proxmox VE is explained by its LUNs.

The warnings that follow from a loss are those about failed or lost paths, and about a missing iSCSI session. The warning of a storage is
explained if all of its degraded LUNs are. `path-slow` and `path-errors` are folded under a cause of the kind `sick`, unless the LUN also
has a failed or lost path on that node.

The row of an NVMe subsystem lists only controllers. A maintenance explains it if the same rule holds for each of its namespaces.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, ValuesView
from typing import NamedTuple

from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.outages import EXPLAINABLE_CODES, Explanation, Rows
from agent.cluster.diagnosis.rows.layouts import Layout, layout_of
from agent.cluster.san.storage_ports import missing_ports
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import MapCell, Situation, split_cell
from apply.cells.storage import SessionsDetail, VolumeGroupDetail
from apply.health.classify import USABLE
from apply.health.identify_paths import single_failure_domain
from store.codes.entry import Code
from store.codes.maps import (
    ANA_INACCESSIBLE,
    BELOW_EXPECTED,
    BELOW_MIN_PATHS,
    FLAPPING,
    RECOVERING,
    SINGLE_FAILURE_DOMAIN,
)
from store.codes.storages import PROXMOX_LUN_DEGRADED
from store.codes.table import FOLLOWS_PATH_LOSS, FOLLOWS_SICK_PATH
from store.health.cells import STORAGE
from store.health.matrix import CellState, EffectiveCell, Row

_PLANNED_CODES = FOLLOWS_PATH_LOSS | {ANA_INACCESSIBLE}


class Blame(NamedTuple):
    """The ID of the outage that a path belongs to, if any, and whether the path leads through a part in maintenance."""

    cause: str = ""
    planned: bool = False
    sick_cause: str = ""
    flapping_cause: str = ""
    port_cause: str = ""
    """The outage of another link at one of the path's two ports."""


class _Paths(NamedTuple):
    """The paths of a resource on one node. `too_few` means that it would have fewer than expected even if all of them worked."""

    working: tuple[str, ...]
    down: tuple[str, ...]
    too_few: bool = False
    sick: tuple[str, ...] = ()
    flapping: tuple[str, ...] = ()


class _CausesOfLun(Mapping[str, str]):
    """The causes of a situation's paths, under the identities that they have for an iSCSI LUN. Only alerts need these identities."""

    __slots__ = ("_lun", "_shared")

    def __init__(self, shared: Mapping[str, str], lun: MapCell) -> None:
        self._shared, self._lun = shared, lun

    def __getitem__(self, path: str) -> str:
        return dict(zip(self, self.values(), strict=True))[path]

    def __iter__(self) -> Iterator[str]:
        return map(self._lun.real_path, self._shared)

    def __len__(self) -> int:
        return len(self._shared)

    def values(self) -> ValuesView[str]:
        return self._shared.values()


def explain_rows(
    rows: Rows, blame_path: Callable[[str, str], Blame], blame_portal: Callable[[str, str], Blame], *, has_maintenance: bool = False
) -> dict[str, dict[str, Explanation]]:
    """Return the explanation of each degraded resource on each node that has one. The functions take a node and a path or a portal."""
    explained: dict[str, dict[str, Explanation]] = defaultdict(dict)
    for kind, by_id in rows.items():
        for node, affected in _explainable_rows(by_id.values()).items():
            explained[node] |= _explain_on_node(node, affected, blame_portal if kind == STORAGE else blame_path)
    for node, name, planned in _planned_subsystems(rows, blame_path) if has_maintenance else ():
        explained[node][name] = planned
    for row in rows.get(STORAGE, {}).values():
        for node in (node for problem in row.findings if problem.code == PROXMOX_LUN_DEGRADED for node in problem.nodes):
            if explanation := _explain_by_luns(row.nodes[node], explained.get(node, {})):
                explained[node][row.id] = explanation
    return dict(explained)


def _planned_subsystems(rows: Rows, blame: Callable[[str, str], Blame]) -> Iterator[tuple[str, str, Explanation]]:
    """Yield the node, the ID and the explanation of each subsystem whose down paths a maintenance explains."""
    luns = LunRows(rows)
    for name, row in luns.subsystems.items():
        for node in {node for problem in row.findings if problem.code in _PLANNED_CODES for node in problem.nodes}:
            effective, cells = row.nodes[node], luns.remaining_cells(node, name)
            if effective.cell is None or cells is None or any(cell.state == CellState.FAILED for cell in cells):
                continue
            paths = _paths(split_cell(effective.cell).situation.detail)
            down = sorted(set(paths.down).union(*(_paths(cell.read(MapDetail)).down for cell in cells)))
            why = _explain(node, paths._replace(down=tuple(down)), RECOVERING in effective.reasons, blame) if paths.working else None
            if why is not None and why.planned:
                yield node, name, why._replace(codes=why.codes | {ANA_INACCESSIBLE})


def _explain_by_luns(storage: EffectiveCell, explained: Mapping[str, Explanation]) -> Explanation | None:
    """Return the explanation of a storage that only repeats the state of its LUNs, if all of its degraded LUNs have one."""
    luns = storage.cell.read(VolumeGroupDetail).luns if storage.cell is not None else ()
    if not luns or any(wwid not in explained for wwid in luns):
        return None
    causes = {path: cause for wwid in luns for path, cause in explained[wwid].causes.items()}
    planned = all(explained[wwid].planned for wwid in luns)
    return Explanation(causes, planned, frozenset({PROXMOX_LUN_DEGRADED}))


def _explainable_rows(rows: Iterable[Row]) -> dict[str, list[dict[str, Row]]]:
    """Return, for each node, the rows with a finding on that node which an outage could explain. They are grouped by layout."""
    groups: dict[tuple[tuple[tuple[str, ...], ...], Layout], dict[str, Row]] = defaultdict(dict)
    for row in rows:
        if nodes := tuple([problem.nodes for problem in row.findings if problem.code in EXPLAINABLE_CODES]):
            groups[nodes, layout_of(row)][row.id] = row
    by_node = defaultdict(list)
    for (nodes, _), alike in groups.items():
        for node in set().union(*nodes):
            by_node[node].append(alike)
    return by_node


def _explain_on_node(node: str, groups: Iterable[Mapping[str, Row]], blame: Callable[[str, str], Blame]) -> dict[str, Explanation]:
    explained: dict[str, Explanation] = {}
    shared: dict[Situation, Explanation | None] = {}
    for rows in groups:
        sample = next(iter(rows.values()))
        effective = sample.nodes.get(node)
        if effective is None or effective.state is not CellState.DEGRADED or (cell := effective.cell) is None:
            continue
        if sample.kind == STORAGE:
            explanation = _explain(node, _Paths((), missing_ports(cell.read(SessionsDetail))), RECOVERING in cell.reasons, blame)
            has_target = False
        else:
            lun = split_cell(cell)
            if lun.situation not in shared:
                paths = _paths(lun.situation.detail)
                shared[lun.situation] = _explain(node, paths, RECOVERING in cell.reasons, blame) if paths.working else None
            explanation, has_target = shared[lun.situation], bool(lun.inventory.target)
        if explanation is not None:
            explained.update(_with_targets(explanation, node, rows) if has_target else dict.fromkeys(rows, explanation))
    return explained


def _with_targets(shared: Explanation, node: str, rows: Mapping[str, Row]) -> dict[str, Explanation]:
    """Return the explanation of each iSCSI LUN, with its own target in the paths."""
    cells = {wwid: cell for wwid, row in rows.items() if (cell := row.nodes[node].cell) is not None}
    return {wwid: Explanation(_CausesOfLun(shared.causes, split_cell(cell)), shared.planned, shared.codes) for wwid, cell in cells.items()}


def _explain(node: str, paths: _Paths, recovering: bool, blame: Callable[[str, str], Blame]) -> Explanation | None:
    codes = FOLLOWS_PATH_LOSS - {BELOW_EXPECTED, BELOW_MIN_PATHS} if paths.too_few else FOLLOWS_PATH_LOSS
    if single_failure_domain({*paths.working, *paths.down}):
        codes -= {SINGLE_FAILURE_DOMAIN}
    flapping = {path: blame(node, path).flapping_cause for path in paths.flapping}
    flaps_are_explained = bool(flapping) and all(flapping.values())
    if not paths.down:
        if recovering and not flaps_are_explained and (explanation := _explain_recovery(node, paths, codes, blame)):
            return explanation
        # The former problems of a recovering LUN must not outlast the silence of a maintenance.
        if recovering and any(blame(node, path).planned for path in paths.working):
            return Explanation({}, True, codes)
        if flaps_are_explained:
            return Explanation(flapping, False, codes | {FLAPPING} if recovering else frozenset({FLAPPING}))
        sick = {path: blame(node, path).sick_cause for path in paths.sick}
        return Explanation(sick, False, FOLLOWS_SICK_PATH) if sick and all(sick.values()) else None
    blames = {path: blame(node, path) for path in paths.down}
    causes = {path: item.cause for path, item in blames.items()} if all(item.cause for item in blames.values()) else {}
    planned = all(item.planned for item in blames.values())
    if flaps_are_explained and not planned and set(flapping.values()) <= set(causes.values()):
        codes |= {FLAPPING}
    return Explanation(causes, planned, codes) if causes or planned else None


def _explain_recovery(node: str, paths: _Paths, codes: frozenset[Code], blame: Callable[[str, str], Blame]) -> Explanation | None:
    """Explain the former problems that a LUN keeps for one poll after its paths have returned.

    The nodes and LUNs recover one after the other. The first ones stay part of the outage, instead of being a second problem.
    """
    blames = {path: blame(node, path) for path in paths.working}
    causes = {path: item.port_cause for path, item in blames.items() if item.port_cause}
    return Explanation(causes, any(item.planned for item in blames.values()), codes) if causes else None


def _paths(detail: MapDetail) -> _Paths:
    working = tuple(path.id for path in detail.path_list if path.cls in USABLE)
    down = (*(path.id for path in detail.path_list if path.cls not in USABLE), *detail.missing_paths)
    too_few = len(working) + len(down) < (detail.paths["expected"] or 0)
    return _Paths(working, down, too_few, (*(detail.slow_paths or ()), *(detail.erring_paths or ())), tuple(detail.flapping_paths or ()))
