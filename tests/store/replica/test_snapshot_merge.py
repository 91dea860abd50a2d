"""Merging a snapshot: local edits are not lost, do not overwrite other edits and do not restore deleted sections."""

from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from store.document import Options
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, Role, member_value
from store.replica.clocks import Dot, Vector, covers
from store.replica.edits import CHANGE, LATE, RESOLVE, SignedEdit, decode_edit
from store.replica.registers import RegisterMap
from store.replica.replica import Admission, Replica
from store.replica.snapshot import ReplicaSnapshot, make_snapshot, read_snapshot
from store.replica.snapshot_merge import LateChange, MergedSnapshot, merge_snapshot
from tests.support.edits import Scribe

KEYS = ("defaults", "wwid/1", "wwid/2", "wwid/3")


def snapshot_of(replica: Replica) -> ReplicaSnapshot:
    return read_snapshot(make_snapshot(replica), Scribe.cluster, Scribe.verify, {})


def write(replica: Replica, author: str, changes: dict[str, Options | None], **more: Any) -> SignedEdit:
    edit: SignedEdit = Scribe.edit(author, changes, replica.registers.clock, lamport=replica.registers.lamport + 1, **more)
    assert replica.admit(edit) is Admission.READY
    replica.commit(edit)
    return edit


def compact(replica: Replica, stable: Vector | None = None) -> None:
    compaction = replica.plan_compaction(replica.registers.clock if stable is None else stable)
    if compaction is not None:
        replica.apply_compaction(compaction)


def rewrite_late_changes(absorbed: MergedSnapshot, author: str = "n2") -> list[SignedEdit]:
    """Write the late changes as a node does: as a new session actor, and preceded by a deletion where one is required."""
    made = []
    for late in absorbed.late:
        if late.removed:
            made.append(write(absorbed.replica, author, dict.fromkeys(late.removed), life="again"))
        made.append(write(absorbed.replica, author, dict(late.changes), kind=LATE, covers=late.covers, life="again", reason=late.reason))
    return made


def three_members() -> Replica:
    replica: Replica = Scribe.replica(Scribe.founding("n1"))
    for name, role in (("n2", Role.ADMIN), ("n3", Role.EDITOR)):
        write(replica, "n1", {MEMBER_PREFIX + name: member_value(Scribe.member(name, role))})
    return replica


def values(replica: Replica, key: str) -> list[Options | None]:
    return [s.value for s in replica.registers.siblings(key)]


# -- individual cases --------------------------------------------------------------------------------------------------


class Case:
    """A cluster that had "defaults" and "wwid/1" when `old` was copied, and has compacted all its later edits."""

    def __init__(self) -> None:
        self.cluster = three_members()
        write(self.cluster, "n1", {"defaults": {"x": "1"}})
        write(self.cluster, "n1", {"wwid/1": {"alias": "a"}})
        self.old = self.cluster.copy()

    def write_in_cluster(self, changes: dict[str, Options | None]) -> SignedEdit:
        return write(self.cluster, "n1", changes)

    def write_locally(self, changes: dict[str, Options | None], **more: Any) -> SignedEdit:
        return write(self.old, "n2", changes, **{"life": "one"} | more)

    def merge(self) -> MergedSnapshot:
        self.write_in_cluster({"wwid/8": {"alias": "8"}})
        self.write_in_cluster({"wwid/8": {"alias": "9"}})
        compact(self.cluster)
        assert self.cluster.needs_snapshot(self.old.registers.clock)
        return merge_snapshot(self.old, snapshot_of(self.cluster))


@pytest.fixture
def case() -> Case:
    return Case()


def test_without_local_edits_it_is_the_snapshot(case: Case) -> None:
    absorbed = case.merge()
    assert absorbed.late == () and absorbed.dropped == 0
    assert absorbed.replica.registers.state_hash == case.cluster.registers.state_hash
    assert absorbed.replica.stable_clock == case.cluster.stable_clock


