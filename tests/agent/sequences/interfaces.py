"""The answers of one agent's interfaces, reduced to what can be compared with the truth and with each other."""

import json
from typing import Any, NamedTuple

from prometheus_client.parser import text_string_to_metric_families
from starlette.requests import Request

from agent.api.operations.matrix import get_matrix
from agent.reports.check import check_document
from agent.reports.metrics import metrics_text
from agent.reports.own_node.doctor import doctor_findings
from agent.reports.status import status_body
from tests.agent.sequences.truth import LUNS, Level

UNKNOWN = 3
"""The exit status of `pathmesh check` when a state is not known."""
_STATUSES = {"OK": Level.OK, "WARNING": Level.WARNING, "CRITICAL": Level.CRITICAL, "UNKNOWN": UNKNOWN}
_SEVERITIES = {"info": Level.OK, "ok": Level.OK, "warning": Level.WARNING, "error": Level.CRITICAL}
_CELL_STATES = {"healthy": Level.OK, "degraded": Level.WARNING, "failed": Level.CRITICAL, "missing": Level.CRITICAL}


class Problem(NamedTuple):
    """One finding about one LUN on one node. `node` or `wwid` is empty if the finding names none."""

    node: str
    wwid: str
    code: str
    level: Level


def problems(findings: list[dict[str, Any]]) -> set[Problem]:
    """Return each warning and error for every combination of the LUNs and nodes that its finding names.

    A common cause is omitted. It only summarizes other findings, and `doctor` and the alerts do not list it as a finding.
    """
    return {
        Problem(node, wwid, finding["code"], _SEVERITIES[finding["severity"]])
        for finding in findings
        for node in finding["nodes"] or [""]
        for wwid in finding["ids"] or [""]
        if finding["severity"] != "info" and finding["code"] != "common-cause"
    }


def worst(found: set[Problem], node: str | None = None, wwid: str | None = None) -> Level:
    """Return the worst level among the problems, or among those of one node and LUN."""
    return max((each.level for each in found if node in (None, each.node) and wwid in (None, each.wwid)), default=Level.OK)


def cell_level(cell: dict[str, Any]) -> int:
    return _CELL_STATES.get(cell["state"], UNKNOWN)


class Answers(NamedTuple):
    """The cells are by node and WWID. The values `own_…` are by WWID, for the node that was asked."""

    status: set[Problem]
    status_cells: dict[tuple[str, str], dict[str, Any]]
    matrix_cells: dict[tuple[str, str], dict[str, Any]]
    check: int
    own_checks: dict[str, int]
    doctor: set[Problem]
    cluster_metric: int
    own_status_metrics: dict[str, int]
    own_usable_metrics: dict[str, int]


async def ask(agent: Any) -> Answers:
    """Ask an agent for status, matrix, check, doctor and metrics."""
    status = json.loads(await status_body(agent))
    matrix = json.loads(bytes((await get_matrix(agent, Request({"type": "http", "headers": [], "query_string": b""}))).body))
    check = await check_document(agent, lun=None, on=None, storage=None, per_lun=False)
    own_check = await check_document(agent, lun=None, on=agent.identity.name, storage=None, per_lun=True)
    families = text_string_to_metric_families((await metrics_text(agent)).decode())
    metrics = {family.name: {sample.labels.get("wwid", ""): int(sample.value) for sample in family.samples} for family in families}
    return Answers(
        status=problems(status["findings"]),
        status_cells={(node, lun["wwid"]): cell for lun in status["luns"] for node, cell in lun["nodes"].items()},
        matrix_cells={(node, row["id"]): cell for row in matrix["resources"] if row["id"] in LUNS for node, cell in row["nodes"].items()},
        check=_STATUSES[check["status"]],
        own_checks={lun["id"]: _STATUSES[lun["status"]] for lun in own_check["luns"]},
        doctor=problems([finding.json() for finding in doctor_findings(agent)]),
        cluster_metric=metrics["pathmesh_cluster_status"][""],
        own_status_metrics=metrics["pathmesh_lun_status"],
        own_usable_metrics=metrics.get("pathmesh_lun_paths_usable", {}),
    )
