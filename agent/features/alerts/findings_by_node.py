"""The cluster's diagnosed problems, split by the node that they affect, for alerting.

The split ensures that one node's problems do not change when another node becomes unreachable.
"""

import asyncio
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS, Evidence, row_findings, rowless_findings
from agent.cluster.diagnosis.nagios import diagnose_current
from agent.cluster.diagnosis.outages import Outages
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS, io_fails
from agent.cluster.diagnosis.rows.node_splits import for_nodes
from agent.cluster.diagnosis.rows.nvme import affected_namespaces
from agent.cluster.problems.collector import Problems
from agent.cluster.view.matrix.cell_json import failed_paths
from agent.features.alerts.lun_users import interrupted_users
from agent.features.alerts.problem_tracker import AlertFinding, PathSummary
from apply.cells.agent_findings import AGENT_CELL, AgentFindings
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.situations import split_cell
from apply.health.classify import PathClass
from gossip.engine import Engine
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.hints import placeholders
from store.codes.host import ALERT_FAILED
from store.codes.maps import RECOVERING
from store.codes.table import CONDITIONS
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import CellState, EffectiveCell, Freshness, RollUp, Row

_HEALTHY_STATES = (RollUp.HEALTHY, RollUp.UNUSED)
_UNKNOWN_STATES = (CellState.UNKNOWN, CellState.PENDING)


class ProblemScan(NamedTuple):
    """The input of `ProblemTracker.update`."""

    problems: list[AlertFinding]
    epochs: dict[str, int | None]
    healthy: bool
    undecided: Collection[str] = ()
    maintenance_epochs: Mapping[str, int] = {}


class ProblemCollector:
    """A collector of per-node problems from the cluster view. The problems of a row are cached until the row object is replaced."""

    def __init__(self, problems: Problems, engine: Engine) -> None:
        self._problems = problems
        self._view = problems.view
        self._engine = engine
        self._row_cache: dict[tuple[str, str], tuple[Row, list[AlertFinding]]] = {}
        self._cache_inputs: object = None
        """The other inputs of `row_findings`, for which the cached rows are valid."""
        self._outdated: set[tuple[str, str]] = set()

    async def collect(self) -> ProblemScan:
        """Return the problems as of the moment this method returns.

        A first pass fills the cache in batches and yields to the event loop between them, so the final, uninterrupted pass is short.
        """
        await self._view.prepare_diagnosis()
        evidence = self._problems.of_resources()
        for count, row in enumerate(self._rows_with_findings(evidence), 1):
            self._row_problems(evidence, row)
            if count % self._view.matrix.rows_per_batch == 0:
                await asyncio.sleep(0)
        evidence = replace(await self._problems.current(), grouped=None)  # only an alert that is sent needs the IDs in the hints
        diagnosis = self._problems.diagnose_and_record(evidence)
        epochs = self._boot_epochs()
        if in_setup := self._problems.storages_in_setup(evidence.rows):
            storages = {name: row for name, row in evidence.rows[STORAGE].items() if name not in in_setup}
            evidence = replace(evidence, rows={**evidence.rows, STORAGE: storages})
        self._row_cache = {(row.kind, row.id): (row, self._row_problems(evidence, row)) for row in self._rows_with_findings(evidence)}
        general = [item for item in diagnosis.findings if not (item.ids and item.nodes) and item not in diagnosis.local_findings]
        problems = [AlertFinding(_strip_node_prefix(problem)) for problem in _split_by_node(general)]
        general_keys = {problem.key for problem in problems}
        problems += [problem for _, row_problems in self._row_cache.values() for problem in row_problems if problem.key not in general_keys]
        problems += [problem for problem in self._agent_problems(epochs) if problem.key not in general_keys]
        # One problem for each LUN, so that an error that affects fewer LUNs than before does not count as new.
        rowless = [item._replace(ids=(name,)) for item in _split_by_node(rowless_findings(evidence)) for name in item.ids]
        problems += [AlertFinding(item, users=interrupted_users(self._view, item)) for item in rowless]
        state = diagnose_current(evidence).state if evidence.outages.maintenance or in_setup else diagnosis.state
        return ProblemScan(
            [*_with_outages(problems, evidence.outages)],
            epochs,
            state in _HEALTHY_STATES,
            evidence.undecided_nodes,
            self._maintenance_epochs(),
        )

    def _rows_with_findings(self, evidence: Evidence) -> list[Row]:
        """Return the rows, and mark their cached problems as outdated if another input has changed."""
        if (evidence.direct, evidence.distributions) != self._cache_inputs:
            self._cache_inputs, self._outdated = (evidence.direct, evidence.distributions), set(self._row_cache)
        return [row for kind in RESOURCE_KINDS for row in evidence.rows[kind].values() if row.findings]

    def _row_problems(self, evidence: Evidence, row: Row) -> list[AlertFinding]:
        cached = self._row_cache.get((row.kind, row.id))
        if cached is None or cached[0] is not row or (row.kind, row.id) in self._outdated:
            self._outdated.discard((row.kind, row.id))
            cells = row.nodes if row.kind in KINDS_WITH_PATHS else {}
            # A recovering cell mixes its former reasons with the current paths and flags, which would look like a new problem.
            recovering = {name for name, cell in cells.items() if RECOVERING in cell.reasons}
            problems = [problem._replace(recovering=True) for problem in (cached[1] if cached else ()) if problem.node in recovering]
            carried_over = {problem.node for problem in problems}
            problems += [
                AlertFinding(
                    node_finding,
                    _path_summary(cells.get(node)),
                    recovering=node in recovering,
                    namespaces=_namespaces(node_finding, cells.get(node)),
                    users=interrupted_users(self._view, node_finding),
                )
                for node_finding in _split_by_node(row_findings(evidence, row))
                if (node := "".join(node_finding.nodes)) not in carried_over
            ]
            cached = self._row_cache[row.kind, row.id] = (row, problems)
        return cached[1]

    def _boot_epochs(self) -> dict[str, int | None]:
        """Return the boot epoch of each node that has not left and is not in maintenance, or None if the state of its LUNs is unknown."""
        view, streams = self._view, self._engine.health.streams
        unhealthy_rows = (row for row in view.matrix.rows(MULTIPATH_MAP).values() if row.state not in _HEALTHY_STATES)
        unknown_nodes = {name for row in unhealthy_rows for name, cell in row.nodes.items() if cell.state in _UNKNOWN_STATES}
        in_maintenance = view.maintenance()
        return {
            name: streams[name].head.epoch if freshness is Freshness.FRESH and name not in unknown_nodes else None
            for name, freshness in view.freshness_by_node().items()
            if freshness is not Freshness.LEFT and name not in in_maintenance
        }

    def _maintenance_epochs(self) -> dict[str, int]:
        """Return the boot epoch of each node in maintenance that reports the state of all its LUNs."""
        view = self._view
        epochs = {}
        for name in view.maintenance().keys() & view.fresh_nodes():
            states = {situation.fields.state for situation in view.maps(name).groups}
            states.update(cell.state for cell in view.cells_of(name, NVME_SUBSYSTEM).values())
            if states.isdisjoint(_UNKNOWN_STATES):
                epochs[name] = self._engine.health.streams[name].head.epoch
        return epochs

    def _agent_problems(self, names: Iterable[str]) -> Iterator[AlertFinding]:
        view = self._view
        for name in set(view.fresh_nodes()).intersection(names):
            if (cell := view.cell(name, *AGENT_CELL)) is not None:
                codes = CONDITIONS.keys() & cell.read(AgentFindings).codes
                findings = _split_by_node(_agent_finding(code, name) for code in codes)
                yield from (AlertFinding(agent_finding, from_agent=True) for agent_finding in findings)


