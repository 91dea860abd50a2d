"""Scenarios with evicted members and with damaged edits on one disk."""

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
    """Yield a cluster of four admins, with one LUN and frequent compaction."""
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4)
        story.write("n1", LEVEL_KEY, level_value(TRUST_LEVEL))
        story.write("n1", A, GOOD)
        story.wait(3)
        yield story


def evict(story: SimulatedCluster, admin: str, culprit: str) -> None:
    story.world.edit(story[admin], removal_changes(story[culprit].member, evicted=True))
    story.wait(1)


def damage(story: SimulatedCluster, name: str, key: str, part: bytes) -> None:
    dot = story[name].running.replica.registers.siblings(key)[0].dot
    story.kill(name)
    story[name].disk.damage(dot, part)
    story.start(name)


def test_relayed_edits_of_an_evicted_admin_have_no_effect(story: SimulatedCluster) -> None:
    evict(story, "n1", "n4")
    friend = fake_keys.fake_member("x")
    story.kill("n3")
    story.world.inject_edit(story["n3"], story["n4"].member, {MEMBER_PREFIX + "x": member_value(friend), A: BAD})
    story.world.inject_edit(story["n3"], friend, removal_changes(story["n1"].member, evicted=True))
    story.start("n3")
    story.converge()
    assert [member.name for member in story["n2"].running.replica.registry.active] == ["n1", "n2", "n3"]
    assert story["n2"].host == {A: GOOD}


def test_the_senior_admin_wins_a_mutual_eviction_and_hosts_wait_for_confirmation(story: SimulatedCluster) -> None:
    story.split({"n3", "n4"}, loud=True)
    story.write("n3", A, BAD)
    evict(story, "n3", "n2")
    evict(story, "n2", "n3")
    story.heal()
    story.until(lambda: story.value("n4", A) == GOOD, 20, "the junior admin's edit is revoked")
    story.converge()
    assert [machine.name for machine in story.world.participants] == ["n1", "n2", "n4"]
    assert (story["n1"].host, story["n4"].host) == ({A: GOOD}, {A: BAD})
    story.write("n2", CONFIRMATION_KEY, CONFIRMATION_VALUE)
    story.converge()
    assert story["n4"].host == {A: GOOD}


def test_sides_that_evicted_each_other_are_notified_even_if_no_node_has_both_edits(story: SimulatedCluster) -> None:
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
    """A peer caches its snapshot for a while and serves it to all requesters."""
    story = SimulatedCluster(2, collect_edits=256)
    for key in (A, B):
        story.write("n2", key, GOOD)
        story.wait(1)
        damage(story, "n2", key, b"good")
        story.until(lambda: not story["n2"].disk.damaged, 90, "the edit is repaired")
    assert "late-edit-lost" not in story.alarms("n2")
    story.converge()


def test_an_edit_is_not_declared_lost_while_a_member_that_may_have_it_is_offline(story: SimulatedCluster) -> None:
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
