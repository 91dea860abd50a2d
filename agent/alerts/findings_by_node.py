"""The cluster's judgement taken apart by node, as alerts need it: what holds of one node must not change when another falls silent."""

import asyncio
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from agent.alerts.delivery_state import AGENT, OwnFindings
from agent.alerts.problem_tracker import Paths, Trouble
from agent.diagnosis.cluster import RESOURCES
from agent.diagnosis.nvme import affected_namespaces
from agent.diagnosis.redundancy import WITH_PATHS
from agent.node import Node
from agent.reports.diagnose import judgement
from agent.view.matrix.cell_json import failed_paths
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from store.codes.entry import Code, Severity
from store.codes.finding import About, Finding, finding
from store.codes.hints import placeholders
from store.codes.host import ALERT_FAILED
from store.codes.maps import RECOVERING
from store.codes.table import TABLE
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import CellState, Reporter, RollUp, Row, ShownCell

_WELL = (RollUp.HEALTHY, RollUp.UNUSED)
_NOT_KNOWN = (CellState.UNKNOWN, CellState.PENDING)


class Seen(NamedTuple):
    """What `Watch.look` takes."""

    troubles: list[Trouble]
    lives: dict[str, int | None]
    healthy: bool


class Survey:
    """Reads one node's picture. A row is read once for as long as it stays."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._read: dict[tuple[str, str], tuple[Row, list[Trouble]]] = {}

    async def take(self) -> Seen:
        """How it is at the moment of the return; most of the work is done in turns before."""
        picture = self._node.picture
        await picture.ready()
        await picture.refreshed()
        for count, row in enumerate(self._rows(), 1):
            self._of_row(row)
            if count % picture.rows_at_once == 0:
                await asyncio.sleep(0)
        await picture.refreshed()
        self._read = {(row.kind, row.id): (row, self._of_row(row)) for row in self._rows()}
        judged, lives = judgement(self._node), self._lives()
        general = [each for each in judged.findings if not (each.ids and each.nodes) and each not in judged.of_agent]
        troubles = [Trouble(_without_place(each)) for each in _by_node(general)]
        said = {each.key for each in troubles}
        troubles += [each for _, found in self._read.values() for each in found if each.key not in said]
        troubles += [each for each in self._of_agents(lives) if each.key not in said]
        return Seen(troubles, lives, judged.state in _WELL)

    def _rows(self) -> list[Row]:
        return [row for kind in RESOURCES for row in self._node.picture.rows(kind).values() if row.findings]

    def _of_row(self, row: Row) -> list[Trouble]:
        known = self._read.get((row.kind, row.id))
        if known is None or known[0] is not row:
            cells = row.nodes if row.kind in WITH_PATHS else {}
            # A recovering cell mixes its former reasons with the current paths and flags, which would look like a new problem.
            recovering = {name for name, shown in cells.items() if RECOVERING in shown.reasons}
            found = [each._replace(recovering=True) for each in (known[1] if known else ()) if each.node in recovering]
            held = {each.node for each in found}
            found += [
                Trouble(each, _paths(cells.get(node)), recovering=node in recovering, namespaces=_namespaces(each, cells.get(node)))
                for each in _by_node(row.findings)
                if (node := "".join(each.nodes)) not in held
            ]
            known = self._read[row.kind, row.id] = (row, found)
        return known[1]

    def _lives(self) -> dict[str, int | None]:
        picture, streams = self._node.picture, self._node.runner.engine.exchange.streams
        unwell = (row for row in picture.rows(MULTIPATH_MAP).values() if row.state not in _WELL)
        blind = {name for row in unwell for name, shown in row.nodes.items() if shown.state in _NOT_KNOWN}
        maintained = picture.maintenance()
        return {
            name: streams[name].head.epoch if reporter is Reporter.FRESH and name not in blind else None
            for name, reporter in picture.reporters().items()
            if reporter is not Reporter.LEFT and name not in maintained
        }

    def _of_agents(self, names: Iterable[str]) -> Iterator[Trouble]:
        picture = self._node.picture
        for name in set(picture.heard()).intersection(names):
            if (cell := picture.cell(name, *AGENT)) is not None:
                codes = TABLE.keys() & cell.read(OwnFindings).codes
                yield from (Trouble(each, of_agent=True) for each in _by_node(_of_agent(code, name) for code in codes))


def _by_node(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Those that matter, one for each node. A failed try is no reason for another message."""
    for each in findings:
        if each.severity is not Severity.INFO and each.code != ALERT_FAILED:
            yield from [_on_node(each, name) for name in each.nodes] or [each]


def _on_node(found: Finding, node: str) -> Finding:
    return found._replace(nodes=(node,), arguments=tuple(each for each in found.arguments if each[0] == node))


def _of_agent(code: Code, node: str) -> Finding:
    """Agents share only the codes of their own problems. A hint whose arguments are unknown is replaced by the general one."""
    found = finding(code, nodes=[node])
    return found._replace(hint="") if placeholders(found.hint) else found


def _without_place(found: Finding) -> Finding:
    """The judgement has put the names of all its nodes before the words; a message names those that it is about."""
    return found._replace(message=found.message.split(": ", 1)[-1]) if found.nodes else found


def _namespaces(found: Finding, shown: ShownCell | None) -> frozenset[str]:
    if found.about is not About.SUBSYSTEM or shown is None or shown.cell is None:
        return frozenset()
    return affected_namespaces(found.code, shown.cell.read(SubsystemDetail))


def _paths(shown: ShownCell | None) -> Paths | None:
    if shown is None or shown.cell is None or shown.state in _NOT_KNOWN:
        return None
    detail = shown.cell.read(MapDetail)
    counts, gone = detail.paths, (*failed_paths(detail), *detail.missing_paths)
    return Paths(counts["usable"], max(counts["expected"] or 0, counts["visible"]), gone, shown.state)
