"""Pipelined push, which sends an edit before its commit. Each safety rule has a scenario that fails without it."""

import pytest

from gossip.sync.actor_choice import Continuity, EditAuthor
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.sync.pipelined_push import EarlyEdits
from gossip.wire.messages import Declined, Early
from gossip.wire.transport import MessageReceived
from scripts.simulation.scenario import LUN_KEY, SimulatedCluster
from scripts.simulation.world import fake_keys, product_hooks
from scripts.simulation.world.observer import Violation
from store.replica.auth.members import member_value, retirement_value
from store.replica.feature_level import LEVEL_KEY, level_value

EARLY, NEXT = {"alias": "early"}, {"alias": "next"}


def settled_cluster(nodes=3):
    story = SimulatedCluster(nodes)
    story.wait(5)
    story["n1"].watermark.ceiling += 64
    assert story["n1"].running.continuity is Continuity.SURE
    return story


def set_commit_time(story, ms):
    story.world.commit_ms = (ms, ms)


def begin_edit(story, ms=1_000, changes=None):
    """Start an edit on n1 whose commit takes `ms` milliseconds."""
    set_commit_time(story, ms)
    request = story.world.edit(story["n1"], changes or {LUN_KEY: EARLY})
    set_commit_time(story, 5)
    return request


def power_cut(story):
    """Restart n1, losing the commit that is in progress."""
    if story["n1"].writing:
        story.check.on_write_lost(story["n1"], story["n1"].writing)
    story["n1"].writing = None
    story.kill("n1")
    story.start("n1")


def deliver(story, sender, receiver, *messages):
    story.world.connections.announce_key(story[sender], story[sender].key, story[receiver].key, messages)


def undelivered_early_edit(story, ms):
    """Start an edit on n1 whose early push is lost, and return that message."""
    story.set_loss(1)
    begin_edit(story, ms)
    story.set_loss(0)
    return Early(story["n1"].writing.batch[0].raw, (story["n2"].running.identity.session,))


def test_peers_receive_the_edit_first_and_the_user_is_answered_after_the_commit():
    story = settled_cluster()
    request = begin_edit(story)
    story.wait(0.5)
    assert [story.value(name, LUN_KEY) for name in ("n1", "n2", "n3")] == [None, EARLY, EARLY]
    assert request not in story["n1"].accepted
    story.converge()
    assert request in story["n1"].accepted and not story.alarms("n1")


@pytest.mark.parametrize(
    "changes", [{"member/n9": member_value(fake_keys.fake_member("n9"))}, {LEVEL_KEY: level_value(2)}, {LUN_KEY: EARLY, "storage/s": {}}]
)
def test_other_keys_wait_for_the_commit(changes):
    story = settled_cluster()
    begin_edit(story, changes=changes)
    assert story["n1"].writing and not story.world.sent["Early"]


def test_nothing_is_sent_before_the_watermark_has_reserved_the_counter():
    story = settled_cluster()
    story["n1"].watermark.ceiling -= 64
    story.write("n1", LUN_KEY, EARLY)
    assert not story.world.sent["Early"]


@pytest.mark.parametrize("ms", [1, 60])
def test_a_busy_peer_receives_the_edit_after_the_commit(ms):
    story = settled_cluster(4)
    set_commit_time(story, 30)
    story.world.edit(story["n2"], {"overrides": {"text": ""}})
    begin_edit(story, ms)
    signature = story["n1"].writing.batch[0].signature
    story.wait(0.1)
    assert (story.world.sent["Early"], story.world.sent["Declined"]) == (3, 1)
    assert [story.value(name, LUN_KEY) for name in ("n2", "n3", "n4")] == [EARLY] * 3
    deltas = story.world.sent["Delta"]
    deliver(story, "n2", "n1", Declined(signature))
    assert story.world.sent["Delta"] == deltas, "and only once"


def test_a_forged_early_edit_is_counted_against_its_sender():
    story = settled_cluster()
    early = undelivered_early_edit(story, 1_000)
    deliver(story, "n1", "n2", *(Early(raw, early.sessions) for raw in (b"junk", early.edit.replace(b"early", b"other"))))
    deliver(story, "n3", "n2", early)
    assert story["n2"].running.counters["messages_bad"] == 3 and not story["n2"].running.held_back


