"""The answers of one agent's interfaces, and the forms in which they can be compared with the truth and with each other."""

import json
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from types import SimpleNamespace
from typing import Any, NamedTuple

from prometheus_client.parser import text_string_to_metric_families
from starlette.requests import Request

from agent.api.operations.config_entries import get_wwids
from agent.api.operations.guests import get_guest, get_guests
from agent.api.operations.luns import get_lun
from agent.api.operations.matrix import get_matrix
from agent.api.operations.monitoring import get_headlines, get_problem
from agent.cli.client import WWIDS_ROUTE
from agent.cli.commands import lun as lun_commands
from agent.cli.screens.filters import StatusFilter
from agent.cluster.diagnosis.cluster import Evidence, all_findings
from agent.cluster.diagnosis.reached_luns import is_reached_by_others
from agent.features.audit.report.cluster import audit_report_json
from agent.features.incidents.faults import SeenFault
from agent.features.incidents.model import Incident
from agent.features.incidents.observation import Observation
from agent.features.trials.evidence import health_snapshot
from agent.reports.check import check_document, services_document
from agent.reports.metrics import metrics_text
from agent.reports.own_node.doctor import doctor_json
from agent.reports.san.ok_to_stop import StopRequest, ok_to_stop_json
from agent.reports.status import status_body
from store.codes.finding import Finding
from store.health.cells import MULTIPATH_MAP
from tests.agent.sequences.cluster import array_port
from tests.agent.sequences.truth import LUNS, Level
from tests.support.reassurance import Shown

Json = dict[str, Any]
STOPPED_PATH = 3
UNKNOWN = 3
"""The exit status of `pathmesh check` when a state is not known."""
STATUSES = {"OK": Level.OK, "WARNING": Level.WARNING, "CRITICAL": Level.CRITICAL, "UNKNOWN": UNKNOWN}
SEVERITIES = {"info": Level.OK, "ok": Level.OK, "warning": Level.WARNING, "error": Level.CRITICAL}
_CELL_STATES = {"healthy": Level.OK, "degraded": Level.WARNING, "failed": Level.CRITICAL, "missing": Level.CRITICAL}


class Entry(NamedTuple):
    """One finding about one LUN on one node. `node` or `wwid` is empty if the finding names none."""

    node: str
    wwid: str
    code: str
    level: Level


def entries(findings: Iterable[Json]) -> set[Entry]:
    """Return each warning and error for every combination of the LUNs and nodes that its finding names.

    A common cause is omitted. It only summarizes other findings, and `doctor` and the alerts do not list it as a finding.
    """
    return {
        Entry(node, wwid, finding["code"], SEVERITIES[finding["severity"]])
        for finding in findings
        for node in finding["nodes"] or [""]
        for wwid in finding["ids"] or [""]
        if finding["severity"] != "info" and finding["code"] != "common-cause"
    }


def worst(found: set[Entry], node: str | None = None, wwid: str | None = None) -> Level:
    """Return the worst level among the entries, or among those of one node and LUN."""
    return max((each.level for each in found if node in (None, each.node) and wwid in (None, each.wwid)), default=Level.OK)


def cell_level(cell: Json) -> int:
    return _CELL_STATES.get(cell["state"], UNKNOWN)


