"""Diagnosis of a LUN from the reports of all nodes: whether they see the same disk and size, and whether the LUN is in use.

The identity of the disk and the risks to its data are compared in `agent.cluster.diagnosis.disks`. This module does no I/O.

LUNs share their diagnosis. A new rule that reads the inventory, counts nodes, or puts names into a message needs an exception in
`agent.cluster.diagnosis.rows.map_classes`.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import NamedTuple

from msgspec import UNSET

from agent.cluster.diagnosis.cause_hints import FLAPPING_IP_PATH_HINT
from agent.cluster.diagnosis.disks import DiskDetail, DiskReport, compare_reports, describe_disks, nodes_by_target
from agent.cluster.diagnosis.redundancy import fewer_paths_than_peers
from agent.cluster.diagnosis.rows.cell_findings import IMPAIRED_STATES, cell_findings, escalate, with_monitor_hints, write_protected
from agent.cluster.diagnosis.rows.left_out_paths import with_left_out_steps
from agent.cluster.diagnosis.rows.node_splits import set_apart, split_by_node
from agent.cluster.diagnosis.rows.sizes import describe_sizes, undersized
from agent.cluster.diagnosis.rows.wrong_disks import with_wrong_disk_advice
from apply.cells.multipath_map import LastMap, MapDetail
from apply.cells.situations import Situation
from apply.health.disk_identity import is_generic_wwid
from apply.host.identity.transports import Medium, medium_of
from store.codes.advice import Advice, Role, Step
from store.codes.entry import Code
from store.codes.finding import Finding, Subject
from store.codes.maps import (
    ALL_PATHS_FAILED,
    BELOW_MIN_PATHS,
    FEWER_THAN_PEERS,
    FLAPPING,
    IO_HANGS,
    LUN_SHRUNK,
    MAP_NOT_RESIZED,
    MAP_READ_ONLY,
    MERGED_LUNS,
    PATH_ERRORS,
    PATH_FAILED,
    PATH_MARGINAL,
    PATH_PHANTOM,
    PATH_SIZES_DIFFER,
    PATH_SLOW,
    PATH_SUSPECT,
    PRODUCT_DIFFERS,
    REPORTER_LEFT,
    SINGLE_PATH,
    SIZES_DIFFER,
    WRONG_DISK,
)
from store.codes.table import FOLLOWS_PATH_LOSS, RISKS_DATA
from store.errors import abbreviate_list, format_precise_size
from store.health.matrix import CellState, EffectiveCell, Expectation, RollUp, RowDiagnosis, read_state

_LOCAL_SIZE_CODES = frozenset({PATH_SIZES_DIFFER, MAP_NOT_RESIZED})
_FAILED_PATH_CODES = frozenset({PATH_FAILED, PATH_SUSPECT, PATH_PHANTOM})
_VISIBLE_STATES = frozenset({CellState.HEALTHY, CellState.DEGRADED, CellState.FAILED, CellState.UNEXPECTED})
_SHRUNK_AND_NOT_ENABLED = (
    "Restore the LUN's former size on the array before any data is written. "
    "Only if the LUN was shrunk on purpose, rescan its paths on NODE and run `multipathd resize map MAP`"
)
"""Nodes remember the sizes of enabled LUNs only, so no other LUN has a size to accept."""
_FEW_PATHS_AND_NOT_CONFIGURED = Advice.of(
    "Restore the other paths", Step("If they were removed on purpose, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT)
)
"""The usual hint sets `min-paths`, which only a configured LUN has."""
_RESTORE_PATHS = "Restore the failed or lost paths"
_HANGS_AND_NOT_WANTED = Advice.of(
    "Restore a path",
    Step("If the array has removed the LUN, run `pathmesh lun retire LUN --dead` (the queued I/O is lost)", Role.LOSES_DATA, retires="LUN"),
    Step(
        "To remove the map by hand, which loses the queued I/O, run `multipathd disablequeueing map MAP` on NODE, "
        "stop the processes that use the map, then run `multipath -f MAP`",
        Role.LOSES_DATA,
    ),
)
"""How to remove a map that is no longer wanted but still has queued I/O."""
_MAY_STILL_RETURN = Advice.of(
    "Restore a path: check the fabric, the array ports and the cables",
    Step("The kernel has not given up on all paths, and `pathmesh node maps NODE` shows their states", Role.DETAILS),
)
"""The usual hints also offer to give up the LUN, which a blocked path never permits."""
_MAY_BE_DIFFERENT_DISKS = (
    "This WWID is not unique, and the nodes do not reach it through one target, so they may see different disks. "
    "Give each disk its own WWID on the storage server"
)
_NAMED_PATHS = {
    FLAPPING: (attrgetter("flapping_paths"), "flapping"),
    PATH_MARGINAL: (attrgetter("formerly_marginal_paths"), "still in the recovery time after being marginal"),
    PATH_SLOW: (attrgetter("slow_paths"), "much slower than the rest of the path group"),
    PATH_ERRORS: (attrgetter("erring_paths"), "causing I/O errors or timeouts"),
}
"""The problems of paths that may be up: the field that lists the paths, and their condition."""


class _LastDisk(DiskDetail, frozen=True):
    reasons: Sequence[Code] = []


class _ReportedDisk(DiskDetail, frozen=True):
    last: _LastDisk | None = None


class _SizeMismatch(NamedTuple):
    """The nodes that see a smaller LUN than others."""

    behind: Mapping[str, int]
    """Their sizes in bytes."""
    compared: Mapping[str, MapDetail]
    may_be_different_disks: bool = False


def has_data_risk(situation: Situation) -> bool:
    """Return whether the node has found a risk to the LUN's data, now or when it last saw the map."""
    last = situation.detail.last or LastMap()
    return not RISKS_DATA.isdisjoint((*situation.fields.reasons, *situation.detail.flags, *last.reasons, *last.flags))