def test_a_counter_is_not_reused_after_removing_a_member_that_may_have_received_it():
    story = settled_cluster()
    undelivered_early_edit(story, 1_000)
    story.destroy("n3")
    power_cut(story)
    story.write("n2", "member/n3", retirement_value(story["n3"].member, evicted=False))
    story.until(lambda: story["n1"].running.continuity is Continuity.SURE, 20, "all that are left vouch")
    story.write("n1", LUN_KEY, NEXT)
    assert story["n1"].running.replica.registers.winner(LUN_KEY).dot.actor != story["n1"].member.actor


def commit_fails(story):
    story["n1"].full_until = story.world.now + 3_000
    assert story.refused("n1", LUN_KEY, EARLY) == "outcome-unknown"
    story.wait(1)
    assert story.refused("n1", LUN_KEY, NEXT) == "storage-failed" and story["n1"].running.outcome_unknown
    story.converge()
    assert not story["n1"].running.outcome_unknown
    assert story.value("n1", LUN_KEY) == EARLY and story.alarms("n1") == {"storage-failed"}


def commit_fails_once(story):
    story["n1"].full_until = story.world.now + 100
    early = undelivered_early_edit(story, 5)
    story.wait(5)
    deliver(story, "n1", "n2", early)
    story.write("n1", LUN_KEY, NEXT)
    story.converge()
    assert story.conflicts("n3") == [LUN_KEY]


def crash_while_peers_commit_slowly(story):
    begin_edit(story)
    set_commit_time(story, 6_000)
    story.wait(0.1)
    set_commit_time(story, 5)
    power_cut(story)
    story.wait(4)
    story.write("n1", LUN_KEY, NEXT)
    story.converge()
    assert story.conflicts("n1") == [LUN_KEY] and not story.alarms("n1")


def receiver_loses_edit_after_relaying_it(story):
    deliver(story, "n1", "n2", undelivered_early_edit(story, 1_000))
    story.wait(0.02)
    power_cut(story)
    story.kill("n1")
    set_commit_time(story, 8_000)
    story.until(lambda: story["n3"].writing, 5, "n3 has fetched it")
    set_commit_time(story, 5)
    story.wipe("n2")
    story.start("n1")
    story.wait(5)
    story.write("n1", LUN_KEY, NEXT)
    story.converge()


def arrives_after_compaction(story):
    story["n1"].full_until = story.world.now + 100
    early = undelivered_early_edit(story, 5)
    story.write("n2", LUN_KEY, NEXT)
    story.write("n2", LUN_KEY, None)
    story.until(lambda: not any(m.running.replica.registers.siblings(LUN_KEY) for m in story.world.up), 60, "all forget the deletion")
    deliver(story, "n1", "n2", early)
    story.wait(1)
    if story.value("n2", LUN_KEY) is not None:
        story.check.fail(5, story["n2"], "the entry is back")


def arrives_from_a_former_incarnation(story):
    early, first = undelivered_early_edit(story, 1_000), story["n1"].running
    frames = [product_hooks.encode_frames(first, message) for message in (first.mesh.hello(first.mesh.by_name["n2"], 0), early)]
    for _ in range(2):
        power_cut(story)
        story.wait(5)
    for pair in frames:
        story.world._runner.dispatch(story["n2"], MessageReceived(story["n1"].key, *pair))
    story.write("n1", LUN_KEY, NEXT)


@pytest.mark.parametrize(
    ("scenario", "bug", "invariant"),
    [
        (commit_fails, (EditAuthor, "abandon_dot", lambda self, dot: self._former_actors.update({dot.actor: 0})), 4),
        (commit_fails_once, (EditAuthor, "new_session_actor", lambda _: None), 4),
        (crash_while_peers_commit_slowly, (HoldbackQueue, "has_edit_by", lambda *_: False), 4),
        (receiver_loses_edit_after_relaying_it, (HoldbackQueue, "has_edit_by", lambda *_: False), 4),
        (arrives_after_compaction, (EarlyEdits, "_context_matches", lambda *_: True), 5),
        (arrives_from_a_former_incarnation, (EarlyEdits, "_sessions_are_current", lambda *_: True), 4),
    ],
)
def test_the_scenario_passes_with_its_rule_and_fails_without_it(scenario, bug, invariant, monkeypatch):
    scenario(settled_cluster())
    story = settled_cluster()
    monkeypatch.setattr(*bug)
    with pytest.raises(Violation, match=f"invariant {invariant} broken"):
        scenario(story)