class TheList:
    """The ungrouped findings that every interface must show."""

    def __init__(self, evidence: Evidence, in_maintenance: Iterable[str] = ()) -> None:
        self.in_maintenance = set(in_maintenance)
        self.aliases = evidence.aliases
        rows = evidence.rows[MULTIPATH_MAP].values()
        cells = [cell for row in rows for cell in row.nodes.values()]
        self.has_returned_paths = any(
            "recovering" in cell.reasons or (cell.cell and "paths_arriving" in cell.cell.detail) for cell in cells
        )
        self._cells = {node: [row.nodes[node] for row in rows if node in row.nodes] for node in evidence.reporters}
        self._rows = evidence.rows[MULTIPATH_MAP]
        self.findings: dict[Entry, list[Finding]] = defaultdict(list)
        for finding in (*evidence.own, *evidence.recent, *all_findings(evidence)):
            for entry in entries([finding._asdict()]):
                self.findings[entry].append(finding)
        self.entries = set(self.findings)

    def on(self, node: str) -> set[Entry]:
        return {entry for entry in self.entries if entry.node == node}

    def others_reach(self, wwids: Iterable[str], nodes: Collection[str]) -> bool:
        """Return whether a node other than these reports a working path to one of the LUNs."""
        return any(is_reached_by_others(self._rows.get(wwid), nodes) for wwid in wwids)

    def can_accept_losses(self, nodes: Iterable[str]) -> bool:
        """Return True if these nodes have only lost paths, and another node shows that the array's ports work. Otherwise it depends."""
        if not any(cells and all(cell.state == "healthy" for cell in cells) for cells in self._cells.values()):
            return False
        for node in nodes:
            if any(entry.level is Level.CRITICAL or entry.code in ("flapping", "path-slow") for entry in self.on(node)):
                return False
            counts = [cell.cell.detail["paths"] for cell in self._cells.get(node, ()) if cell.cell]
            if any(paths["usable"] < paths["visible"] for paths in counts):
                return False
        return True


class Answers(NamedTuple):
    """The answers of the agent `name`. The cells are by node and WWID. The values `own_…` are by WWID, for that agent's node."""

    name: str
    status: set[Entry]
    status_json: Json
    status_cells: dict[tuple[str, str], Json]
    matrix_cells: dict[tuple[str, str], Json]
    check: int
    check_json: Json
    own_check_json: Json
    own_checks: dict[str, int]
    doctor: set[Entry]
    doctor_json: list[Json]
    doctor_report: Json
    metrics: list[str]
    problem_metrics: str
    cluster_metric: int
    own_status_metrics: dict[str, int]
    own_usable_metrics: dict[str, int]
    finding_metrics: set[tuple[str, Level]]

    listed: TheList
    listed_with_own: TheList
    """The list with this node's findings, even if it is in maintenance."""
    problems: list[Json]
    """The details of each problem of the status."""
    lun_show: dict[str, Json]
    lun_ls: dict[str, str]
    guests: list[Json]
    """The details of the guests on this node."""
    ok_to_stop: str
    """The answer for the array port of `STOPPED_PATH`."""
    headlines: Json
    audit: Json
    alerts: list[Finding]
    """The findings that the next alert would have, and `recovering` the places for which it would repeat the former ones."""
    recovering: set[tuple[str, str]]
    faults: list[SeenFault]
    incidents: list[Incident]
    trial: list[Finding]


async def _get(operation: Callable[..., Any], agent: Any, query: str = "", **parameters: str) -> Json:
    request = Request({"type": "http", "headers": [], "query_string": query.encode(), "path_params": parameters})
    return json.loads(bytes((await operation(agent, request)).body))


async def _lun_ls(agent: Any, status: Json) -> dict[str, str]:
    """Return the column STATE by WWID."""
    bodies = {WWIDS_ROUTE: await _get(get_wwids, agent), "/v1/status": status}
    body = lun_commands._fetch_selected(SimpleNamespace(get=bodies.get, output="table"), StatusFilter(None, None), show_all=True)
    return {lun["wwid"]: lun_commands._list_state(lun).text for lun in body["wwids"]}


async def audit(agent: Any) -> Json:
    return await audit_report_json(agent.problems, agent.host, agent.identity.cluster_name, refresh=False)


async def shown_by(agent: Any, answers: Answers) -> Shown:
    """Return the answers that the judge of reassurances reads."""
    return Shown(
        node=answers.name,
        status=answers.status_json,
        headlines=answers.headlines,
        matrix=await _get(get_matrix, agent),
        check=answers.check_json,
        own_check=answers.own_check_json,
        services=await services_document(agent, on=None),
        metrics=answers.metrics,
        guests=answers.guests,
    )