def names_paths(situation: Situation) -> bool:
    """Return whether a finding about this situation can contain the identities of paths."""
    return any(listed(situation.detail) for listed, _ in _NAMED_PATHS.values())


def diagnose_map(wwid: str, reported: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]) -> RowDiagnosis:
    """Diagnose one LUN. Return its effective cells, its findings, and a lower bound for the severity of the row's state."""
    # Compare the nodes. An excluded node has a cell, but it is no reference for the others.
    details = _visible_details(reported)
    counted = {node: detail for node, detail in details.items() if node not in excluded}
    reports = disk_reports(reported)
    disks = compare_reports(reports, excluded)
    at_risk = {MERGED_LUNS: disks.merging | disks.apart, LUN_SHRUNK: disks.shrunk, WRONG_DISK: disks.wrong}
    unsafe = any(node not in excluded for nodes in at_risk.values() for node in nodes)
    # The hint for different sizes is to resize the map, which must not be done while the data is at risk.
    sizes = None if unsafe else _size_mismatch(wwid, counted, reported, expectation)

    # Put the results into the cells. Each step puts its reason before those of the earlier steps.
    cells = dict(reported)
    for node, detail in details.items():
        cells[node] = _adjust_for_use(cells[node], detail)
    flags = _add_risks(cells, details, at_risk)
    _degrade(cells, disks.renamed, PRODUCT_DIFFERS)
    if sizes is not None:
        _degrade(cells, sizes.behind, SIZES_DIFFER)
    _degrade(cells, fewer_paths_than_peers(reported, expectation, excluded), FEWER_THAN_PEERS)
    _degrade(cells, _read_only_nodes(counted, cells), MAP_READ_ONLY)

    # Derive the findings from the cells, and fit their texts to this LUN.
    findings = cell_findings(Subject.LUN, wwid, cells, expectation, excluded, flags)
    _name_different_disks(findings, reports, disks.apart, disks.renamed)
    if LUN_SHRUNK in findings:
        can_accept_size = not expectation.stray and not _is_disabled([reported[node] for node in details])
        findings[LUN_SHRUNK] = _with_shrink_advice(findings[LUN_SHRUNK], reports, can_accept_size=can_accept_size)
    if sizes is not None:
        findings[SIZES_DIFFER] = _with_sizes(findings[SIZES_DIFFER], sizes)
    _advise_on_unwanted_lun(findings, expectation)
    _drop_implied_path_failure(findings)
    problems = _with_advice_by_node(findings.values(), cells, details, reports)
    return RowDiagnosis(cells, problems, RollUp.FAILED if unsafe else _min_state(details, reported, excluded))


