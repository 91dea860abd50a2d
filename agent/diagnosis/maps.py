"""Judges a LUN by what all nodes tell of it: whether it is one disk, of one size, and whether somebody uses it. Pure.

The identity of the disk, and the risks to its data, are compared in `agent.diagnosis.disks`.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from agent.diagnosis.cells import CARRIES, cell_findings
from agent.diagnosis.disks import AT_RISK, DiskDetail, DiskReport, compare_reports, describe_disks
from agent.diagnosis.learning import fewer_paths_than_peers, is_learning
from store.codes.entry import Code
from store.codes.finding import About, Finding
from store.codes.maps import (
    ALL_PATHS_FAILED,
    FEWER_THAN_PEERS,
    FLAPPING,
    IO_HANGS,
    LUN_SHRUNK,
    MAP_NOT_RESIZED,
    MAP_READ_ONLY,
    MERGED_LUNS,
    NO_OPTIMIZED,
    PATH_FAILED,
    PATH_MARGINAL,
    PATH_SIZES_DIFFER,
    PRODUCT_DIFFERS,
    REPORTER_LEFT,
    SIZES_DIFFER,
)
from store.errors import listed
from store.health.cells import CellView, PackedCell
from store.health.detail import WHOLE
from store.health.matrix import CellState, Expectation, Judged, RollUp, ShownCell, read_state

_KNOW_IT = frozenset({PATH_SIZES_DIFFER, MAP_NOT_RESIZED})
_SEES = frozenset({CellState.HEALTHY, CellState.DEGRADED, CellState.FAILED, CellState.UNEXPECTED})
_SHRUNK_AND_NOT_ENABLED = (
    "Restore its former size on the array before anything is written. "
    "Only if the LUN was shrunk on purpose, rescan its paths on NODE and run `multipathd resize map MAP`"
)
"""Nodes remember the sizes of enabled LUNs only, so no other LUN has a size to accept."""


class _LastDisk(DiskDetail, frozen=True):
    reasons: Sequence[Code] = []


class JudgedDetail(DiskDetail, frozen=True):
    """What of a map's detail is judged."""

    allowed: bool | UnsetType = UNSET
    read_only: bool | UnsetType = UNSET
    last: _LastDisk | None = None
    flapping_paths: Sequence[str] = []
    formerly_marginal_paths: Sequence[str] = []
    health: str | UnsetType = UNSET
    used_by: Annotated[Sequence[str], WHOLE] | UnsetType = UNSET


def _read(cell: CellView) -> JudgedDetail:
    return _unpacked(cell) if isinstance(cell, PackedCell) else cell.read(JudgedDetail)


@lru_cache(maxsize=16_384)
def _unpacked(cell: PackedCell) -> JudgedDetail:
    """Read once: all rows are judged anew when a node comes or goes, and most cells are as they were."""
    return _alike(msgspec.msgpack.encode(cell.read(JudgedDetail)))


@lru_cache(maxsize=4096)
def _alike(told: bytes) -> JudgedDetail:
    """What most nodes tell of one LUN is the same, and is kept once."""
    return msgspec.msgpack.decode(told, type=JudgedDetail)