async def ask(agent: Any, now: float) -> Answers:
    """Ask all interfaces of an agent. Its incidents learn the current state only here."""
    name = agent.identity.name
    status, matrix = json.loads(await status_body(agent)), await _get(get_matrix, agent)
    check = await check_document(agent, lun=None, on=None, storage=None, per_lun=True)
    own_check = await check_document(agent, lun=None, on=name, storage=None, per_lun=True)
    wanted = ("pathmesh_cluster_status", "pathmesh_lun_status", "pathmesh_lun_paths_usable", "pathmesh_node_findings{")
    scraped = (await metrics_text(agent)).decode().splitlines()
    lines = [line for line in scraped if line.startswith(wanted)]  # parsing is slow
    samples = defaultdict(list)
    for family in text_string_to_metric_families("\n".join(lines)):
        samples[family.name.removeprefix("pathmesh_")] += family.samples
    metrics = {metric: {each.labels.get("wwid", ""): int(each.value) for each in listed} for metric, listed in samples.items()}
    doctor_report = json.loads(json.dumps(doctor_json(agent)))
    doctor = doctor_report["findings"]
    own_guests = [guest for guest in (await _get(get_guests, agent))["guests"] if guest["node"] == name]
    scan, observation = await agent.alerts._collector.collect(), Observation(agent.problems)
    agent.incident_tracker.update(observation, now, after_gap=False)
    with_own = agent.problems.snapshot(including=name)
    return Answers(
        name=name,
        status=entries(status["findings"]),
        status_json=status,
        status_cells={(node, lun["wwid"]): cell for lun in status["luns"] for node, cell in lun["nodes"].items()},
        matrix_cells={(node, row["id"]): cell for row in matrix["resources"] if row["id"] in LUNS for node, cell in row["nodes"].items()},
        check=STATUSES[check["status"]],
        check_json=check,
        own_check_json=own_check,
        own_checks={lun["id"]: STATUSES[lun["status"]] for lun in own_check["luns"]},
        doctor=entries(doctor),
        doctor_json=doctor,
        doctor_report=doctor_report,
        metrics=scraped,
        problem_metrics="\n".join(line for line in scraped if line.startswith("pathmesh_problem")),
        cluster_metric=metrics["cluster_status"][""],
        own_status_metrics=metrics.get("lun_status", {}),
        own_usable_metrics=metrics.get("lun_paths_usable", {}),
        finding_metrics={(each.labels["code"], SEVERITIES[each.labels["severity"]]) for each in samples["node_findings"]},
        listed=TheList(agent.problems.snapshot()),
        listed_with_own=TheList(with_own, agent.view.maintenance()),
        problems=[await _get(get_problem, agent, id=problem["id"]) for problem in status["problems"]],
        lun_show={lun["wwid"]: await _get(get_lun, agent, wwid=lun["wwid"]) for lun in status["luns"]},
        lun_ls=await _lun_ls(agent, status),
        guests=[await _get(get_guest, agent, guest=str(guest["id"] or guest["name"]), query=f"node={name}") for guest in own_guests],
        ok_to_stop=(await ok_to_stop_json(agent, StopRequest([array_port(STOPPED_PATH)], settle=0)))["answer"],
        headlines=await _get(get_headlines, agent),
        audit=await audit(agent),
        alerts=[item for problem in scan.problems for item in _with_alert_hints(agent, problem)],
        recovering={(problem.node, problem.finding.wwid) for problem in scan.problems if problem.recovering}
        | {(node, lun["wwid"]) for lun in status["luns"] for node, cell in lun["nodes"].items() if "recovering" in cell["reasons"]},
        faults=observation.faults,
        incidents=[incident for incident in agent.incident_tracker.incidents() if incident.is_open],
        trial=list(health_snapshot(agent.problems).problems.values()),
    )


def _with_alert_hints(agent: Any, problem: Any) -> Iterable[Finding]:
    return agent.view.outages().with_hints(problem.finding._replace(cause=next(iter(problem.causes.values()), "")))
