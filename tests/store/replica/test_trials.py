"""The hold under compaction, revocation and late edits, and the golden files of trials."""

from pathlib import Path
from random import Random

import msgspec
import pytest

from apply.cells.apply_outcome import ApplyDetail, ApplyState
from gossip.wire.ed25519 import verify_signature
from store.document import ADMIN_TASK_PREFIX, TRIAL_KEY
from store.replica import replica as replica_module
from store.replica.auth.members import retirement_value
from store.replica.edits import decode_edit
from store.replica.feature_level import TRIALS_LEVEL
from store.replica.replica import Replica
from store.replica.snapshot import ReplicaSnapshot
from store.replica.snapshot_merge import merge_snapshot
from store.replica.trials import HoldReader, Target, apply_target, start_record, unfinished_tokens
from tests.support.edits import Scribe, Story

GOLDEN = Path(__file__).parents[2] / "data/golden/trials-1"
LUN, OTHER = "wwid/3600a", "wwid/3600b"
BEFORE, TRIED = {"alias": "before"}, {"alias": "tried"}


@pytest.fixture
def story():
    story = Story(9, a="editor", b="editor")
    story.start = story.write("f", {LUN: BEFORE})
    return story


def start(story, author="a", key=LUN, token="t1"):
    return story.write(author, {key: TRIED, TRIAL_KEY: start_record(token, [author], 120)})


def test_concurrent_edits_reach_held_nodes_and_later_ones_do_not(story):
    concurrent, started = story.write("b", {LUN: {"alias": "concurrent"}}), start(story)
    later = story.write("b", {OTHER: {}}, concurrent, started)
    hold = Scribe.replica(*story.log).hold
    assert (hold.value_before(LUN), hold.sections[OTHER]) == ({"alias": "concurrent"}, None)
    assert [hold.withholds(edit.dot) for edit in (concurrent, started, later)] == [False, True, True]
    assert [apply_target(hold, node, hold.clock) for node in "ab"] == [Target.CURRENT, Target.HELD]


def test_compaction_waits_until_the_end_is_stable(story):
    started = start(story)
    replica = Scribe.replica(*story.log)
    assert replica.plan_compaction(replica.registers.clock) is None
    replica.commit(story.write("a", {TRIAL_KEY: {"continued": "t1"}}, started))
    assert replica.plan_compaction(story.clock(started)) is None
    assert replica.plan_compaction(replica.registers.clock) is not None


def test_the_hold_survives_a_compaction_by_an_older_version(story, monkeypatch):
    start(story)
    older = Scribe.replica(*story.log)
    with monkeypatch.context() as patch:
        patch.setattr(replica_module, "TRIAL_KEY", "unknown")
        older.apply_compaction(older.plan_compaction(older.registers.clock))
    hold = Scribe.replica(*older.edits(), base=older.checkpoint).hold
    assert hold.sections is None and [apply_target(hold, node, {}) for node in "ab"] == [Target.CURRENT, Target.LAST_APPLIED]


@pytest.mark.parametrize("seen", [True, False])
def test_an_eviction_of_the_author_keeps_both_change_and_hold_or_neither(story, seen):
    started = start(story)
    story.write("f", {"member/a": retirement_value(Scribe.member("a"), evicted=True)}, *[started][:seen])
    replica = Scribe.replica(*story.log)
    assert (replica.hold is not None, replica.registers.value(LUN)) == (seen, TRIED if seen else BEFORE)


def test_a_revoked_continue_holds_again_but_takes_no_host_back(story):
    story.write("b", {TRIAL_KEY: {"continued": "t1"}}, start(story))
    story.write("f", {"member/b": retirement_value(Scribe.member("b"), evicted=True)})
    hold = Scribe.replica(*story.log).hold
    assert apply_target(hold, "f", story.clock()) is Target.LAST_APPLIED, "an apply that fails in part does not advance the clock"


def test_a_restored_node_does_not_take_its_released_host_back(story):
    started = start(story)
    assert apply_target(Scribe.replica(*story.log).hold, "b", story.clock(started)) is Target.LAST_APPLIED


def test_the_held_configuration_omits_a_concurrent_trial_whose_abort_is_held(story):
    first, second = start(story), start(story, "b", OTHER, "t2")
    story.write("a", {LUN: BEFORE, OTHER: None, TRIAL_KEY: {"aborted": "t1 t2"}}, first, second)
    story.write("b", {TRIAL_KEY: {"continued": "t2"}}, second)
    hold = Scribe.replica(*story.log).hold
    assert [trial.token for trial in hold.trials] == ["t2"] and hold.sections[LUN].value == BEFORE


@pytest.fixture
def bounded_search(monkeypatch):
    """Fail instead of hanging if the search for the start of a hold does not end."""
    clock_before = HoldReader._clock_before

    def counting(reader, starts):
        reader.rounds = getattr(reader, "rounds", 0) + 1
        assert reader.rounds < 100
        return clock_before(reader, starts)

    monkeypatch.setattr(HoldReader, "_clock_before", counting)


@pytest.mark.usefixtures("bounded_search")
def test_a_disputed_trial_whose_start_is_revoked_after_a_resolution_holds_from_its_ends(story):
    started = start(story)
    ends = [story.write(author, {TRIAL_KEY: {state: "t1"}}, started) for author, state in (("b", "continued"), ("f", "aborted"))]
    story.write("b", {LUN: TRIED, TRIAL_KEY: start_record("t1", ["a"], 120)}, *ends, kind="resolve", covers={TRIAL_KEY: []})
    story.end("f", "a", story.start)
    hold = Scribe.replica(*story.log).hold
    assert all(hold.withholds(end.edit.dot) for end in ends)
    assert apply_target(hold, "b", {}) is Target.LAST_APPLIED