def judge_map(wwid: str, shown: Mapping[str, ShownCell], expectation: Expectation, excluded: Collection[str]) -> Judged:
    """The LUN as it is to be shown."""
    told = {node: _read(cell.cell) for node, cell in shown.items() if cell.cell is not None and cell.state in _SEES}
    used = RollUp.HEALTHY if any(map(_is_used, told.values())) else _lost_use(shown, excluded)
    fewer = fewer_paths_than_peers(shown, expectation, excluded) if any(map(is_learning, shown.values())) else ()
    if not fewer and _is_well(shown, told):
        return Judged(shown, (), used)
    cells = {node: _by_use(cell, told[node]) if node in told else cell for node, cell in shown.items()}
    heard = {node: each for node, each in told.items() if node not in excluded}
    reports = disk_reports(shown)
    disks = compare_reports(reports, excluded)
    at_risk = {MERGED_LUNS: disks.merging | disks.apart, LUN_SHRUNK: disks.shrunk}
    unsafe = any(node not in excluded for nodes in at_risk.values() for node in nodes)
    behind = {} if unsafe else _behind(heard, shown)
    flags = {node: list(each.flags) for node, each in told.items()}
    for code, nodes in at_risk.items():
        for node in nodes:
            flags.setdefault(node, []).append(code)
            cells[node] = _at_risk(cells[node], code, current=node in told)
    cells.update({node: _worse(cells[node], CellState.DEGRADED, PRODUCT_DIFFERS) for node in disks.renamed})
    cells.update({node: _worse(cells[node], CellState.DEGRADED, SIZES_DIFFER) for node in behind})
    cells.update({node: _worse(cells[node], CellState.DEGRADED, FEWER_THAN_PEERS) for node in fewer})
    cells.update({node: _worse(cells[node], CellState.DEGRADED, MAP_READ_ONLY) for node in _read_only(heard, cells)})
    # Older versions report a flapping map as healthy while its paths are up.
    cells.update({node: _worse(cell, CellState.DEGRADED, FLAPPING) for node, cell in cells.items() if _is_up_but_flapping(cell)})
    found = cell_findings(About.LUN, wwid, cells, expectation, excluded, flags)
    if disks.apart:
        found[MERGED_LUNS] = _about(
            found[MERGED_LUNS], f"data at risk: its nodes see different disks: {describe_disks(reports, disks.apart)}"
        )
    if disks.renamed:
        message = f"nodes see different product names: {describe_disks(reports, disks.renamed)}"
        found[PRODUCT_DIFFERS] = _about(found[PRODUCT_DIFFERS], message)
    if LUN_SHRUNK in found and all(reports[node].disk.accepted_size for node in found[LUN_SHRUNK].nodes):
        found[LUN_SHRUNK] = _not_resized(found[LUN_SHRUNK], reports)
    elif LUN_SHRUNK in found and (expectation.stray or {each.allowed for each in told.values()} == {False}):
        found[LUN_SHRUNK] = found[LUN_SHRUNK]._replace(hint=_SHRUNK_AND_NOT_ENABLED)
    if NO_OPTIMIZED in found and expectation.stray:
        hint = "Restore the paths to the controller that owns the LUN. Paths can be accepted only for a LUN that is on the allow-list"
        found[NO_OPTIMIZED] = found[NO_OPTIMIZED]._replace(hint=hint)
    if behind:
        found[SIZES_DIFFER] = _grows(found[SIZES_DIFFER], heard, behind)
    if IO_HANGS in found and not expectation.nodes:
        found[IO_HANGS] = _given_up(found[IO_HANGS])
    if ALL_PATHS_FAILED in found and PATH_FAILED in found and set(found[PATH_FAILED].nodes) <= set(found[ALL_PATHS_FAILED].nodes):
        del found[PATH_FAILED]  # it is said already
    return Judged(cells, tuple(_with_path_names(found.values(), told)), RollUp.FAILED if unsafe else used)


def disk_reports(shown: Mapping[str, ShownCell]) -> dict[str, DiskReport]:
    """Return what each member reports about the disk, or reported last if it cannot see the map now."""
    reports = {}
    for node, each in shown.items():
        if each.cell is None or REPORTER_LEFT in each.reasons:
            continue
        detail = _read(each.cell)
        last = detail.last or _LastDisk()
        risks = AT_RISK.intersection((*each.cell.reasons, *detail.flags, *last.reasons, *last.flags))
        reports[node] = DiskReport(last if last.serials or last.product else detail, risks, each.state in _SEES)
    return reports


def _at_risk(cell: ShownCell, code: Code, *, current: bool) -> ShownCell:
    """Return the cell with this risk among its reasons. A cell that is unknown or missing keeps its state."""
    if code in cell.reasons and (code == LUN_SHRUNK or not current):
        return cell
    return _worse(cell, CellState.FAILED, code) if current else ShownCell(cell.state, (*cell.reasons, code), cell.cell)


def _not_resized(found: Finding, reports: Mapping[str, DiskReport]) -> Finding:
    """Return the finding for maps that are still larger than the size that an admin has accepted."""
    size = size_words(reports[found.nodes[0]].disk.accepted_size)
    message = f"data at risk: the map is larger than the LUN's accepted size of {size}"
    hint = "Rescan all paths of the LUN on NODE, then run `multipathd resize map MAP`"
    return _about(found, message, hint)


def _is_up_but_flapping(cell: ShownCell) -> bool:
    return cell.state is CellState.HEALTHY and FLAPPING in cell.reasons


def _with_path_names(findings: Iterable[Finding], details: Mapping[str, JudgedDetail]) -> Iterator[Finding]:
    """Split the findings about unstable paths by node, and name the paths. They may be up now, so no other output points to them."""
    for problem in findings:
        if problem.code not in (FLAPPING, PATH_MARGINAL):
            yield problem
            continue
        nodes_by_message: dict[str, list[str]] = {}
        for node in problem.nodes:
            detail = details.get(node, JudgedDetail())
            paths = detail.flapping_paths if problem.code == FLAPPING else detail.formerly_marginal_paths
            message = problem.message
            if paths:
                subject = f"path {paths[0]} is" if len(paths) == 1 else f"paths {listed(paths, 4)} are"
                message = (
                    f"{subject} flapping" if problem.code == FLAPPING else f"{subject} still in the recovery time after being marginal"
                )
            nodes_by_message.setdefault(message, []).append(node)
        yield from (problem._replace(message=message, nodes=tuple(nodes)) for message, nodes in nodes_by_message.items())


