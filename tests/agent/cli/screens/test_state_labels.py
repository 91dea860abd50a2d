"""No row and no headline says just "healthy" beside a problem of the same thing."""

import pytest

from agent.cli.screens.filters import NO_FILTER
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.status import _header_lines
from agent.cli.terminal.console import Console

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


@pytest.mark.parametrize(("severity", "verdict"), [("info", "healthy"), ("warning", "healthy, but with 1 warning")])
def test_the_headline_counts_the_warnings(severity, verdict):
    status = {"cluster": "san", "cluster_state": "healthy", "problems": [{"severity": severity, "guests": []}]}
    assert next(_header_lines(Console(), status, NO_FILTER)) == f"cluster san  {verdict}"
