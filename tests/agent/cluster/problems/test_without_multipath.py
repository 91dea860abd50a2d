"""The notes of a host without multipath-tools count only once the host is known to need them."""

import pytest

from store.health.cells import MULTIPATH_APPLY, NODE_FACTS, Cell
from tests.agent.problems_of import current_diagnosis

NEEDED = {"state": "failed", "errors": [{"code": "not-installed", "message": "multipath-tools is not installed"}]}


@pytest.mark.parametrize(
    ("daemon", "apply", "is_reported"),
    [
        ("not-installed", None, False),
        ("not-installed", {"state": "pending"}, False),
        ("not-installed", {"state": "monitor"}, False),
        ("not-installed", {"state": "not-applicable"}, False),
        ("not-installed", NEEDED, True),
        ("down", None, True),
    ],
)
def test_a_missing_module_is_no_error_while_the_agent_starts(lone, daemon, apply, is_reported):
    cells = [Cell(NODE_FACTS, "node", "healthy", (), {"daemon": daemon, "notes": ["module-missing"]})]
    if apply is not None:
        cells.append(Cell(MULTIPATH_APPLY, "config", "healthy", (), apply))
    lone.observe(*cells)
    assert ("module-missing" in {item.code for item in current_diagnosis(lone.node).findings}) == is_reported
