"""The screen of one problem."""

import pytest

from agent.cli.screens.status_problems import details_lines
from agent.cli.terminal.console import Console
from agent.responses.problems import ProblemDetailsJson
from tests.support.responses import complete

FAILED = {"node": "n1", "state": "failed", "name": "a", "luns": 1, "reason": "tcp-dropped", "why": "TCP is dropped", "evidence": []}
FLAPPING = {**FAILED, "state": "flapping", "name": "b", "reason": None, "why": ""}
PROBLEM = {"id": "1", "severity": "warning", "message": "", "hint": "", "since": "2026-01-01T00:00:00Z", "since_before": False}
NO_IMPACT = {"guests": [], "more_guests": 0, "guests_unknown": [], "storages": [], "symptoms": [], "nodes": ["n1"], "ids": []}


@pytest.mark.parametrize(("paths", "is_named"), [([FAILED], False), ([FAILED, FLAPPING], True)])
def test_a_reason_names_its_path_if_the_node_has_another(paths, is_named):
    problem = complete(ProblemDetailsJson, {**PROBLEM, **NO_IMPACT, "paths": paths})
    assert ("    Path: a" in details_lines(Console(), problem)) == is_named
