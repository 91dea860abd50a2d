"""Findings: the common type for all reported problems."""

from store.codes.cluster import DIVERGED
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject, decode_note, encode_note, finding, finding_at
from store.codes.table import CODE_TABLE


def test_both_forms_of_a_finding_have_the_same_content() -> None:
    found = Finding("frozen", "two keys differ", "write them anew", Severity.ERROR, nodes=("n1",))
    reported = {"code": "frozen", "severity": "error", "message": "two keys differ", "hint": "write them anew"}
    reported["steps"] = [{"role": "first", "text": "write them anew", "commands": [], "nodes": []}]
    assert found.json() == {**reported, "about": "node", "ids": [], "nodes": ["n1"]}
    assert found.problem_json() == {**reported, "key": "", "option": ""}, "it is about no section of the configuration"


def test_a_finding_defaults_to_the_table_entry_unless_overridden() -> None:
    entry = CODE_TABLE[DIVERGED]
    assert finding(DIVERGED) == Finding(DIVERGED, entry.description, entry.advice, entry.severity, Subject.NODE, (), (), ())
    specific = finding(DIVERGED, "n1 and n2", "look", Severity.INFO, ids="a", nodes="b")
    assert specific == Finding(DIVERGED, "n1 and n2", "look", Severity.INFO, Subject.NODE, ("a",), ("b",), ())


def test_a_validation_result_has_a_position_only_in_a_text() -> None:
    plain = {"code": "bad-value", "key": "defaults", "option": "prio", "message": "m", "hint": "", "steps": [], "severity": "error"}
    assert finding_at("bad-value", "defaults", "m", "prio").problem_json() == plain
    position = {"line": 2, "column": 5, "message": "line 2, column 5: m", "unlocated_message": "m"}
    assert finding_at("bad-value", "defaults", "m", "prio").at(2, 5).problem_json() == plain | position


def test_a_note_is_decoded_with_the_defaults_from_the_table() -> None:
    assert encode_note(DIVERGED, "n1: differs") == "diverged: n1: differs"
    assert decode_note("diverged: n1: differs") == finding(DIVERGED, "n1: differs")
    assert decode_note("diverged") == finding(DIVERGED)
    assert decode_note("from-a-newer-version: text") == Finding("from-a-newer-version", "text")


def test_a_message_is_rendered_from_its_parameters() -> None:
    found = finding(DIVERGED, "{peer} has {count} more", peer="{n2}", count=2)
    assert found.message == "{n2} has 2 more"
    assert (found.parameter("count"), found.parameter("absent")) == (2, None)
    assert found.json()["parameters"] == found.problem_json()["parameters"] == {"peer": "{n2}", "count": 2}


def test_a_message_without_parameters_is_no_template() -> None:
    assert finding(DIVERGED, "multipaths { is not closed").message == "multipaths { is not closed"