def _visible_details(reported: Mapping[str, EffectiveCell]) -> dict[str, MapDetail]:
    """Return the details of the nodes that see the map now."""
    details = {}
    for node, effective in reported.items():
        if effective.cell is not None and effective.state in _VISIBLE_STATES:
            details[node] = effective.cell.read(MapDetail)
    return details


def _add_risks(
    cells: dict[str, EffectiveCell], details: Mapping[str, MapDetail], at_risk: Mapping[Code, Iterable[str]]
) -> dict[str, list[Code]]:
    """Add the risks to the cells of their nodes. Return each node's flags, with these risks."""
    flags = {node: list(detail.flags) for node, detail in details.items()}
    for code, nodes in at_risk.items():
        for node in nodes:
            flags.setdefault(node, []).append(code)
            cells[node] = _with_risk(cells[node], code, current=node in details)
    return flags


def _degrade(cells: dict[str, EffectiveCell], nodes: Iterable[str], reason: Code) -> None:
    for node in nodes:
        cells[node] = escalate(cells[node], CellState.DEGRADED, reason)


def _name_different_disks(
    findings: dict[Code, Finding], reports: Mapping[str, DiskReport], apart: Collection[str], renamed: Collection[str]
) -> None:
    """Put the disks that the nodes see into the findings that compare them."""
    if apart:
        template = "data at risk: nodes see different disks with the same WWID: {disks}"
        findings[MERGED_LUNS] = findings[MERGED_LUNS].reworded(template, disks=describe_disks(reports, apart))
    if renamed:
        template = "nodes see different product names: {disks}"
        findings[PRODUCT_DIFFERS] = findings[PRODUCT_DIFFERS].reworded(template, disks=describe_disks(reports, renamed))


def _with_shrink_advice(finding: Finding, reports: Mapping[str, DiskReport], *, can_accept_size: bool) -> Finding:
    """Return the finding of a shrunk LUN. Its usual hint offers to accept the new size, which may be done already or impossible."""
    if all(reports[node].disk.accepted_size for node in finding.nodes):
        return _not_resized(finding, reports)
    return finding if can_accept_size else finding._replace(advice=_SHRUNK_AND_NOT_ENABLED)


def _advise_on_unwanted_lun(findings: dict[Code, Finding], expectation: Expectation) -> None:
    """Replace the hints that assume that the LUN is configured, or that some node needs it."""
    if expectation.stray:
        for code in findings.keys() & {SINGLE_PATH, BELOW_MIN_PATHS}:
            findings[code] = findings[code]._replace(advice=_FEW_PATHS_AND_NOT_CONFIGURED)
    if IO_HANGS in findings and not expectation.nodes:
        findings[IO_HANGS] = findings[IO_HANGS]._replace(advice=_HANGS_AND_NOT_WANTED)


def _drop_implied_path_failure(findings: dict[Code, Finding]) -> None:
    """Remove the finding that a path has failed, if all paths have failed on each of its nodes."""
    if PATH_FAILED not in findings:
        return
    without_paths = findings[ALL_PATHS_FAILED].nodes if ALL_PATHS_FAILED in findings else ()
    if set(findings[PATH_FAILED].nodes) <= set(without_paths):
        del findings[PATH_FAILED]


def _with_advice_by_node(
    findings: Iterable[Finding], cells: Mapping[str, EffectiveCell], details: Mapping[str, MapDetail], reports: Mapping[str, DiskReport]
) -> tuple[Finding, ...]:
    """Return the findings, split where their nodes need different texts. A later step can replace the hint of an earlier one."""
    acceptable = _without_futile_acceptance(findings, cells)
    for_mode = with_monitor_hints(acceptable, cells)
    named = _with_path_names(for_mode, details)
    cautious = list(_without_giving_up(named, details))
    with_steps = list(with_left_out_steps(cautious, details))
    return tuple(with_wrong_disk_advice(with_steps, reports))


