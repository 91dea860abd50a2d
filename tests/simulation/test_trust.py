"""Stories about members that cannot be trusted, and about damage on one disk."""

from collections.abc import Iterator

import pytest

from scripts.simulation.faults.byzantine import ending
from scripts.simulation.scenario import LUN, Scenario
from scripts.simulation.world import fake_keys, product_hooks
from store.codes.revocation import SPLIT
from store.replica.auth.members import MEMBER_PREFIX, member_value
from store.replica.auth.unconfirmed_revocations import CONFIRMED, CONFIRMED_KEY
from store.replica.feature_level import LEVEL_KEY, TRUST, level_value

A, B = f"{LUN}a", f"{LUN}b"
GOOD, BAD = {"alias": "good"}, {"alias": "bad"}


@pytest.fixture
def story() -> Iterator[Scenario]:
    """Four admins that have one LUN, and collect what they can."""
    with product_hooks.tightened({}, look_ms=500):
        story = Scenario(4)
        story.write("n1", LEVEL_KEY, level_value(TRUST))
        story.write("n1", A, GOOD)
        story.wait(3)
        yield story


def evict(story: Scenario, judge: str, culprit: str) -> None:
    story.world.edit(story[judge], ending(story[culprit].member, evicted=True))
    story.wait(1)


def damage(story: Scenario, name: str, key: str, part: bytes) -> None:
    dot = story[name].running.replica.fold.siblings(key)[0].dot
    story.kill(name)
    story[name].disk.damage(dot, part)
    story.start(name)


def test_nothing_counts_that_an_evicted_admin_gets_relayed(story: Scenario) -> None:
    evict(story, "n1", "n4")
    friend = fake_keys.member("x")
    story.kill("n3")
    story.world.smuggle(story["n3"], story["n4"].member, {MEMBER_PREFIX + "x": member_value(friend), A: BAD})
    story.world.smuggle(story["n3"], friend, ending(story["n1"].member, evicted=True))
    story.start("n3")
    story.agree()
    assert [member.name for member in story["n2"].running.replica.registry.active] == ["n1", "n2", "n3"]
    assert story["n2"].host == {A: GOOD}


def test_of_two_that_evict_each_other_the_older_stays_and_hosts_wait_for_its_word(story: Scenario) -> None:
    story.split({"n3", "n4"}, loud=True)
    story.write("n3", A, BAD)
    evict(story, "n3", "n2")
    evict(story, "n2", "n3")
    story.mend()
    story.until(lambda: story.value("n4", A) == GOOD, 20, "the younger one's edit falls")
    story.agree()
    assert [machine.name for machine in story.world.participants] == ["n1", "n2", "n4"]
    assert (story["n1"].host, story["n4"].host) == ({A: GOOD}, {A: BAD})
    story.write("n2", CONFIRMED_KEY, CONFIRMED)
    story.agree()
    assert story["n4"].host == {A: GOOD}


def test_sides_that_evicted_each_other_are_told_if_nobody_carries_both_edits(story: Scenario) -> None:
    story.split({"n1"}, loud=True)
    evict(story, "n1", "n3")
    story.write("n3", A, BAD)
    evict(story, "n3", "n1")
    story.wait(10)
    story.mend()
    story.wait(40)
    assert [story.value(name, A) for name in ("n1", "n2", "n3", "n4")] == [GOOD, BAD, BAD, BAD]
    assert SPLIT in story.alarms("n1")


def test_a_damaged_edit_is_fetched_again(story: Scenario) -> None:
    damage(story, "n2", A, b"good")
    assert story.refused("n2", B, GOOD) == "edits-damaged"
    story.agree()
    assert story.value("n2", A) == GOOD and "edits-mended" in story.alarms("n2")
    assert not story.alarms("n1")


def test_a_snapshot_from_before_a_damaged_edit_does_not_make_it_lost() -> None:
    """A peer serves one snapshot for a while to all who ask."""
    story = Scenario(2, collect_edits=256)
    for key in (A, B):
        story.write("n2", key, GOOD)
        story.wait(1)
        damage(story, "n2", key, b"good")
        story.until(lambda: not story["n2"].disk.damaged, 90, "it is mended")
    assert "late-edit-lost" not in story.alarms("n2")
    story.agree()


def test_an_edit_is_not_given_up_while_a_member_that_may_have_it_is_away(story: Scenario) -> None:
    story.split({"n2", "n4"}, loud=True)
    story.write("n2", B, GOOD)
    story.wait(1)
    story.end("n4")
    damage(story, "n2", B, b"good")
    story.mend()
    story.wait(20)
    assert story["n2"].running.damaged and story["n2"].host[B] == GOOD
    evict(story, "n1", "n4")
    story.agree()
    assert "late-edit-lost" in story.alarms("n2")
