"""Stories about members that cannot be trusted, and about damage on one disk."""

from collections.abc import Iterator

import pytest

from scripts.simulation.faults.byzantine import removal_changes
from scripts.simulation.scenario import LUN_KEY, SimulatedCluster
from scripts.simulation.world import fake_keys, product_hooks
from store.codes.revocation import SPLIT
from store.replica.auth.members import MEMBER_PREFIX, member_value
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY, CONFIRMATION_VALUE
from store.replica.feature_level import LEVEL_KEY, TRUST_LEVEL, level_value

A, B = f"{LUN_KEY}a", f"{LUN_KEY}b"
GOOD, BAD = {"alias": "good"}, {"alias": "bad"}


@pytest.fixture
def story() -> Iterator[SimulatedCluster]:
    """Four admins that have one LUN, and collect what they can."""
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4)
        story.write("n1", LEVEL_KEY, level_value(TRUST_LEVEL))
        story.write("n1", A, GOOD)
        story.wait(3)
        yield story


def evict(story: SimulatedCluster, judge: str, culprit: str) -> None:
    story.world.edit(story[judge], removal_changes(story[culprit].member, evicted=True))
    story.wait(1)


def damage(story: SimulatedCluster, name: str, key: str, part: bytes) -> None:
    dot = story[name].running.replica.registers.siblings(key)[0].dot
    story.kill(name)
    story[name].disk.damage(dot, part)
    story.start(name)


def test_nothing_counts_that_an_evicted_admin_gets_relayed(story: SimulatedCluster) -> None:
    evict(story, "n1", "n4")
    friend = fake_keys.fake_member("x")
    story.kill("n3")
    story.world.inject_edit(story["n3"], story["n4"].member, {MEMBER_PREFIX + "x": member_value(friend), A: BAD})
    story.world.inject_edit(story["n3"], friend, removal_changes(story["n1"].member, evicted=True))
    story.start("n3")
    story.converge()
    assert [member.name for member in story["n2"].running.replica.registry.active] == ["n1", "n2", "n3"]
    assert story["n2"].host == {A: GOOD}


def test_of_two_that_evict_each_other_the_older_stays_and_hosts_wait_for_its_word(story: SimulatedCluster) -> None:
    story.split({"n3", "n4"}, loud=True)
    story.write("n3", A, BAD)
    evict(story, "n3", "n2")
    evict(story, "n2", "n3")
    story.heal()
    story.until(lambda: story.value("n4", A) == GOOD, 20, "the younger one's edit falls")
    story.converge()
    assert [machine.name for machine in story.world.participants] == ["n1", "n2", "n4"]
    assert (story["n1"].host, story["n4"].host) == ({A: GOOD}, {A: BAD})
    story.write("n2", CONFIRMATION_KEY, CONFIRMATION_VALUE)
    story.converge()
    assert story["n4"].host == {A: GOOD}


def test_sides_that_evicted_each_other_are_told_if_nobody_carries_both_edits(story: SimulatedCluster) -> None:
    story.split({"n1"}, loud=True)
    evict(story, "n1", "n3")
    story.write("n3", A, BAD)
    evict(story, "n3", "n1")
    story.wait(10)
    story.heal()
    story.wait(40)
    assert [story.value(name, A) for name in ("n1", "n2", "n3", "n4")] == [GOOD, BAD, BAD, BAD]
    assert SPLIT in story.alarms("n1")


def test_a_damaged_edit_is_fetched_again(story: SimulatedCluster) -> None:
    damage(story, "n2", A, b"good")
    assert story.refused("n2", B, GOOD) == "edits-damaged"
    story.converge()
    assert story.value("n2", A) == GOOD and "edits-mended" in story.alarms("n2")
    assert not story.alarms("n1")


def test_a_snapshot_from_before_a_damaged_edit_does_not_make_it_lost() -> None:
    """A peer serves one snapshot for a while to all who ask."""
    story = SimulatedCluster(2, collect_edits=256)
    for key in (A, B):
        story.write("n2", key, GOOD)
        story.wait(1)
        damage(story, "n2", key, b"good")
        story.until(lambda: not story["n2"].disk.damaged, 90, "it is mended")
    assert "late-edit-lost" not in story.alarms("n2")
    story.converge()


def test_an_edit_is_not_given_up_while_a_member_that_may_have_it_is_away(story: SimulatedCluster) -> None:
    story.split({"n2", "n4"}, loud=True)
    story.write("n2", B, GOOD)
    story.wait(1)
    story.destroy("n4")
    damage(story, "n2", B, b"good")
    story.heal()
    story.wait(20)
    assert story["n2"].running.damaged and story["n2"].host[B] == GOOD
    evict(story, "n1", "n4")
    story.converge()
    assert "late-edit-lost" in story.alarms("n2")