def disk_reports(cells: Mapping[str, EffectiveCell]) -> dict[str, DiskReport]:
    """Return what each member reports about the disk, or reported last if it cannot see the map now."""
    reports = {}
    for node, effective in cells.items():
        if effective.cell is None or REPORTER_LEFT in effective.reasons:
            continue
        detail = effective.cell.read(_ReportedDisk)
        last = detail.last or _LastDisk()
        risks = RISKS_DATA.intersection((*effective.cell.reasons, *detail.flags, *last.reasons, *last.flags))
        reports[node] = DiskReport(last if last.serials or last.product else detail, risks, effective.state in _VISIBLE_STATES)
    return reports


def _is_disabled(cells: Collection[EffectiveCell]) -> bool:
    """Return whether all of these nodes report that the LUN is not enabled. A truncated report does not say."""
    return bool(cells) and all(cell.cell is not None and cell.cell.detail.get("allowed") is False for cell in cells)


def _with_risk(cell: EffectiveCell, code: Code, *, current: bool) -> EffectiveCell:
    """Return the cell with this risk among its reasons. A cell that is unknown or missing keeps its state."""
    if code in cell.reasons and (code != MERGED_LUNS or not current):
        return cell
    return escalate(cell, CellState.FAILED, code) if current else EffectiveCell(cell.state, (*cell.reasons, code), cell.cell)


def _not_resized(finding: Finding, reports: Mapping[str, DiskReport]) -> Finding:
    """Return the finding for maps that are still larger than the size that an admin has accepted."""
    size = format_precise_size(reports[finding.nodes[0]].disk.accepted_size)
    hint = "Rescan all paths of the LUN on NODE, then run `multipathd resize map MAP`"
    return finding._replace(advice=hint).reworded("data at risk: the map is larger than the LUN's accepted size of {size}", size=size)


def _without_futile_acceptance(findings: Iterable[Finding], cells: Mapping[str, EffectiveCell]) -> Iterator[Finding]:
    """Yield the findings. A hint does not offer `pathmesh accept` on nodes where the LUN is down or has a failed path."""
    for problem in findings:
        may_be_refused = problem.offers_acceptance and problem.code in FOLLOWS_PATH_LOSS
        yield from set_apart(problem, [node for node in problem.nodes if may_be_refused and _has_failure(cells[node])], _RESTORE_PATHS)


def _without_giving_up(findings: Iterable[Finding], details: Mapping[str, MapDetail]) -> Iterator[Finding]:
    """Yield the findings. No hint offers `--dead`, or to fail the queued I/O, on a node where a path is not known to be dead."""
    for problem in findings:
        undecided = [node for node in problem.nodes if problem.code in (ALL_PATHS_FAILED, IO_HANGS) and _is_undecided(details.get(node))]
        yield from set_apart(problem, undecided, _MAY_STILL_RETURN)


def _is_undecided(detail: MapDetail | None) -> bool:
    """Return whether a map has a path that is neither usable nor failed, such as a blocked one."""
    return detail is not None and detail.paths["visible"] > detail.paths["usable"] + detail.paths["failed"]


def _has_failure(cell: EffectiveCell) -> bool:
    return cell.state not in (CellState.DEGRADED, CellState.HEALTHY) or not _FAILED_PATH_CODES.isdisjoint(cell.reasons)


def _with_path_names(findings: Iterable[Finding], details: Mapping[str, MapDetail]) -> Iterator[Finding]:
    """Split the findings about unstable paths by node, and name the paths. They may be up now, so no other output points to them."""

    def case_on(problem: Finding, node: str) -> Finding:
        listed, condition = _NAMED_PATHS[problem.code]
        if not (paths := listed(details.get(node, MapDetail()))):
            return problem
        if problem.code == FLAPPING and any(medium_of(path) is Medium.IP for path in paths):
            problem = problem._replace(advice=FLAPPING_IP_PATH_HINT)
        subject = "path {paths} is " if len(paths) == 1 else "paths {paths} are "
        return problem.reworded(subject + condition, paths=abbreviate_list(paths, 4))

    for problem in findings:
        yield from split_by_node(problem, case_on) if problem.code in _NAMED_PATHS else [problem]


def _is_used(detail: MapDetail) -> bool:
    return detail.used_by is not UNSET and bool(detail.used_by)


