"""The check of the sessions' interfaces reports the layers of a node."""

from pathlib import Path

import msgspec

from agent.features.audit.checks.boot_network import CHECKS
from agent.features.audit.checks.core.results import own_results
from agent.features.audit.model.check import Examined, NotChecked, Warn
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS, Kind, LayerFacts, LayerGroup, Verdict
from store.health.cells import Cell
from tests.agent.features.audit.evidence import evidence_of


def results(*facts):
    return own_results(CHECKS[0], evidence_of(n1=list(facts)))


def test_a_layer_has_the_key_under_which_its_warning_was_accepted_before():
    verdicts = [Verdict(DOES_NOT_RETURN, "nothing brings it up", code="interface-not-started"), Verdict(RETURNS)]
    layers = [LayerGroup(Kind.INTERFACE, ["eth1"]), LayerGroup(Kind.SESSION, ["a", "b"], 2, verdict=1, below=[0])]
    count, warning = results(LayerFacts(layers, verdicts))
    assert (count, type(warning), warning.key) == (Examined("n1", 2), Warn, "eth1")


def test_a_node_without_facts_is_not_checked():
    assert list(map(type, results())) == [NotChecked]
    assert results(facts_cell(LayerFacts.SUBJECT, None, "the reader hangs")) == [NotChecked("n1", "the reader hangs")]


def test_the_stored_facts_from_before_layers_open_and_give_no_pass():
    file = Path(__file__).parents[3] / "data/golden/audit_boot-1/boot-network.cell"
    assert list(map(type, results(msgspec.msgpack.decode(file.read_bytes(), type=Cell)))) == [NotChecked]
