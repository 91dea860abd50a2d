"""Rewording any message or hint changes no exit status, grouping or role."""

import pytest

from scripts.comparison.cli import REWORDED, main
from scripts.comparison.recording import Recording
from scripts.comparison.rewording import reworded, without_words

MODULE = """
FIRST = "Run `pathmesh lun set LUN min-paths=1` on NODE, if the map {map} has one path"
SECOND = "Run `pathmesh lun set LUN min-paths=1` on NODE, if the map {map} has one path"
NAME = "sdb"
FORMATTED = f"the path {NAME} is down. Run `multipathd reinstate path {NAME}` to use it"
IS_DOWN = "is down" in FORMATTED
"""


def run(source):
    names = {}
    exec(source, names)
    return names


def masked(value):
    return without_words(Recording({"step": {"question": {"json": value}}}))


def test_the_copy_has_other_words_but_the_same_commands_and_placeholders():
    before, after = run(MODULE), run(reworded(MODULE, "module"))
    assert len({before["FIRST"], after["FIRST"], after["SECOND"]}) == 3
    assert all(part in after["FIRST"] for part in ("`pathmesh lun set LUN min-paths=1`", " NODE, ", " {map} "))
    assert "`multipathd reinstate path sdb`" in after["FORMATTED"]
    assert (before["IS_DOWN"], after["IS_DOWN"]) == (True, False)
    assert masked(before["FORMATTED"]) == masked(after["FORMATTED"])


@pytest.mark.parametrize(("one", "other"), [("first", "guess"), ("Run `pvs`", "Run `lvs`"), ("2 paths", "3 paths"), (["a b"], ["a b"] * 2)])
def test_the_mask_keeps_roles_commands_numbers_and_groups(one, other):
    assert masked(one) != masked(other)


@pytest.mark.nightly
def test_no_scenario_depends_on_words():
    assert main([REWORDED]) == 0
