"""The cluster diagnosis split into per-node problems, for alerting.

The split ensures that one node's problems do not change when another node becomes unreachable.
"""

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
    """The input of `ProblemTracker.update`."""

    troubles: list[Trouble]
    lives: dict[str, int | None]
    healthy: bool


class Survey:
    """A collector of per-node problems from the cluster view. The problems of a row are cached until the row object is replaced."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._read: dict[tuple[str, str], tuple[Row, list[Trouble]]] = {}

    async def take(self) -> Seen:
        """Return the problems as of the moment this method returns.

        A first pass fills the cache in batches and yields to the event loop between them, so the final, uninterrupted pass is short.
        """
        view = self._node.picture
        await view.ready()
        await view.refreshed()
        for count, row in enumerate(self._rows(), 1):
            self._of_row(row)
            if count % view.rows_at_once == 0:
                await asyncio.sleep(0)
        await view.refreshed()
        self._read = {(row.kind, row.id): (row, self._of_row(row)) for row in self._rows()}
        diagnosis, epochs = judgement(self._node), self._lives()
        general = [item for item in diagnosis.findings if not (item.ids and item.nodes) and item not in diagnosis.of_agent]
        problems = [Trouble(_without_place(problem)) for problem in _by_node(general)]
        general_keys = {problem.key for problem in problems}
        problems += [problem for _, row_problems in self._read.values() for problem in row_problems if problem.key not in general_keys]
        problems += [problem for problem in self._of_agents(epochs) if problem.key not in general_keys]
        return Seen(problems, epochs, diagnosis.state in _WELL)

    def _rows(self) -> list[Row]:
        return [row for kind in RESOURCES for row in self._node.picture.rows(kind).values() if row.findings]

    def _of_row(self, row: Row) -> list[Trouble]:
        cached = self._read.get((row.kind, row.id))
        if cached is None or cached[0] is not row:
            cells = row.nodes if row.kind in WITH_PATHS else {}
            # A recovering cell mixes its former reasons with the current paths and flags, which would look like a new problem.
            recovering = {name for name, cell in cells.items() if RECOVERING in cell.reasons}
            problems = [problem._replace(recovering=True) for problem in (cached[1] if cached else ()) if problem.node in recovering]
            carried_over = {problem.node for problem in problems}
            problems += [
                Trouble(
                    node_finding,
                    _paths(cells.get(node)),
                    recovering=node in recovering,
                    namespaces=_namespaces(node_finding, cells.get(node)),
                )
                for node_finding in _by_node(row.findings)
                if (node := "".join(node_finding.nodes)) not in carried_over
            ]
            cached = self._read[row.kind, row.id] = (row, problems)
        return cached[1]

    def _lives(self) -> dict[str, int | None]:
        """Return the boot epoch of each node that has not left and is not in maintenance, or None if the state of its LUNs is unknown."""
        view, streams = self._node.picture, self._node.runner.engine.exchange.streams
        unhealthy_rows = (row for row in view.rows(MULTIPATH_MAP).values() if row.state not in _WELL)
        unknown_nodes = {name for row in unhealthy_rows for name, cell in row.nodes.items() if cell.state in _NOT_KNOWN}
        in_maintenance = view.maintenance()
        return {
            name: streams[name].head.epoch if freshness is Reporter.FRESH and name not in unknown_nodes else None
            for name, freshness in view.reporters().items()
            if freshness is not Reporter.LEFT and name not in in_maintenance
        }

    def _of_agents(self, names: Iterable[str]) -> Iterator[Trouble]:
        view = self._node.picture
        for name in set(view.heard()).intersection(names):
            if (cell := view.cell(name, *AGENT)) is not None:
                codes = TABLE.keys() & cell.read(OwnFindings).codes
                yield from (Trouble(agent_finding, of_agent=True) for agent_finding in _by_node(_of_agent(code, name) for code in codes))


def _by_node(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield one finding per affected node. Skip informational findings, and failed deliveries, which must not trigger another alert."""
    for shared in findings:
        if shared.severity is not Severity.INFO and shared.code != ALERT_FAILED:
            yield from [_on_node(shared, name) for name in shared.nodes] or [shared]


def _on_node(shared: Finding, node: str) -> Finding:
    return shared._replace(nodes=(node,), arguments=tuple(argument for argument in shared.arguments if argument[0] == node))


def _of_agent(code: Code, node: str) -> Finding:
    """Agents share only the codes of their own problems. A hint whose arguments are unknown is replaced by the general one."""
    agent_finding = finding(code, nodes=[node])
    return agent_finding._replace(hint="") if placeholders(agent_finding.hint) else agent_finding


def _without_place(original: Finding) -> Finding:
    """Strip the node list that the diagnosis prepends to a message. An alert lists the affected nodes itself."""
    return original._replace(message=original.message.split(": ", 1)[-1]) if original.nodes else original


def _namespaces(node_finding: Finding, shown: ShownCell | None) -> frozenset[str]:
    if node_finding.about is not About.SUBSYSTEM or shown is None or shown.cell is None:
        return frozenset()
    return affected_namespaces(node_finding.code, shown.cell.read(SubsystemDetail))


def _paths(shown: ShownCell | None) -> Paths | None:
    if shown is None or shown.cell is None or shown.state in _NOT_KNOWN:
        return None
    detail = shown.cell.read(MapDetail)
    counts, gone = detail.paths, (*failed_paths(detail), *detail.missing_paths)
    return Paths(counts["usable"], max(counts["expected"] or 0, counts["visible"]), gone, shown.state)