def test_an_edit_that_has_seen_all_compacted_edits_is_accepted_unchanged(case: Case) -> None:
    case.write_in_cluster({"defaults": {"x": "2"}})
    compact(case.cluster)
    old = case.cluster.copy()
    mine = write(old, "n2", {"defaults": {"x": "3"}})
    case.write_in_cluster({"wwid/2": {}})
    absorbed = merge_snapshot(old, snapshot_of(case.cluster))
    assert absorbed.late == () and absorbed.dropped == 0
    assert absorbed.replica.raw(mine.dot) == mine.raw
    assert absorbed.replica.registers.value("defaults") == {"x": "3"}


def test_a_local_change_of_an_otherwise_unchanged_key_replaces_the_same_value(case: Case) -> None:
    mine = case.write_locally({"defaults": {"x": "mine"}}, reason="because")
    [late] = (absorbed := case.merge()).late
    assert late.changes == {"defaults": {"x": "mine"}}
    assert late.covers == {"defaults": tuple(s.dot for s in case.cluster.registers.siblings("defaults"))}
    assert late.removed == ()
    assert late.reason == "late: n2: because"
    assert (late.original, late.lamport, late.wall) == (mine.dot, mine.edit.lamport, mine.edit.wall)
    rewrite_late_changes(absorbed)
    assert values(absorbed.replica, "defaults") == [{"x": "mine"}]


def test_a_local_change_conflicts_with_a_concurrent_change(case: Case) -> None:
    case.write_locally({"defaults": {"x": "mine"}})
    case.write_in_cluster({"defaults": {"x": "theirs"}})
    absorbed = case.merge()
    assert [late.covers for late in absorbed.late] == [{"defaults": ()}]
    rewrite_late_changes(absorbed)
    assert absorbed.replica.registers.in_conflict("defaults")
    assert {"x": "theirs"} in values(absorbed.replica, "defaults")


def test_a_local_change_does_not_restore_a_concurrently_deleted_section(case: Case) -> None:
    case.write_locally({"wwid/1": {"alias": "mine"}})
    case.write_in_cluster({"wwid/1": None})
    absorbed = case.merge()
    assert case.cluster.registers.siblings("wwid/1") == (), "the deletion itself is collected"
    assert [late.removed for late in absorbed.late] == [("wwid/1",)]
    rewrite_late_changes(absorbed)
    assert values(absorbed.replica, "wwid/1") == [None, {"alias": "mine"}]
    assert absorbed.replica.registers.conflicts == ["wwid/1"]


def test_a_deleted_section_is_not_restored_even_if_this_node_compacted_the_old_value(case: Case) -> None:
    stable = dict(case.old.registers.clock)
    case.write_locally({"wwid/1": {"alias": "mine"}})
    case.write_locally({"wwid/1": {"alias": "mine again"}})
    case.write_locally({"wwid/7": {"alias": "new"}})
    compact(case.old, stable)
    case.write_in_cluster({"wwid/1": None})
    absorbed = case.merge()
    assert [late.removed for late in absorbed.late] == [("wwid/1",), ()]


def test_a_concurrent_uncompacted_deletion_conflicts_too(case: Case) -> None:
    case.write_locally({"wwid/1": {"alias": "mine"}})
    absorbed = merge_with_uncompacted_deletion(case)
    assert len(case.cluster.registers.siblings("wwid/1")) == 1
    rewrite_late_changes(absorbed)
    assert values(absorbed.replica, "wwid/1") == [None, {"alias": "mine"}]


def merge_with_uncompacted_deletion(case: Case) -> MergedSnapshot:
    for value in "23":
        case.write_in_cluster({"defaults": {"x": value}})
    stable = dict(case.cluster.registers.clock)
    case.write_in_cluster({"wwid/1": None})
    compact(case.cluster, stable)
    assert case.cluster.needs_snapshot(case.old.registers.clock)
    return merge_snapshot(case.old, snapshot_of(case.cluster))


def test_a_new_section_causes_no_conflict(case: Case) -> None:
    case.write_locally({"wwid/7": {"alias": "new"}})
    absorbed = case.merge()
    assert [(late.covers, late.removed) for late in absorbed.late] == [({}, ())]
    rewrite_late_changes(absorbed)
    assert values(absorbed.replica, "wwid/7") == [{"alias": "new"}]


