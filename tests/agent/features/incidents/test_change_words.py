"""The changes before an incident, in words."""

import pytest

from agent.features.incidents.change_words import change_in_words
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
    assert change_in_words(line, scenario().san(), lambda wwid: {"36a": "db"}.get(wwid, wwid)) == words
