"""Scenarios in which members change their own registration: key rotation and oversized registrations."""

from collections.abc import Iterator

import pytest

import store.replica.auth.authorization
from scripts.simulation.faults.byzantine import removal_changes
from scripts.simulation.scenario import LUN_KEY, SimulatedCluster
from scripts.simulation.world import fake_keys, product_hooks
from scripts.simulation.world.observer import Violation
from scripts.simulation.world.rotation import SimulatedRotation
from store.replica.auth.members import Role, member_value
from store.replica.auth.revocation import Revocation
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY, CONFIRMATION_VALUE
from store.replica.feature_level import LEVEL_KEY, TRUST_LEVEL, level_value

A, B = f"{LUN_KEY}a", f"{LUN_KEY}b"
GOOD, BAD = {"alias": "good"}, {"alias": "bad"}
ALL = ["n1", "n2", "n3", "n4"]
PADDING = {"padding": "x" * 2048}


@pytest.fixture(params=[1, 2])
def story(request: pytest.FixtureRequest) -> Iterator[SimulatedCluster]:
    """Yield a cluster of two admins, an editor and an observer, with one LUN and frequent compaction."""
    with product_hooks.override_limits({}, compaction_check_ms=500):
        story = SimulatedCluster(4, seed=request.param, roles={"n3": Role.EDITOR, "n4": Role.OBSERVER})
        story.write("n1", LEVEL_KEY, level_value(TRUST_LEVEL))
        story.write("n1", A, GOOD)
        story.wait(2)
        yield story


def agree(story: SimulatedCluster, names: list[str]) -> None:
    """Assert that exactly these nodes converge and know each other's current keys.

    Convergence alone is not enough, because it ignores unreachable nodes.
    """
    actors = [story[name].member.actor for name in names]
    story.until(
        lambda: all([m.actor for m in story[name].running.replica.registry.active] == actors for name in names), 60, "all know all keys"
    )
    story.converge()
    assert [machine.name for machine in story.world.participants] == names


def test_every_role_changes_its_keys_under_loss(story: SimulatedCluster) -> None:
    story.set_loss(0.2)
    for name in ("n1", "n3", "n4", "n3"):
        story.write("n3", B, {"alias": name})
        rotation = story.rotate(name)
        story.until(lambda rotation=rotation: rotation.settled, 60, "all have the new keys")
    agree(story, ALL)
    assert story["n2"].host == {A: GOOD, B: {"alias": "n3"}} and not story.world.coverage["edit fell"]


def test_a_node_that_missed_the_rotation_of_all_other_keys_reconnects(story: SimulatedCluster) -> None:
    story.kill("n4")
    rotations = [story.rotate(name) for name in ALL[:3]]
    story.write("n3", B, GOOD)
    story.wait(5)
    assert not any(rotation.settled for rotation in rotations)
    story.start("n4")
    agree(story, ALL)
    assert story["n4"].host == {A: GOOD, B: GOOD}


@pytest.mark.parametrize("seconds", [0, 0.02])
def test_a_node_stays_a_member_after_a_crash_during_rotation(story: SimulatedCluster, seconds: float) -> None:
    SimulatedRotation(story.world, story["n3"])
    story.wait(seconds)
    story.kill("n3")
    story.start("n3")
    story.wait(1)
    story.write("n3", B, GOOD)
    agree(story, ALL)
    assert story["n1"].host[B] == GOOD


@pytest.mark.parametrize("evicted", [True, False])
def test_rotation_does_not_escape_a_concurrent_removal(story: SimulatedCluster, evicted: bool) -> None:
    story.split({"n1"}, loud=True)
    story.world.edit(story["n1"], removal_changes(story["n3"].member, evicted=evicted))
    story.rotate("n3")
    story.write("n3", A, BAD)
    story.until(lambda: story["n2"].host[A] == BAD, 20, "the new key's edit is applied")
    story.heal()
    agree(story, ["n1", "n2", "n4"])
    assert story.value("n2", A) == (GOOD if evicted else BAD)


def test_an_admin_keeps_its_seniority_after_rotation(story: SimulatedCluster) -> None:
    story.rotate("n1")
    agree(story, ALL)
    story.split({"n1", "n3"}, loud=True)
    for judge, culprit in (("n1", "n2"), ("n2", "n1")):
        story.world.edit(story[judge], removal_changes(story[culprit].member, evicted=True))
    story.wait(1)
    story.heal()
    agree(story, ["n1", "n3", "n4"])