def _min_state(details: Mapping[str, MapDetail], cells: Mapping[str, EffectiveCell], excluded: Collection[str]) -> RollUp:
    """Return the best state that the row can have, which depends on whether the LUN is in use."""
    if any(map(_is_used, details.values())):
        return RollUp.HEALTHY
    for node, effective in cells.items():
        if effective.state is not CellState.UNKNOWN or node in excluded:
            continue
        # The node cannot be checked now, so its last user may still be there.
        if effective.cell is not None and _is_used(effective.cell.read(MapDetail)):
            return RollUp.UNKNOWN
    return RollUp.UNUSED


def _adjust_for_use(cell: EffectiveCell, detail: MapDetail) -> EffectiveCell:
    """Return the cell of an unexpected map (not configured, or not for this node) with the state of its paths, if the map is in use.

    A map counts as in use unless it is known to be unused.
    """
    if cell.state is not CellState.UNEXPECTED or detail.health is UNSET:
        return cell
    health = read_state(detail.health)
    unused = detail.used_by is not UNSET and not detail.used_by
    if (health is CellState.FAILED and IO_HANGS in detail.flags) or (health in IMPAIRED_STATES and not unused):
        return EffectiveCell(health, cell.reasons, cell.cell)
    return cell


def _read_only_nodes(details: Mapping[str, MapDetail], cells: Mapping[str, EffectiveCell]) -> list[str]:
    """Return the nodes that need the LUN and cannot write to it, if another node can."""
    read_only = write_protected({node: detail.read_only for node, detail in details.items()})
    return [node for node in read_only if cells[node].state is not CellState.UNEXPECTED or _is_used(details[node])]


def _size_mismatch(
    wwid: str, details: Mapping[str, MapDetail], cells: Mapping[str, EffectiveCell], expectation: Expectation
) -> _SizeMismatch | None:
    """Return the nodes that have not adopted the LUN's size, or None if there are none."""
    behind = _undersized_nodes(details, cells)
    if not behind:
        return None
    if not is_generic_wwid(wwid):
        return _SizeMismatch(behind, details)
    # Unrelated disks can have this WWID, so only the nodes that use one target are known to see the same disk.
    if same_disk := _nodes_of_grown_disk(details, cells):
        return _SizeMismatch(_undersized_nodes(same_disk, cells), same_disk)
    if not expectation.nodes:
        return None  # different disks are a problem only if the nodes are meant to share the LUN
    return _SizeMismatch(behind, details, may_be_different_disks=True)


def _undersized_nodes(details: Mapping[str, MapDetail], cells: Mapping[str, EffectiveCell]) -> dict[str, int]:
    """Return the nodes that see a smaller size than other nodes, with that size. Nodes that report a size problem themselves are
    omitted. A size that the other nodes are just adopting in a task is not compared.
    """
    resizing = {node for node, detail in details.items() if detail.resizing}
    grown_from = {node: detail.grown_from for node, detail in details.items() if detail.grown_from}
    behind = undersized({node: detail.size_bytes for node, detail in details.items()}, resizing, grown_from)
    return {node: size for node, size in behind.items() if _LOCAL_SIZE_CODES.isdisjoint(cells[node].reasons)}


def _nodes_of_grown_disk(details: Mapping[str, MapDetail], cells: Mapping[str, EffectiveCell]) -> Mapping[str, MapDetail]:
    """Return the details of nodes that see different sizes through one target, if there are any."""
    paths = {node: [*(path.id for path in detail.path_list), *detail.missing_paths] for node, detail in details.items()}
    for nodes in nodes_by_target(paths):
        same_disk = {node: details[node] for node in nodes}
        if _undersized_nodes(same_disk, cells):
            return same_disk
    return {}


def _with_sizes(finding: Finding, sizes: _SizeMismatch) -> Finding:
    compared = {node: detail.size_bytes for node, detail in sizes.compared.items()}
    named = finding.reworded("nodes see different sizes: {sizes}", sizes=describe_sizes(compared, sizes.behind))
    return named._replace(advice=_MAY_BE_DIFFERENT_DISKS) if sizes.may_be_different_disks else named