def test_a_section_that_came_and_went_unseen_causes_no_conflict(case: Case) -> None:
    case.write_locally({"wwid/7": {"alias": "mine"}})
    case.write_in_cluster({"wwid/7": {"alias": "theirs"}})
    case.write_in_cluster({"wwid/7": None})
    absorbed = case.merge()
    assert case.cluster.registers.siblings("wwid/7") == ()
    rewrite_late_changes(absorbed)
    assert values(absorbed.replica, "wwid/7") == [{"alias": "mine"}]


def test_a_section_recreated_after_a_seen_deletion_causes_no_conflict(case: Case) -> None:
    case.write_in_cluster({"wwid/1": None})
    case.old = case.cluster.copy()
    case.write_locally({"wwid/1": {"alias": "anew"}})
    absorbed = case.merge()
    assert case.cluster.registers.siblings("wwid/1") == ()
    rewrite_late_changes(absorbed)
    assert values(absorbed.replica, "wwid/1") == [{"alias": "anew"}]


def test_only_the_net_result_of_several_changes_is_rewritten(case: Case) -> None:
    case.write_locally({"defaults": {"x": "first"}, "wwid/7": {"alias": "7"}})
    case.write_locally({"defaults": {"x": "second"}})
    case.write_locally({"defaults": {"x": "third"}})
    absorbed = case.merge()
    assert [late.changes for late in absorbed.late] == [{"wwid/7": {"alias": "7"}}, {"defaults": {"x": "third"}}]
    assert absorbed.dropped == 1
    rewrite_late_changes(absorbed)
    assert values(absorbed.replica, "defaults") == [{"x": "third"}]


def test_a_redundant_change_is_dropped(case: Case) -> None:
    case.write_in_cluster({"defaults": {"x": "same"}, "wwid/1": None})
    case.write_locally({"defaults": {"x": "same"}})
    case.write_locally({"wwid/1": None})
    absorbed = case.merge()
    assert absorbed.late == () and absorbed.dropped == 2


def test_two_late_values_of_one_key_conflict_as_they_did(case: Case) -> None:
    other = Scribe.edit("n3", {"wwid/1": {"alias": "other"}, "wwid/7": {"alias": "other"}}, case.old.registers.clock)
    case.write_locally({"wwid/1": {"alias": "mine"}, "wwid/7": {"alias": "mine"}})
    case.old.commit(other)
    case.write_in_cluster({"wwid/1": None})
    absorbed = case.merge()
    assert [late.removed for late in absorbed.late] == [("wwid/1",), ()]
    rewrite_late_changes(absorbed)
    assert sorted(map(str, values(absorbed.replica, "wwid/1"))) == sorted(map(str, [None, {"alias": "mine"}, {"alias": "other"}]))
    assert sorted(map(str, values(absorbed.replica, "wwid/7"))) == sorted(map(str, [{"alias": "mine"}, {"alias": "other"}]))


def test_a_deletion_of_a_value_that_only_the_second_edit_saw_conflicts_with_both(case: Case) -> None:
    case.write_locally({"wwid/7": {"alias": "mine"}})
    theirs = case.write_in_cluster({"wwid/7": {"alias": "theirs"}})
    case.old.commit(theirs)
    case.write_locally({"wwid/7": {"alias": "again"}}, kind=RESOLVE, covers={"wwid/7": [theirs.dot]})
    case.write_in_cluster({"wwid/7": None})
    absorbed = case.merge()
    assert [late.removed for late in absorbed.late] == [("wwid/7",), ()]
    rewrite_late_changes(absorbed)
    assert sorted(map(str, values(absorbed.replica, "wwid/7"))) == sorted(map(str, [None, {"alias": "mine"}, {"alias": "again"}]))


def test_a_rewritten_resolution_preserves_the_same_siblings(case: Case) -> None:
    one = Scribe.edit("n1", {"defaults": {"x": "one"}}, case.cluster.registers.clock)
    two = Scribe.edit("n3", {"defaults": {"x": "two"}}, case.cluster.registers.clock)
    case.cluster.commit(one, two)
    case.old = case.cluster.copy()
    case.write_locally({"defaults": {"x": "both?"}}, kind=RESOLVE, covers={"defaults": [one.dot]})
    absorbed = case.merge()
    assert [late.covers for late in absorbed.late] == [{"defaults": (one.dot,)}]
    rewrite_late_changes(absorbed)
    assert sorted(map(str, values(absorbed.replica, "defaults"))) == ["{'x': 'both?'}", "{'x': 'two'}"]


