"""The nodes whose maps are not all known, and therefore pass no check of maps."""

import pytest

from agent.features.audit.acceptances.covers import Acceptances, Place
from agent.features.audit.checks.core.objects import MAPS
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.model.check import Check
from store.codes.audit.files import FOREIGN_DISK_CLAIMED
from store.codes.entry import Effect
from store.health.cells import MULTIPATH_LUNS, NODE_FACTS, Cell
from tests.agent.features.audit.evidence import evidence_of

SILENT_CHECK = Check(FOREIGN_DISK_CLAIMED, "", "", lambda _: [], MAPS, Effect.NONE, Effect.NONE, needs_maps=True)


def node_facts(**facts):
    return Cell(NODE_FACTS, "node", "healthy", (), {"daemon": "running", **facts}, {}, 0.0)


@pytest.mark.parametrize(
    "report",
    [[node_facts(omitted_maps=1)], [node_facts(), Cell(MULTIPATH_LUNS, "0", "healthy", (), {"luns": "unreadable"}, {}, 0.0)]],
    ids=["omitted by the node", "unreadable here"],
)
def test_a_node_with_unknown_maps_is_not_checked(report):
    outcome = run_check(SILENT_CHECK, evidence_of(n1=[node_facts()], n2=report), Acceptances({}))
    assert outcome.not_checked == {"the node does not report all of its maps": [Place(("n2",), ())]}