def _is_used(told: JudgedDetail) -> bool:
    return told.used_by is not UNSET and bool(told.used_by)


def _lost_use(shown: Mapping[str, ShownCell], excluded: Collection[str]) -> RollUp:
    """How a LUN reads at least of which nobody knows who uses it now: somebody did where it cannot be looked."""
    lost = (cell.cell for node, cell in shown.items() if cell.state is CellState.UNKNOWN and node not in excluded)
    return RollUp.UNKNOWN if any(cell is not None and _is_used(_read(cell)) for cell in lost) else RollUp.UNUSED


def _is_well(shown: Mapping[str, ShownCell], told: Mapping[str, JudgedDetail]) -> bool:
    """Whether all nodes are well and tell the same disk, as of most LUNs: then there is nothing to judge."""
    if (
        not told
        or len(told) < len(shown)
        or any(cell.state is not CellState.HEALTHY or FLAPPING in cell.reasons for cell in shown.values())
    ):
        return False
    first = next(iter(told.values()))
    return (
        not any(
            each.flags or each.read_only != first.read_only or each.size_bytes != first.size_bytes or not each.describes_same_disk(first)
            for each in told.values()
        )
        and len(first.serials) < 2
    )


def _by_use(cell: ShownCell, told: JudgedDetail) -> ShownCell:
    """A map that is not configured, or not for this node, is as well as its paths are if somebody uses it.

    One that is dead counts unless it is known that nobody does.
    """
    if cell.state is not CellState.UNEXPECTED or told.health is UNSET:
        return cell
    health = read_state(told.health)
    nobody = told.used_by is not UNSET and not told.used_by
    if (health is CellState.FAILED and (IO_HANGS in told.flags or not nobody)) or (health in CARRIES and _is_used(told)):
        return ShownCell(health, cell.reasons, cell.cell)
    return cell


def _worse(cell: ShownCell, state: CellState, why: Code) -> ShownCell:
    """The cell at this state at least, for this reason first."""
    worst = cell.state if cell.state is CellState.FAILED else state
    return ShownCell(worst, tuple(dict.fromkeys((why, *cell.reasons))), cell.cell)


def _read_only(heard: Mapping[str, JudgedDetail], cells: Mapping[str, ShownCell]) -> list[str]:
    """Return the nodes that need the LUN and cannot write to it, if another node can. Older versions report neither."""
    if not any(detail.read_only is False for detail in heard.values()):
        return []
    return [
        node for node, detail in heard.items() if detail.read_only and (cells[node].state is not CellState.UNEXPECTED or _is_used(detail))
    ]


def _behind(heard: Mapping[str, JudgedDetail], shown: Mapping[str, ShownCell]) -> dict[str, int]:
    """The nodes that see less of it than others do, with the size that they see; not those that say themselves what they have to do."""
    sizes = {node: each.size_bytes for node, each in heard.items() if each.size_bytes}
    most = max(sizes.values(), default=0)
    return {node: size for node, size in sizes.items() if size < most and _KNOW_IT.isdisjoint(shown[node].reasons)}


def _grows(found: Finding, heard: Mapping[str, JudgedDetail], behind: Mapping[str, int]) -> Finding:
    most = max(each.size_bytes or 0 for each in heard.values())
    ahead = sorted(node for node, each in heard.items() if each.size_bytes == most)
    seen = [f"{node} sees {size_words(size)}" for node, size in sorted(behind.items())][:4]
    return _about(found, f"nodes see different sizes: {', '.join(seen)}, {', '.join(ahead[:4])} {size_words(most)}")


def _given_up(found: Finding) -> Finding:
    """How a map ends that nobody wants any more, and whose users wait."""
    hint = (
        "Restore a path. If the disk is gone permanently, run `multipathd disablequeueing map MAP` on NODE (the queued I/O is lost), "
        "stop the processes that use the map, then run `multipath -f MAP`"
    )
    return _about(found, found.message, hint)


def _about(found: Finding, message: str, hint: str = "") -> Finding:
    return found._replace(message=message, hint=hint or found.hint)


def size_words(size: int) -> str:
    """A size as exact as people need it to see a difference."""
    value, unit = float(size), "B"
    for unit in ("B", "KiB", "MiB", "GiB", "TiB", "PiB"):
        if value < 1024 or unit == "PiB":
            break
        value /= 1024
    return f"{value:.2f}".rstrip("0").rstrip(".") + f" {unit}"