def test_a_void_edit_stays_void(case: Case) -> None:
    write(case.old, "n3", {CLUSTER_KEY: {"id": "mine"}})
    case.write_locally({"defaults": {"x": "?"}}, kind="later")
    absorbed = case.merge()
    assert absorbed.late == () and absorbed.dropped == 2


def test_a_reused_dot_is_detected_until_it_is_compacted(case: Case) -> None:
    case.old = case.cluster.copy()
    case.write_locally({"defaults": {"x": "mine"}}, life="")
    write(case.cluster, "n2", {"defaults": {"x": "theirs"}})
    absorbed = case.merge()
    assert [late.changes for late in absorbed.late] == [{"defaults": {"x": "mine"}}]
    rewrite_late_changes(absorbed)
    assert absorbed.replica.registers.in_conflict("defaults")


def test_a_damaged_local_edit_is_neither_committed_nor_rewritten(case: Case) -> None:
    damaged = case.write_locally({"defaults": {"x": "damaged"}})
    absorbed = merge_snapshot(case.old, snapshot_of(case.cluster), {damaged.dot})
    assert absorbed.late == () and values(absorbed.replica, "defaults") == [{"x": "1"}]


def test_a_local_change_conflicts_with_two_concurrent_deletions_without_replacing_them(case: Case) -> None:
    case.write_locally({"wwid/1": {"alias": "mine"}})
    deletions = [Scribe.edit(author, {"wwid/1": None}, case.cluster.registers.clock) for author in ("n1", "n3")]
    case.cluster.commit(*deletions)
    absorbed = case.merge()
    [late] = rewrite_late_changes(absorbed)
    assert {s.dot for s in absorbed.replica.registers.siblings("wwid/1")} == {edit.dot for edit in (*deletions, late)}


def test_the_old_replica_is_left_alone(case: Case) -> None:
    case.write_locally({"defaults": {"x": "mine"}})
    before, log = case.old.registers.state_hash, list(case.old.raw_edits())
    case.merge()
    assert (case.old.registers.state_hash, list(case.old.raw_edits())) == (before, log)


# -- random histories --------------------------------------------------------------------------------------------------


def random_edit(random: Random, replica: Replica, author: str, life: str = "") -> SignedEdit:
    contested = [key for key in replica.registers.conflicts if key in KEYS]
    value = random.choice([None, {"x": "1"}, {"x": "2"}, {"x": str(random.random())}])
    if contested and random.random() < 0.4:
        key = random.choice(contested)
        dots = [s.dot for s in replica.registers.siblings(key)]
        return write(
            replica, author, {key: value}, kind=RESOLVE, covers={key: random.sample(dots, random.randint(1, len(dots)))}, life=life
        )
    return write(replica, author, dict.fromkeys(random.sample(KEYS, random.randint(1, 2)), value), life=life)


def send_some_edits(random: Random, source: Replica, target: Replica) -> None:
    """Deliver a random prefix of the edits that the target is missing."""
    raws, _ = source.edits_since(target.registers.clock, 10**9)
    for raw in raws[: random.randint(0, len(raws))]:
        target.commit(decode_edit(raw))


def lost_deletion(plain: Replica, edit: SignedEdit, key: str) -> bool:
    """Return whether the cluster deleted the key concurrently with this edit, which had seen a value for it."""
    found = plain.registers.siblings(key)
    past = RegisterMap()
    for other in plain.edits():
        if covers(edit.edit.context, other.dot):
            past.apply(other.edit)
    was_there = any(s.value is not None for s in past.siblings(key))
    return was_there and len(found) == 1 and found[0].value is None and not covers(edit.edit.context, found[0].dot)