def _with_outages(problems: Iterable[AlertFinding], outages: Outages) -> Iterator[AlertFinding]:
    """Yield the problems with their causes. Skip those that the maintenance of a part explains."""
    for problem in problems:
        explanation = outages.explanation(problem.finding, problem.node)
        if explanation is None:
            yield problem
        elif not explanation.planned:
            yield problem._replace(causes=explanation.causes)


def _split_by_node(findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield one finding per affected node. Skip informational findings, and failed deliveries, which must not trigger another alert."""
    for shared in findings:
        if shared.severity is not Severity.INFO and shared.code != ALERT_FAILED:
            yield from [for_nodes(shared, [name]) for name in shared.nodes] or [shared]


def _agent_finding(code: Code, node: str) -> Finding:
    """Agents share only the codes of their own problems. A hint whose arguments are unknown is replaced by the general one."""
    agent_finding = finding(code, nodes=[node])
    return agent_finding._replace(advice="") if placeholders(agent_finding.hint) else agent_finding


def _strip_node_prefix(original: Finding) -> Finding:
    """Strip the node list that the diagnosis prepends to a message. An alert lists the affected nodes itself."""
    return original._replace(message=original.ungrouped_message or original.message) if original.nodes else original


def _namespaces(node_finding: Finding, effective: EffectiveCell | None) -> frozenset[str]:
    if node_finding.about is not Subject.SUBSYSTEM or effective is None or effective.cell is None:
        return frozenset()
    return affected_namespaces(node_finding.code, effective.cell.read(SubsystemDetail))


def _path_summary(effective: EffectiveCell | None) -> PathSummary | None:
    if effective is None or effective.cell is None or effective.state in _UNKNOWN_STATES:
        return None
    cell = split_cell(effective.cell)
    detail = cell.situation.detail
    counts, lost = detail.paths, tuple(map(cell.real_path, detail.missing_paths))
    expected = max(counts["expected"] or 0, counts["visible"])
    # A path that has been blocked for long is already gone, so that its failure is no further loss.
    # A controller is suspect for no other reason.
    is_map = effective.cell.kind == MULTIPATH_MAP
    long_blocked = [path for path in detail.path_ids(PathClass.SUSPECT) if not is_map or path in detail.blocked_paths]
    gone = (*map(cell.real_path, sorted([*failed_paths(detail), *long_blocked])), *lost)
    return PathSummary(counts["usable"], expected, gone, effective.state, lost, io_fails(effective))
