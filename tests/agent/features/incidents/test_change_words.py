"""The changes before an incident, in words."""

import pytest

from agent.features.incidents.change_words import read_change, stored_line
from tests.agent.cluster.san.scenarios import scenario

PORT = scenario().target_id("a0")


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (f"alice@n1 changed san/label/{PORT}: labelled {PORT}", "alice@n1 changed the labels of port a0"),
        (f"n1 changed san/label/{PORT}: was san/label/{PORT}: {{id}}", f"n1 changed the labels of port a0: was san/label/{PORT}: {{id}}"),
        ("n1 changed defaults, storage/vm, vm-01 and 2 more (late)", "n1 changed the defaults, storage vm, vm-01 and 2 more (late)"),
        ("n1 changed ack/_size/36a, ack/n2/36a", "n1 changed the accepted size of db, what is accepted for db on n2"),
        (f"n1 started maintenance for {PORT}: firmware", "n1 started maintenance for array port a0: firmware"),
        ("n1 ended maintenance for n2", "n1 ended maintenance for n2"),
        ("n1 changed a/later/key", "n1 changed a/later/key"),
        ("n1 created task 1f0c2a91 to resize vm-01", "n1 created task 1f0c2a91 to resize vm-01"),
    ],
)
def test_keys_become_words_and_the_admins_reason_stays(line, words):
    assert read_change(line, scenario().san(), lambda wwid: {"36a": "db"}.get(wwid, wwid))[0] == words


@pytest.mark.parametrize(
    ("line", "author"),
    [(f"alice@n1 changed san/label/{PORT}", "alice@n1"), (f"n1 changed defaults: like san/label/{PORT}", ""), ("n1 created task 1", "")],
)
def test_only_a_change_of_labels_has_its_author(line, author):
    assert read_change(line, scenario().san(), str)[1] == author


@pytest.mark.parametrize(
    ("fields", "line"),
    [
        ({"keys": ["wwid/36a"]}, "n1 changed db"),
        (
            {
                "kind": "late-edit",
                "keys": ["defaults", "wwid/36a", "wwid/36b", "wwid/36c"],
                "more_keys": 2,
                "person": "alice",
                "reason": "x",
            },
            "alice@n1 changed defaults, db, 36b and 3 more (late): x",
        ),
        ({"keys": ["task/1f0c2a91", "wwid/36a"]}, "any words"),
        ({"keys": ["ack/maintenance/n2"]}, "any words"),
    ],
)
def test_a_change_of_luns_is_stored_with_their_names_whatever_its_message(fields, line):
    event = {"kind": "edit", "edit": "a:1", "message": "any words", "author": "n1", "person": None, "reason": "", "more_keys": 0} | fields
    assert stored_line(event, lambda wwid: {"36a": "db"}.get(wwid, wwid)) == line