def relay_backdated_edit(story: SimulatedCluster) -> None:
    before = story["n4"].disk.copy()
    old = story.rotate("n3").old
    story.wait(5)
    story.relay("n4", old, {A: BAD}, before)
    agree(story, ALL)


def test_a_backdated_edit_of_the_old_key_is_revoked_on_all_nodes(story: SimulatedCluster) -> None:
    relay_backdated_edit(story)
    for name in ALL:
        assert story.value(name, A) == story[name].host[A] == GOOD and story[name].running.replica.unconfirmed_keys == {A}


def test_a_node_that_applied_a_revoked_edit_leaves_its_host_unchanged_until_confirmation(story: SimulatedCluster) -> None:
    story.split({"n4"}, loud=True)
    story.relay("n4", story.rotate("n3").old, {A: BAD})
    story.wait(1)
    story.heal()
    agree(story, ALL)
    assert (story.value("n4", A), story["n4"].host[A], story["n1"].host[A]) == (GOOD, BAD, GOOD)
    story.write("n1", CONFIRMATION_KEY, CONFIRMATION_VALUE)
    agree(story, ALL)
    assert story["n4"].host == {A: GOOD}


def test_two_rotations_of_one_key_conflict_and_one_eviction_removes_both(story: SimulatedCluster) -> None:
    before, others = story["n4"].disk.copy(), ["n1", "n2", "n4"]
    story.write("n3", A + "0", GOOD)
    rotation = story.rotate("n3")
    story.until(lambda: rotation.settled, 20, "all have the new keys")
    thief, changes = fake_keys.fake_rotation(rotation.old, b"thief")
    story.relay("n4", rotation.old, changes, before)
    story.until(lambda: all(story.conflicts(name) == ["member/n3"] for name in others), 20, "all show the conflict")
    story.world.edit(story["n1"], removal_changes(rotation.new, evicted=True))
    story.relay("n4", thief, {A: BAD})
    agree(story, others)
    assert story.value("n4", A) == story.value("n4", A + "0") == GOOD


def test_a_write_during_rotation_is_refused_with_a_retry_hint(story: SimulatedCluster) -> None:
    ((key, value),) = fake_keys.fake_rotation(story["n3"].member, b"new")[1].items()
    story.write("n3", key, value)
    assert story.refused("n3", A, BAD) == "stopping"


def oversized(story: SimulatedCluster) -> None:
    story.relay("n4", story["n3"].member, {"member/n3": member_value(story["n3"].member) | PADDING})
    agree(story, ALL)


def test_an_oversized_registration_counts_only_if_it_is_an_admins(story: SimulatedCluster) -> None:
    for name in ("n3", "n4"):
        assert story.refused(name, f"member/{name}", member_value(story[name].member) | PADDING) == "forbidden"
    story.write("n2", "member/n2", member_value(story["n2"].member) | PADDING)
    oversized(story)
    assert [name for name in ALL if "padding" in (story.value("n1", f"member/{name}") or {})] == ["n2"]


def test_an_oversized_registration_from_before_the_level_counts_as_before() -> None:
    story = SimulatedCluster(4, roles={"n4": Role.OBSERVER})
    value = member_value(story["n4"].member) | PADDING
    story.split({"n1", "n2"}, loud=True)
    story.write("n4", "member/n4", value)
    story.write("n1", LEVEL_KEY, level_value(TRUST_LEVEL))
    story.heal()
    agree(story, ALL)
    assert story.value("n1", "member/n4") == value


def test_the_invariants_detect_a_trusted_old_key(story: SimulatedCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Revocation, "revokes_concurrent", property(lambda end: end.evicts))
    with pytest.raises(Violation, match=r"invariant 5 .* fell with its author"):
        relay_backdated_edit(story)


def test_the_invariants_find_a_registration_without_a_bound(story: SimulatedCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store.replica.auth.authorization, "_fits_size_limit", lambda *args: True)
    with pytest.raises(Violation, match=r"invariant 1 .* member/n3 shows"):
        oversized(story)
