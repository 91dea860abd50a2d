"""An acceptance covers the kinds of fault that the admin saw, also if an older version has stored it."""

import json
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from agent.features.audit.acceptances.covers import Acceptances, accepting_values
from agent.features.audit.acceptances.released_faults import released_faults
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.layers import CHECKS
from agent.features.audit.layers.folding import layer_facts
from agent.features.audit.layers.model import Layer, fails
from agent.features.audit.model.check import NotChecked, Warn
from agent.features.audit.report.document import status_of
from apply.cells.audit.facts import read_facts
from apply.cells.audit.layers import Kind
from scripts.golden.host.audit import LAYER_FACTS, LOST_ADDRESS, MOUNT_FACTS, PREFIX
from store.health.cells import Cell
from tests.agent.features.audit.evidence import evidence_of

[CHECK] = CHECKS
GOLDEN = Path(__file__).parents[3] / "data/golden/audit_faults-1"
OTHER_PREFIX = fails("other-prefix", "netplan would give eth1 the address 10.0.1.11/25, but it has 10.0.1.11/24 now", "")
NO_ADDRESS = fails("address-missing", "netplan would not give eth1 the address 10.0.1.11/24", "")


def outcome(*results, stored=None, verdict=None):
    facts = layer_facts([Layer(Kind.ADDRESS, "10.0.1.11", verdict)] if verdict else [])
    return run_check(CHECK._replace(run=lambda _: results), evidence_of(n1=[facts]), Acceptances(stored or {}))


def status(*results, **options):
    return status_of(outcome(*results, **options))


def accepting(*results, reason="why", stored=None, **options):
    items = [item for item in outcome(*results, stored=stored, **options).acceptable if item.acceptance is None]
    return (stored or {}) | accepting_values([(CHECK.code, item.warning, item.places) for item in items], reason, stored or {})


def as_released(stored):
    return {key: {name: text for name, text in value.items() if name != "faults"} for key, value in stored.items()}


def with_faults(faults):
    return Warn("n1", f"it has {faults}", key="eth1", faults=faults)


def test_accepting_another_kind_does_not_make_an_expiring_acceptance_permanent():
    expiring = {key: value | {"since": "100", "expires": "200"} for key, value in accepting(with_faults("a")).items()}
    [value] = accepting(with_faults("b"), stored=expiring).values()
    assert (value["faults"], value["since"], value["expires"]) == ("a b", "100", "200")


@pytest.mark.parametrize(
    ("accepted", "present", "expected"),
    [
        ("a", "a", "accepted"),
        ("a", "b", "warning"),
        ("a", "a b", "warning"),
        ("a b", "b", "accepted"),
        ("", "", "accepted"),
        ("", "a", "warning"),
        ("a", "", "warning"),
    ],
)
def test_every_kind_of_a_warning_must_have_been_accepted(accepted, present, expected):
    assert status(with_faults(present), stored=accepting(with_faults(accepted))) == expected


def test_a_new_wording_or_value_is_the_same_fault():
    assert status(with_faults("a")._replace(text="another value"), stored=accepting(with_faults("a"))) == "accepted"


def test_an_accepted_doubt_hides_no_other_doubt():
    doubt = NotChecked("n1", "x", layer="a", settle="Look", can_accept=True, faults="edited")
    stored = accepting(doubt)
    assert [status(item, stored=stored) for item in (doubt, doubt._replace(faults="ordering-cycle"))] == ["accepted", "not-checked"]


@pytest.mark.parametrize("is_released", [False, True])
def test_a_second_kind_has_the_same_id_and_keeps_the_first(is_released):
    first = accepting(verdict=OTHER_PREFIX, reason="planned")
    both = accepting(verdict=NO_ADDRESS, reason="a script", stored=as_released(first) if is_released else first)
    assert both.keys() == first.keys()
    assert [status(verdict=verdict, stored=both) for verdict in (OTHER_PREFIX, NO_ADDRESS)] == ["accepted", "accepted"]
    assert status(verdict=fails("other-mtu", "x", ""), stored=both) == "warning"
    [value] = both.values()
    assert value["reason"] == "planned; a script" and all(item.evidence in value["message"] for item in (OTHER_PREFIX, NO_ADDRESS))


@pytest.mark.parametrize("evidence", ["a wording that no table has", f"{OTHER_PREFIX.evidence}, and {'x' * 400}"], ids=["unknown", "cut"])
def test_a_released_acceptance_whose_kind_is_unknown_stays_valid(evidence):
    stored = as_released(accepting(verdict=replace(OTHER_PREFIX, evidence=evidence)))
    assert status(verdict=NO_ADDRESS, stored=stored) == "accepted"


def test_an_acceptance_without_tokens_covers_only_the_kind_of_its_message():
    stored = as_released(accepting(verdict=OTHER_PREFIX))
    assert [status(verdict=item, stored=stored) for item in (OTHER_PREFIX, NO_ADDRESS)] == ["accepted", "warning"]


@pytest.mark.parametrize("faults", ["other-prefix", ""])
def test_a_new_acceptance_never_depends_on_its_message(faults, monkeypatch):
    monkeypatch.delattr("agent.features.audit.acceptances.covers.released_faults")
    verdict = replace(OTHER_PREFIX, faults=faults)
    stored = accepting(verdict=verdict)
    assert [status(verdict=item, stored=stored) for item in (verdict, NO_ADDRESS)] == ["accepted", "warning"]


def test_a_released_acceptance_of_a_check_with_one_kind_stays_valid_whatever_its_message_resembles():
    warning = Warn("n1", f"line 3: {NO_ADDRESS.evidence}", key="a file")
    assert status(warning, stored=as_released(accepting(warning))) == "accepted"


def test_the_released_messages_keep_their_kinds():
    """Each line has the tokens and a message as a release has written it. Do not adapt the file to a new wording."""
    lines = [line.split("\t") for line in Path(__file__).with_name("released_faults.txt").read_text().splitlines()]
    assert len(lines) > 100
    assert [message for faults, message in lines if set(released_faults(message).split()) != set(faults.split())] == []


@pytest.mark.parametrize("facts", [LAYER_FACTS, MOUNT_FACTS], ids=lambda facts: facts.SUBJECT)
def test_the_golden_cells_are_read(facts):
    cell = msgspec.msgpack.decode((GOLDEN / f"{facts.SUBJECT}.cell").read_bytes(), type=Cell)
    assert msgspec.json.encode(read_facts(cell, type(facts))) == msgspec.json.encode((facts, ""))


def test_the_golden_acceptance_is_read():
    stored = json.loads((GOLDEN / "accepted.json").read_text())
    warnings = (PREFIX, LOST_ADDRESS, PREFIX._replace(faults="other-mtu"))
    assert [status(warning, stored=stored) for warning in warnings] == ["accepted", "accepted", "warning"]
