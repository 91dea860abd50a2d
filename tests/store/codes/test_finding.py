"""Findings: one form for all who tell them."""

from store.codes.cluster import DIVERGED
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.table import CODE_TABLE


def test_a_finding_says_the_same_in_both_forms() -> None:
    found = Finding("frozen", Severity.ERROR, "two keys differ", "write them anew", nodes=("n1",))
    told = {"code": "frozen", "severity": "error", "message": "two keys differ", "hint": "write them anew"}
    assert found.json() == {**told, "about": "node", "ids": [], "nodes": ["n1"]}
    assert found.problem() == {**told, "key": "", "option": ""}, "it is about no section of the configuration"


def test_a_finding_says_what_the_table_has_unless_the_case_is_known_better() -> None:
    entry = CODE_TABLE[DIVERGED]
    assert finding(DIVERGED) == (DIVERGED, entry.severity, entry.description, entry.hint, Subject.NODE, (), (), ())
    assert finding(DIVERGED, "n1 and n2", "look", Severity.INFO, ids="a", nodes="b")[1:] == (
        "info",
        "n1 and n2",
        "look",
        "node",
        ("a",),
        ("b",),
        (),
    )