@pytest.mark.usefixtures("bounded_search")
@pytest.mark.parametrize("seed", range(40))
def test_any_records_of_an_editor_have_a_hold_exactly_if_a_trial_is_unfinished(story, seed):
    random, edits = Random(seed), []
    for _ in range(6):
        record = {random.choice(["open", "continued", "aborted"]): random.choice(["t1", "t1", "t2"])}
        edits.append(story.write("a", {TRIAL_KEY: record}, *random.sample(edits, random.randint(0, len(edits)))))
    replica = Scribe.replica(*story.log)
    unfinished = unfinished_tokens(sibling.value for sibling in replica.registers.siblings(TRIAL_KEY))
    assert {trial.token for trial in (replica.hold.trials if replica.hold else ())} == set(unfinished)


def test_an_abort_keeps_a_change_that_was_made_between_a_reopened_trial_and_the_next(story):
    first = start(story)
    added = story.write("a", {OTHER: BEFORE}, story.write("a", {TRIAL_KEY: {"continued": "t1"}}, first))
    story.write("a", {OTHER: TRIED, TRIAL_KEY: start_record("t2", ["a"], 120)}, added)
    story.write("b", first.edit.changes, first)  # as a resolution does
    hold = Scribe.replica(*story.log).hold
    assert len(hold.trials) == 2 and hold.value_before(LUN) == hold.value_before(OTHER) == BEFORE


def test_a_late_start_is_rewritten_together_with_its_hold(story):
    common, started = list(story.log), start(story)
    first = story.write("f", {OTHER: {}})
    peer = Scribe.replica(*common, first, story.write("f", {OTHER: None}, first))
    peer.apply_compaction(peer.plan_compaction(peer.registers.clock))
    merged = merge_snapshot(Scribe.replica(*common, started), ReplicaSnapshot(checkpoint=peer.checkpoint, log=tuple(peer.edits())))
    assert [late.changes for late in merged.late] == [started.edit.changes]


@pytest.mark.parametrize(("end", "value"), [("continue", TRIED), ("abort", BEFORE)])
def test_the_golden_trial_is_understood(end, value):
    replica = Replica("golden", verify_signature, map(decode_edit, msgspec.msgpack.decode((GOLDEN / "started.edits").read_bytes())))
    (trial,) = replica.hold.trials
    assert (trial.canaries, trial.soak, trial.changes, replica.hold.value_before(LUN)) == (("n1", "n2"), 120, {LUN: TRIED}, BEFORE)
    replica.commit(decode_edit((GOLDEN / f"{end}.edit").read_bytes()))
    assert replica.hold is None and replica.registers.value(LUN) == value
    assert msgspec.json.decode((GOLDEN / "held.json").read_bytes(), type=ApplyDetail).state == ApplyState.HELD


@pytest.mark.parametrize(
    ("record", "task", "winner"), [(True, True, None), (True, False, BEFORE), (False, True, BEFORE)], ids=["abort", "removal", "change"]
)
def test_an_abort_yields_to_a_concurrent_retirement(story, record, task, winner):
    started = start(story)
    story.write("f", {LUN: None} | ({f"{ADMIN_TASK_PREFIX}r1": {}} if task else {}), started)
    story.write("b", {LUN: BEFORE} | ({TRIAL_KEY: {"aborted": "t1"}} if record else {}), started)
    registers = Scribe.replica(*story.log).registers
    assert registers.in_conflict(LUN) and registers.value(LUN) == winner


@pytest.mark.parametrize(("aborted_changes", "reverted"), [({LUN: BEFORE}, {LUN}), ({}, set())])
def test_a_disputed_trial_counts_a_key_as_reverted_only_if_the_abort_has_written_it(story, aborted_changes, reverted):
    started = start(story)
    story.write("a", {TRIAL_KEY: {"aborted": "t1"}} | aborted_changes, started)
    story.write("b", {TRIAL_KEY: {"continued": "t1"}}, started)
    (trial,) = Scribe.replica(*story.log).hold.trials
    assert (trial.disputed, trial.reverted) == (True, reverted)


def test_below_its_feature_level_a_trial_holds_no_node():
    story = Story(TRIALS_LEVEL - 1, a="editor")
    start(story)
    hold = Scribe.replica(*story.log).hold
    assert hold is None and apply_target(hold, "f", {}) is Target.CURRENT


@pytest.mark.parametrize(("revoked", "held"), [(False, None), (True, BEFORE)])
def test_a_retirement_reaches_held_nodes_unless_it_is_revoked(story, revoked, held):
    story.start = story.admit("f", "c")
    retirement = story.write("c", {LUN: None, f"{ADMIN_TASK_PREFIX}r1": {}}, start(story))
    story.end("f", "c", evict=revoked)
    hold = Scribe.replica(*story.log).hold
    assert (hold.withholds(retirement.dot), hold.value_before(LUN)) == (revoked, held)


def test_a_hold_that_begins_below_the_stable_clock_is_not_extended_by_replaying_the_log(story, monkeypatch):
    story.start = story.write("f", {LUN: None})
    first, second = start(story), start(story, "b", OTHER, "t2")
    older = Scribe.replica(*story.log)
    with monkeypatch.context() as patch:
        patch.setattr(replica_module, "TRIAL_KEY", "unknown")
        older.apply_compaction(older.plan_compaction(older.registers.clock))
    older.commit(story.write("a", {TRIAL_KEY: {"aborted": "t1 t2"}}, first, second))
    older.commit(story.write("b", {TRIAL_KEY: {"continued": "t2"}}, first, second))
    assert (older.hold.starts, older.hold.sections) == ({second.dot}, None)
