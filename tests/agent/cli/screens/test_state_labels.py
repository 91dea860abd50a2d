"""No row and no headline says just "healthy" beside a problem of the same thing."""

import pytest

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.status import _header_lines
from agent.cli.terminal.console import Console
from agent.cluster.diagnosis.grouping import group_findings
from store.codes.finding import Source, finding
from tests.agent.cli.screens.statuses import sample_status

FINDINGS = [
    {"code": "mounted-beside-writer", "severity": "warning", "ids": ["a", "b"], "nodes": ["n1"]},
    {"code": "mounted-twice", "severity": "error", "ids": ["a"], "nodes": ["n1"]},
    {"code": "recovering", "severity": "info", "ids": ["c"], "nodes": ["n1"]},
]


@pytest.mark.parametrize(
    ("row", "label"),
    [
        ({"wwid": "a", "state": "degraded", "nodes": {"n1": {"state": "healthy"}}}, "paths up, but mounted-twice"),
        ({"wwid": "a", "state": "degraded", "nodes": {"n1": {"state": "degraded"}}}, "degraded"),
        ({"wwid": "b", "state": "healthy"}, "paths up, but mounted-beside-writer"),
        ({"wwid": "c", "state": "healthy"}, "healthy"),
        ({"nqn": "s", "state": "healthy", "namespaces": [{"wwid": "b"}, {"wwid": "a"}]}, "paths up, but mounted-twice"),
    ],
)
def test_a_row_with_healthy_paths_names_its_worst_problem(row, label):
    assert StateLabels(FINDINGS).of(row).text == label
    assert StateLabels(FINDINGS, "n2").of(row).text == row["state"]


@pytest.mark.parametrize(
    ("severities", "verdict"),
    [(["info"], "healthy"), (["warning"], "healthy, but with 1 warning"), (["error"], "1 error"), (["error", "warning"], "1 error")],
)
def test_the_headline_is_not_just_healthy_beside_a_problem(severities, verdict):
    status = sample_status(cluster="san", cluster_state="healthy", problems=[{"severity": severity} for severity in severities])
    assert next(_header_lines(Console(), status, NO_FILTER)) == f"cluster san  {verdict}"


def test_a_problem_that_the_audit_has_found_on_a_namespace_reaches_its_row():
    errors = finding("file-system-errors", nodes=["n1"])._replace(sources=(Source("n1", "/srv", "eui.1"),))
    labels = StateLabels([item.json() for item in group_findings([errors], str)])
    assert labels.problem_of({"wwid": "eui.1", "state": "healthy"})[0] == "paths up, but file-system-errors"
    assert labels.problem_of({"wwid": "eui.2", "state": "healthy"}) is None