@pytest.mark.slow
@settings(max_examples=2 * settings().max_examples)
@given(st.randoms(use_true_random=False))
def test_nothing_vanishes_overwrites_or_returns(random: Random) -> None:
    """`lean` compacts stable edits, `plain` never compacts, and `old` is a member restored from a backup."""
    plain = three_members()
    for _ in range(random.randint(0, 6)):
        random_edit(random, plain, random.choice(["n1", "n2", "n3"]))
    lean, old = plain.copy(), plain.copy()
    if random.random() < 0.5:
        compact(old)
        compact(lean)
    for _ in range(random.randint(0, 8)):
        side = plain.copy()
        edit = random_edit(random, side, random.choice(["n1", "n2"]))
        if random.random() < 0.3:  # a second one that has not seen it
            another = random_edit(random, plain, "n3")
            lean.commit(another)
        plain.commit(edit)
        lean.commit(edit)
    stable = dict(old.registers.clock)
    mine: list[SignedEdit] = []
    for _ in range(random.randint(0, 6)):
        if random.random() < 0.3 and not plain.needs_snapshot(old.registers.clock):
            send_some_edits(random, plain, old)
        mine.append(random_edit(random, old, "n2", "mine"))
        if random.random() < 0.3:
            compact(old, stable)
    compact(lean, random.choice([lean.registers.clock, stable]))
    for _ in range(random.randint(0, 2)):
        edit = random_edit(random, plain, "n1")
        lean.commit(edit)

    absorbed = merge_snapshot(old, snapshot_of(lean))
    new = absorbed.replica
    assert all(new.has(Dot(actor, counter)) for actor, counter in lean.registers.clock.items())
    arrived = new.copy()
    taken = [edit for edit in mine if new.has(edit.dot)]
    late = {change.original: change for change in absorbed.late}
    assert len(mine) == len(taken) + len(late) + absorbed.dropped
    for edit in mine:
        check_preserved(old, arrived, edit, late.get(edit.dot))

    again = rewrite_late_changes(absorbed)
    for key in KEYS:
        write_locally = {s.dot for s in new.registers.siblings(key)}
        by = [edit for edit in mine if edit.dot in late and key in late[edit.dot].changes]
        for s in lean.registers.siblings(key):
            seen = any(key in edit.edit.changes and covers(edit.edit.context, s.dot) for edit in mine)
            assert s.dot in write_locally or seen or s.value is None, "a value that no local edit had seen is still there"
        for edit in by:
            value = late[edit.dot].changes[key]
            assert value in values(new, key)
            if value is not None and lost_deletion(plain, edit, key):
                assert None in values(new, key) and new.registers.in_conflict(key), "a concurrent deletion remains as a sibling"
        if len(by) == 1 and not new.registers.in_conflict(key):
            assert new.registers.value(key) == late[by[0].dot].changes[key]
    for signed in (*taken, *again):
        assert plain.admit(signed) is Admission.READY
        plain.commit(signed)
    assert plain.registers.clock == new.registers.clock
    assert plain.registers.state_hash == new.registers.state_hash, "it makes no difference who had collected what"
    assert plain.registers.conflicts == new.registers.conflicts
    assert all(plain.registers.value(key) == new.registers.value(key) for key in KEYS)
    fresh = Scribe.replica(*new.edits(), base=new.checkpoint)
    assert fresh.registers.state_hash == new.registers.state_hash


def check_preserved(old: Replica, arrived: Replica, edit: SignedEdit, late: LateChange | None) -> None:
    """Check that each live value of the edit is in the new replica, will be rewritten, or equals the current value."""
    if arrived.has(edit.dot):
        assert late is None
        return
    for key, value in edit.edit.changes.items():
        if all(s.dot != edit.dot for s in old.registers.siblings(key)):
            assert late is None or key not in late.changes
        elif late is None or key not in late.changes:
            assert all(found == value for found in values(arrived, key)) and (value is None or values(arrived, key))
        else:
            assert late.changes[key] == value
            for dot in late.covers.get(key, ()):
                assert covers(edit.edit.context, dot), "it replaces only what the original had seen"


@pytest.mark.parametrize("kind", [CHANGE, LATE])
def test_a_late_edit_can_itself_come_late(case: Case, kind: str) -> None:
    case.write_locally({"defaults": {"x": "mine"}}, kind=kind)
    absorbed = case.merge()
    assert [late.changes for late in absorbed.late] == [{"defaults": {"x": "mine"}}]
