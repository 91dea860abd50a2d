"""The check of the sessions' interfaces reports the layers of a node, or else the facts of an older agent."""

import pytest

from agent.features.audit.checks.boot_network import CHECKS
from agent.features.audit.checks.core.results import own_results
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.audit.boot import Service, Start
from apply.cells.audit.boot_network import BootNetworkFacts, SourceAddress
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind, LayerFacts, LayerGroup, Verdict
from tests.agent.features.audit.evidence import evidence_of

FILE = "/etc/network/interfaces"


def results(*facts):
    return own_results(CHECKS[0], evidence_of(n1=list(facts)))


@pytest.mark.parametrize(
    ("source", "start", "kinds", "keys"),
    [
        (SourceAddress("10.0.1.11", 2, "eth1", FILE, starts=True), Start.ENABLED, [Examined], []),
        (SourceAddress("10.0.1.11", 2, "eth1", FILE), Start.ENABLED, [Examined, Warn], ["eth1"]),
        (SourceAddress("10.0.1.11", 2, "eth1", FILE, starts=True), Start.DISABLED, [Examined, Warn], ["networking.service"]),
        (SourceAddress("10.0.1.11", 2, unknown="no file"), Start.UNKNOWN, [NotChecked], []),
    ],
)
def test_the_facts_of_an_older_agent(source, start, kinds, keys):
    found = results(BootNetworkFacts([source], Service("networking.service", start)))
    assert list(map(type, found)) == kinds
    assert [result.key for result in found if isinstance(result, Warn)] == keys


def test_a_layer_has_the_key_under_which_its_warning_was_accepted_before():
    verdicts = [Verdict(DOES_NOT_RETURN, "nothing brings it up", code="interface-not-started"), Verdict(RETURNS)]
    layers = [LayerGroup(Kind.INTERFACE, ["eth1"]), LayerGroup(Kind.SESSION, ["a", "b"], 2, verdict=1, below=[0])]
    count, warning = results(LayerFacts(layers, verdicts))
    assert (count, type(warning), warning.key) == (Examined("n1", 2), Warn, "eth1")


def test_a_node_without_facts_is_not_checked():
    assert list(map(type, results())) == [NotChecked]
    assert results(facts_cell(LayerFacts.SUBJECT, None, "the reader hangs")) == [NotChecked("n1", "the reader hangs")]
