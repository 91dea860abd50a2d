"""The replica: admission of edits, void edits, deltas for peers and checkpoints."""

import time
from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from store.limits import limit
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, MemberState, RemovalRecord, Role, member_value
from store.replica.checkpoint import Checkpoint
from store.replica.clocks import Dot, covers
from store.replica.edits import CHANGE, LATE, RESOLVE, SignedEdit, decode_edit
from store.replica.feature_level import FIRST_LEVEL, LEVEL_KEY, MAX_LEVEL, VALUE_BEATS_DELETION_LEVEL, KindSupport, level_value
from store.replica.replica import Admission, Replica
from store.replica.snapshot import make_snapshot, read_snapshot
from store.replica.snapshot_merge import merge_snapshot
from tests.support.edits import Scribe


def feed(replica: Replica, edits: Sequence[SignedEdit]) -> None:
    """Commit the edits in the given order, each as soon as it can be admitted."""
    left = list(edits)
    while left:
        ready = [s for s in left if replica.admit(s) is Admission.READY]
        assert ready, "nothing can be admitted"
        replica.commit(ready[0])
        left.remove(ready[0])


def cluster() -> tuple[list[SignedEdit], dict[bytes, int]]:
    """Return the log and clock of a cluster in which founder n1 admitted editor n2, observer n3 and admin n4."""
    log, clock = [Scribe.founding("n1")], {Scribe.actor("n1"): 1}
    for name, role in (("n2", Role.EDITOR), ("n3", Role.OBSERVER), ("n4", Role.ADMIN)):
        log.append(Scribe.registration("n1", Scribe.member(name, role), clock))
        clock = {Scribe.actor("n1"): len(log)}
    return log, clock


def test_the_founder_introduces_itself() -> None:
    replica = Scribe.replica()
    founding = Scribe.founding("n1")
    assert replica.admit(founding) is Admission.READY
    assert set(replica.commit(founding)) == {CLUSTER_KEY, "member/n1"}
    assert replica.registry.by_name["n1"].role is Role.ADMIN
    assert replica.admit(founding) is Admission.DUPLICATE
    assert len(replica) == 1
    assert replica.log_bytes == len(founding.raw)


def test_a_removed_member_stays_removed_however_the_state_is_built() -> None:
    log, _ = cluster()
    replica = Scribe.replica(*log)
    replica.note_proven_removal(Scribe.actor("n2"), RemovalRecord(MemberState.RETIRED, Dot(Scribe.actor("n1"), 9)))
    assert replica.registry.by_name["n2"].state is MemberState.RETIRED
    snapshot = read_snapshot(make_snapshot(replica), replica.cluster_id, replica.verify, {})
    for other in (replica.copy(), replica.rebuild(replica.edits(), replica.checkpoint), merge_snapshot(replica, snapshot).replica):
        assert other.registry.by_name["n2"].state is MemberState.RETIRED
        assert other.registers.state_hash == replica.registers.state_hash, "it is no edit"
    assert Scribe.replica(*log).registry.by_name["n2"].active


def test_only_the_first_edit_of_the_right_cluster_founds() -> None:
    own = {MEMBER_PREFIX + "n1": member_value(Scribe.member("n1"))}
    other = {MEMBER_PREFIX + "n1": member_value(Scribe.member("n2"))}
    right = {CLUSTER_KEY: {"id": "c1"}}
    for changes in ({CLUSTER_KEY: {"id": "another"}, **own}, {CLUSTER_KEY: None, **own}, own, right, {**right, **other}):
        assert Scribe.replica().admit(Scribe.edit("n1", changes)) is Admission.REFUSED
    replica = Scribe.replica(Scribe.founding("n1"))
    assert replica.admit(Scribe.founding("n2")) is Admission.REFUSED


def test_a_founding_edit_needs_its_own_signature() -> None:
    changes = {CLUSTER_KEY: {"id": "c1"}, MEMBER_PREFIX + "n1": member_value(Scribe.member("n1"))}
    assert Scribe.replica().admit(Scribe.edit("n1", changes, signer="n2")) is Admission.REFUSED


def test_an_edit_waits_only_for_its_causal_context() -> None:
    log, clock = cluster()
    first = Scribe.edit("n2", {"defaults": {"x": "1"}}, clock)
    second = Scribe.edit("n2", {"defaults": {"x": "2"}}, clock | {Scribe.actor("n2"): 1})
    replica = Scribe.replica(*log)
    assert replica.admit(second) is Admission.WAIT
    assert replica.admit(second, clock | {Scribe.actor("n2"): 1}) is Admission.READY  # its cause is on the way to the disk
    replica.commit(first)
    assert replica.admit(second) is Admission.READY


def test_an_author_whose_admission_is_on_its_way_waits() -> None:
    log, clock = cluster()
    edit = Scribe.edit("n2", {"defaults": {"x": "1"}}, clock)
    replica = Scribe.replica(log[0])
    assert replica.admit(edit) is Admission.WAIT
    assert replica.admit(edit, clock) is Admission.WAIT
    feed(replica, log[1:])
    assert replica.admit(edit) is Admission.READY


def test_forged_and_unknown_authors_are_refused() -> None:
    log, clock = cluster()
    replica = Scribe.replica(*log)
    forged = Scribe.edit("n2", {"defaults": {"x": "1"}}, clock, signer="n3")
    assert replica.admit(forged) is Admission.REFUSED
    assert replica.signer(forged) is None
    assert replica.was_admitted(forged.dot.actor)
    stranger = Scribe.edit("n9", {"defaults": {"x": "1"}}, clock)
    assert replica.admit(stranger) is Admission.REFUSED
    assert not replica.was_admitted(stranger.dot.actor)
    assert replica.signer(Scribe.edit("n2", {"defaults": {"x": "1"}}, clock)) == Scribe.signing_key("n2")


def test_a_changed_body_breaks_the_signature() -> None:
    log, clock = cluster()
    good = Scribe.edit("n2", {"defaults": {"x": "value"}}, clock)
    bad = decode_edit(good.raw.replace(b"value", b"other"))
    assert Scribe.replica(*log).admit(bad) is Admission.REFUSED


def test_void_edits_only_advance_the_clock() -> None:
    log, clock = cluster()
    replica = Scribe.replica(*log)
    before = replica.registers.state_hash
    edits = [
        Scribe.registration("n2", Scribe.member("n9"), clock),
        Scribe.edit("n4", {"defaults": {"x": "1"}}, clock, kind="later"),
        Scribe.edit("n2", {"defaults": {"x": "1"}, CLUSTER_KEY: None}, clock | {Scribe.actor("n2"): 1}),
    ]
    for edit in edits:
        assert replica.admit(edit) is Admission.READY
        assert replica.commit(edit) == set()
    assert replica.void_count == len(edits)
    assert replica.registers.state_hash == before
    assert "n9" not in replica.registry.by_name
    assert Scribe.actor("n9") not in replica.authors
    assert all(replica.has(edit.dot) and replica.raw(edit.dot) == edit.raw for edit in edits)


def test_an_observers_edits_are_refused() -> None:
    log, clock = cluster()
    replica = Scribe.replica(*log)
    for kind in (CHANGE, "later"):
        assert replica.admit(Scribe.edit("n3", {"defaults": {"x": "1"}}, clock, kind=kind)) is Admission.REFUSED
    early = Scribe.replica(*log[:2])
    assert (
        early.admit(Scribe.edit("n3", {"defaults": {"x": "1"}}, clock), clock) is Admission.WAIT
    )  # it may have been let in as something else


def test_an_author_that_keeps_exceeding_its_role_is_cut_off() -> None:
    log, _ = cluster()
    replica = Scribe.replica(*log)
    n2 = Scribe.actor("n2")

    def forbidden() -> SignedEdit:
        return Scribe.edit("n2", {CLUSTER_KEY: None}, replica.registers.clock, kind=CHANGE if replica.void_count % 2 else "later")

    for n in range(limit("void_edits")):
        beyond = forbidden()
        ahead = dict(replica.registers.clock)
        within = Scribe.edit("n2", {"defaults": {"x": str(n)}}, ahead | {n2: beyond.dot.counter})
        assert replica.admit(beyond) is Admission.READY
        another = Scribe.edit("n2", {CLUSTER_KEY: None}, ahead | {n2: beyond.dot.counter})
        assert replica.admit(another, ahead | {n2: beyond.dot.counter}) is Admission.WAIT, "how many were before it is not known yet"
        replica.commit(beyond)
        assert replica.admit(within) is Admission.READY
        replica.commit(within)
    assert replica.admit(forbidden()) is Admission.REFUSED
    assert Scribe.replica(*(decode_edit(raw) for raw in replica.edits_since({}, 10**9)[0])).admit(forbidden()) is Admission.REFUSED
    assert replica.admit(Scribe.edit("n2", {"defaults": {"x": "1"}}, replica.registers.clock)) is Admission.READY, "what is within is taken"
    for _ in range(2 * limit("void_edits")):
        later = Scribe.edit("n4", {"defaults": {"x": "1"}}, replica.registers.clock, kind="later")
        assert replica.admit(later) is Admission.READY, "a later version may know it"
        replica.commit(later)


def test_a_known_signer_is_not_asked_for_again() -> None:
    log, clock = cluster()
    asked = []

    def verify(key: bytes, body: bytes, signature: bytes) -> bool:
        asked.append(key)
        return bool(Scribe.verify(key, body, signature))

    replica = Replica("c1", verify, log)
    edit = Scribe.edit("n2", {"defaults": {"x": "1"}}, clock)
    assert replica.admit(edit, None, Scribe.signing_key("n2")) is Admission.READY
    assert asked == []
    forged = Scribe.edit("n2", {"defaults": {"x": "1"}}, clock, signer="n4")
    assert replica.admit(forged, None, Scribe.signing_key("n4")) is Admission.REFUSED


def test_a_batch_reads_only_the_names_that_it_touches_and_once(monkeypatch: pytest.MonkeyPatch) -> None:
    from store.replica.auth import members as module

    reads: list[str] = []
    original = module.resolve_member
    monkeypatch.setattr(module, "resolve_member", lambda name, *rest: reads.append(name) or original(name, *rest))
    log, clock = cluster()
    replica = Scribe.replica(*log)
    n1 = Scribe.actor("n1")
    batch = [Scribe.registration("n1", Scribe.member(f"x{n}"), clock | {n1: len(log) + n}) for n in range(20)]
    reads.clear()
    assert replica.commit(*batch) == {f"member/x{n}" for n in range(20)}
    assert sorted(reads) == sorted(f"x{n}" for n in range(20))
    assert len(replica.registry.by_name) == len(log) + 20
    reads.clear()
    replica.commit(Scribe.edit("n1", {"defaults": {"x": "1"}}, replica.registers.clock))
    assert reads == []


@given(st.randoms(use_true_random=False), st.booleans())
def test_every_order_voids_the_same_edits(random: Any, swap: bool) -> None:
    """Two admins concurrently admit one actor with different roles, and a third is demoted. All nodes must still agree."""
    log, clock = cluster()
    n1, n2, n4, x = (Scribe.actor(name) for name in ("n1", "n2", "n4", "x"))
    roles = (Role.ADMIN, Role.EDITOR) if swap else (Role.EDITOR, Role.ADMIN)
    by_n1 = Scribe.registration("n1", Scribe.member("x", roles[0]), clock)
    by_n4 = Scribe.registration("n4", Scribe.member("x", roles[1]), clock)
    saw_n1, saw_n4 = clock | {n1: 5}, clock | {n4: 1}
    edits = [
        by_n1,
        by_n4,
        Scribe.edit("x", {CLUSTER_KEY: {"id": "c1", "from": "x"}}, saw_n4),
        Scribe.edit("x", {CLUSTER_KEY: {"id": "c1", "from": "x, later"}, "defaults": {"x": "1"}}, saw_n1 | {n4: 1, x: 1}),
        Scribe.registration("n1", Scribe.member("n2", Role.ADMIN), saw_n1),
        Scribe.edit("n2", {"defaults": {"x": "2"}}, saw_n1 | {n1: 6}),
        Scribe.registration("n2", Scribe.member("n8"), saw_n1 | {n1: 6, n2: 1}),
    ]
    expected = Scribe.replica(*log)
    feed(expected, edits)
    shuffled = list(edits)
    random.shuffle(shuffled)
    replica = Scribe.replica(*log)
    feed(replica, shuffled)
    assert replica.registers.clock == expected.registers.clock
    assert replica.registers.state_hash == expected.registers.state_hash
    assert replica.void_count == expected.void_count
    assert replica.registry.by_name == expected.registry.by_name
    assert "n8" not in replica.registry.by_name  # a role counts as it was when its actor was let in


def test_retired_is_final_even_for_a_later_edit() -> None:
    log, clock = cluster()
    n1 = Scribe.actor("n1")
    replica = Scribe.replica(*log)
    replica.commit(Scribe.registration("n1", Scribe.member("n2", Role.EDITOR, MemberState.RETIRED), clock))
    replica.commit(Scribe.registration("n1", Scribe.member("n2", Role.EDITOR), clock | {n1: 5}))
    assert replica.registry.by_name["n2"].state is MemberState.RETIRED
    replica.commit(Scribe.registration("n1", Scribe.member("n2", actor="n2 again"), clock | {n1: 6}))
    assert replica.registry.by_name["n2"].active


def test_relayed_edits_of_a_retired_author_are_accepted() -> None:
    log, clock = cluster()
    replica = Scribe.replica(*log)
    replica.commit(Scribe.registration("n1", Scribe.member("n2", Role.EDITOR, MemberState.RETIRED), clock))
    late = Scribe.edit("n2", {"defaults": {"x": "1"}}, clock)
    assert replica.admit(late) is Admission.READY
    assert replica.commit(late) == {"defaults"}


def test_a_name_that_two_sponsors_assigned_is_contested_on_every_node() -> None:
    log, clock = cluster()
    n1 = Scribe.actor("n1")
    one = Scribe.registration("n1", Scribe.member("n7", actor="one"), clock)
    two = Scribe.registration("n4", Scribe.member("n7", actor="two"), clock)
    moved = Scribe.registration("n1", Scribe.member("n7", Role.OBSERVER, actor="one"), clock | {n1: 5})
    pictures = []
    for order in ([one, two, moved], [two, one, moved], [one, moved, two]):
        replica = Scribe.replica(*log)
        feed(replica, order)
        pictures.append((replica.registry.by_name["n7"].actor, tuple(m.actor for m in replica.registry.contested)))
        assert replica.registers.conflicts == ["member/n7"]
    assert len(set(pictures)) == 1
    holder, losers = pictures[0]
    assert {holder, *losers} == {Scribe.actor("one"), Scribe.actor("two")}


def history(edits: int) -> tuple[Replica, list[SignedEdit]]:
    log, clock = cluster()
    for n in range(edits):
        author = ("n1", "n2", "n4")[n % 3]
        log.append(Scribe.edit(author, {f"wwid/{n}": {"alias": "x" * (n % 50)}}, clock))
        clock = clock | {Scribe.actor(author): log[-1].edit.counter}
    return Scribe.replica(*log), log


@pytest.mark.parametrize("budget", [0, 1, 300, 600, 5_000, 10**9])
def test_since_makes_progress_under_every_budget(budget: int) -> None:
    source, log = history(40)
    replica = Scribe.replica()
    rounds = 0
    more = True
    while more:
        raws, more = source.edits_since(replica.registers.clock, budget)
        assert raws, "more was promised"
        assert len(raws) == 1 or sum(map(len, raws)) <= budget
        for raw in raws:
            signed = decode_edit(raw)
            assert replica.admit(signed) is Admission.READY  # causal order within and between deltas
            replica.commit(signed)
        rounds += 1
    assert replica.registers.state_hash == source.registers.state_hash
    assert rounds <= len(log)
    assert source.edits_since(replica.registers.clock, budget) == ([], False)


def test_since_omits_edits_that_the_peer_already_has() -> None:
    source, log = history(9)
    held = [log[5].dot, log[9].dot]
    raws, more = source.edits_since({}, 10**9, exclude=held)
    assert not more
    assert [decode_edit(raw).dot for raw in raws] == [s.dot for s in log if s.dot not in held]


def test_since_of_a_vector_that_is_ahead_is_empty() -> None:
    source, _ = history(5)
    ahead = dict.fromkeys(source.registers.clock, 2**53) | {bytes(16): 7}
    assert source.edits_since(ahead, 1000) == ([], False)


def test_since_at_every_budget() -> None:
    """The result is the longest prefix within the budget, or one oversized edit, and it reports whether more edits remain."""
    source, log = history(12)
    for start in (0, 5, len(log) - 1):
        vector = Scribe.replica(*log[:start]).registers.clock
        sizes = [len(signed.raw) for signed in log[start:]]
        for budget in range(1, sum(sizes) + 2):
            raws, more = source.edits_since(vector, budget)
            assert raws == [signed.raw for signed in log[start : start + len(raws)]]
            taken = sum(sizes[: len(raws)])
            assert taken <= budget or len(raws) == 1
            assert more is (len(raws) < len(sizes))
            assert not more or taken + sizes[len(raws)] > budget


def test_the_cost_of_since_is_proportional_to_its_result() -> None:
    """An up-to-date peer costs one lookup per actor, regardless of the length of the log."""
    source, _ = history(3000)
    clock = dict(source.registers.clock)
    began = time.process_time()
    for _ in range(1000):
        source.edits_since(clock, 1000)
    assert time.process_time() - began < 0.5


def test_the_log_gives_the_bytes_back() -> None:
    source, log = history(5)
    for signed in log:
        assert source.has(signed.dot)
        assert source.raw(signed.dot) == signed.raw
        assert source.signed(signed.dot) == signed
    assert list(source.edits()) == log
    assert list(source.raw_edits()) == [signed.raw for signed in log]
    missing = Dot(Scribe.actor("n1"), 999)
    assert not source.has(missing)
    assert source.raw(missing) is None
    assert source.raw(Dot(bytes(16), 1)) is None
    assert source.signed(missing) is None


def test_a_log_with_a_gap_is_refused() -> None:
    _, log = history(5)
    with pytest.raises(ValueError, match="before its dependencies"):
        Scribe.replica(*log[:3], *log[4:])


def test_known_kinds_are_the_ones_that_are_applied() -> None:
    log, clock = cluster()
    replica = Scribe.replica(*log)
    for kind, void in ((CHANGE, False), (RESOLVE, False), (LATE, False), ("later", True)):
        assert replica.is_void(Scribe.edit("n1", {"defaults": {"x": "1"}}, clock, kind=kind)) is void


# -- checkpoints -------------------------------------------------------------------------------------------------------


def compacted(replica: Replica) -> Replica:
    compaction = replica.plan_compaction(replica.registers.clock)
    assert compaction is not None
    replica.apply_compaction(compaction)
    return replica


def replica_with_deletion() -> tuple[Replica, SignedEdit]:
    """Return a replica in which a section was created and deleted, and the deletion."""
    replica, _ = history(3)
    for value in ({"alias": "a"}, {"alias": "b"}, None):
        replica.commit(Scribe.edit("n1", {"wwid/x": value}, replica.registers.clock, lamport=replica.registers.lamport + 1))
    deletion = replica.signed(replica.registers.siblings("wwid/x")[0].dot)
    assert deletion is not None
    return replica, deletion


def test_a_stable_deletion_is_compacted() -> None:
    replica, deletion = replica_with_deletion()
    before, size = replica.registers.state_hash, replica.log_bytes
    compaction = replica.plan_compaction(replica.registers.clock)
    assert compaction is not None
    assert len(compaction.removed) == 3 and deletion.dot in compaction.removed
    replica.apply_compaction(compaction)
    assert (len(list(replica.edits())), replica.log_bytes) == (len(replica), size - compaction.bytes)
    assert replica.registers.state_hash == before
    assert replica.registers.siblings("wwid/x") == ()
    assert replica.has(deletion.dot) and replica.raw(deletion.dot) is None
    assert replica.admit(deletion) is Admission.DUPLICATE
    assert replica.plan_compaction(replica.registers.clock) is None


def test_unstable_edits_are_not_compacted() -> None:
    replica, deletion = replica_with_deletion()
    n1 = Scribe.actor("n1")
    stable = replica.registers.clock | {n1: deletion.dot.counter - 1}
    compaction = replica.plan_compaction(stable)
    assert compaction is not None
    assert [dot.counter for dot in compaction.removed] == [deletion.dot.counter - 2]  # the last value before it stays as long as it does
    replica.apply_compaction(compaction)
    assert replica.stable_clock == stable
    assert not replica.needs_snapshot(stable) and replica.needs_snapshot({}) and not replica.needs_snapshot(replica.registers.clock)
    assert replica.edits_since(stable, 1000) == ([deletion.raw], False)
    assert replica.edits_since({}, 10**9) == ([], False)


def test_a_stable_clock_beyond_the_own_clock_is_capped() -> None:
    replica, _ = replica_with_deletion()
    compaction = replica.plan_compaction({actor: counter + 100 for actor, counter in replica.registers.clock.items()} | {bytes(16): 5})
    assert compaction is not None
    assert compaction.checkpoint.floor == compaction.checkpoint.clock == replica.registers.clock


def test_nothing_is_compacted_while_an_edit_has_an_unknown_kind() -> None:
    replica, _ = replica_with_deletion()
    replica.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(MAX_LEVEL + 1)}, replica.registers.clock))
    replica.commit(Scribe.edit("n1", {"defaults": {"x": "1"}}, replica.registers.clock, kind="later"))
    assert replica.unknown_kinds == 1
    assert replica.plan_compaction(replica.registers.clock) is None
    with pytest.raises(ValueError, match="unknown kind"):
        replica.with_restored_deletions({})


def unknown_kind_edits() -> tuple[list[SignedEdit], SignedEdit, SignedEdit, list[SignedEdit]]:
    """Return a membership log, an edit of an unknown kind, another that has seen everything, and two level raises.

    The level raises are concurrent with the first unknown edit.
    """
    log, clock = cluster()
    impossible = Scribe.edit("n2", {"defaults": {"x": "?"}}, clock, kind="later")
    raises = []
    for level in (MAX_LEVEL + 1, MAX_LEVEL + 2):
        raises.append(Scribe.edit("n1", {LEVEL_KEY: level_value(level)}, clock))
        clock = clock | {Scribe.actor("n1"): raises[-1].edit.counter}
    later = Scribe.edit("n2", {"defaults": {"x": "!"}}, clock | {Scribe.actor("n2"): 1}, kind="later")
    return log, impossible, later, raises


@pytest.mark.parametrize("first", [True, False])
def test_an_unknown_kind_is_classified_by_the_level_in_its_causal_past(first: bool) -> None:
    log, impossible, later, raises = unknown_kind_edits()
    replica = Scribe.replica(*log)
    feed(replica, [impossible, *raises] if first else [*raises, impossible])
    assert replica.kind_support(impossible) is KindSupport.IMPOSSIBLE and replica.is_void(impossible)
    assert (replica.unknown_kinds, replica.void_count, replica.registers.value("defaults")) == (0, 1, None)
    replica.commit(later)
    assert replica.kind_support(later) is KindSupport.LATER and replica.is_void(later)
    assert (replica.unknown_kinds, replica.void_count, replica.registers.value("defaults")) == (1, 2, None)
    assert replica.copy().kind_support(later) is KindSupport.LATER


def test_the_level_history_survives_compaction_and_a_snapshot() -> None:
    log, impossible, later, raises = unknown_kind_edits()
    replica = Scribe.replica(*log, *raises, impossible)
    replica.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(MAX_LEVEL + 3)}, replica.registers.clock))
    replica.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(FIRST_LEVEL)}, replica.registers.clock))
    compacted(replica)
    assert replica.raw(impossible.dot) is None and replica.void_count == 0
    snapshot = read_snapshot(make_snapshot(replica), "c1", Scribe.verify, {})
    for again in (
        replica,
        Scribe.replica(*replica.edits(), base=replica.checkpoint),
        Replica("c1", Scribe.verify, snapshot.log, snapshot.checkpoint),
    ):
        assert all(again.raw(raised.dot) for raised in raises)
        again.commit(Scribe.edit("n2", {"defaults": {"x": "?"}}, again.registers.clock, kind="later"))
        assert again.unknown_kinds == 1
        assert again.kind_support(later) is KindSupport.LATER and again.kind_support(impossible) is KindSupport.IMPOSSIBLE


def test_raising_the_level_reports_the_keys_whose_winner_changes() -> None:
    replica, deletion = replica_with_deletion()
    past = dict(replica.registers.clock) | {deletion.dot.actor: deletion.dot.counter - 1}
    replica.commit(Scribe.edit("n4", {"wwid/x": {"alias": "c"}}, past, lamport=1))
    assert replica.registers.in_conflict("wwid/x") and replica.registers.value("wwid/x") is None
    restarted = Replica("c1", Scribe.verify, replica.edits(), replica.current_checkpoint())
    raised = Scribe.edit("n1", {LEVEL_KEY: level_value(VALUE_BEATS_DELETION_LEVEL)}, replica.registers.clock)
    for one in (replica, restarted):
        assert one.commit(raised) == {LEVEL_KEY, "wwid/x"}
        assert one.registers.value("wwid/x") == {"alias": "c"}
        assert one.level_at(past) == FIRST_LEVEL and one.level_at(one.registers.clock) == one.registers.level == VALUE_BEATS_DELETION_LEVEL


def test_only_an_authorized_member_can_raise_the_level() -> None:
    log, _ = cluster()
    replica = Scribe.replica(*log)
    for kind in (CHANGE, "later"):
        replica.commit(Scribe.edit("n2", {LEVEL_KEY: level_value(MAX_LEVEL + 1)}, replica.registers.clock, kind=kind))
    replica.commit(Scribe.edit("n1", {LEVEL_KEY: level_value(MAX_LEVEL + 1)}, replica.registers.clock, kind="later"))
    replica.commit(Scribe.edit("n2", {"defaults": {"x": "?"}}, replica.registers.clock, kind="later"))
    assert (replica.unknown_kinds, replica.void_count) == (0, 4)


def test_impossible_edits_in_a_snapshot_are_void() -> None:
    log, impossible, _, _ = unknown_kind_edits()
    replica = Scribe.replica(*log, impossible)
    snapshot = read_snapshot(make_snapshot(replica), "c1", Scribe.verify, {})
    assert snapshot.checkpoint == replica.current_checkpoint() and snapshot.checkpoint.voids == (impossible.dot,)
    again = Replica("c1", Scribe.verify, snapshot.log, snapshot.checkpoint)
    assert (again.void_count, again.unknown_kinds, again.registers.value("defaults")) == (1, 0, None)


def test_a_plan_for_another_state_is_not_carried_out() -> None:
    replica, _ = replica_with_deletion()
    compaction = replica.plan_compaction(replica.registers.clock)
    assert compaction is not None
    replica.commit(Scribe.edit("n1", {"defaults": {"x": "1"}}, replica.registers.clock))
    with pytest.raises(ValueError, match="another state"):
        replica.apply_compaction(compaction)


def test_a_checkpoint_authorizes_an_author_as_its_admission_does() -> None:
    replica, _ = replica_with_deletion()
    forbidden = Scribe.edit("n2", {CLUSTER_KEY: None}, replica.registers.clock)
    replica.commit(forbidden)
    compacted(replica)
    assert replica.raw(forbidden.dot) is None
    again = Replica("c1", Scribe.verify, replica.edits(), replica.checkpoint)
    for one in (replica, again):
        assert one.admit(Scribe.edit("n2", {"defaults": {"x": "1"}}, one.registers.clock)) is Admission.READY
        assert one.admit(Scribe.edit("n2", {"defaults": {"x": "1"}}, one.registers.clock, signer="n4")) is Admission.REFUSED
        assert one.admit(Scribe.edit("n3", {"defaults": {"x": "1"}}, one.registers.clock)) is Admission.REFUSED
        assert one._authors.unauthorized == {Scribe.actor("n2"): (forbidden.dot,)}


def test_a_mismatched_checkpoint_and_log_are_refused() -> None:
    replica, _ = replica_with_deletion()
    stable = dict(replica.registers.clock)
    replica.commit(Scribe.edit("n1", {"defaults": {"x": "1"}}, replica.registers.clock))
    compaction = replica.plan_compaction(stable)
    assert compaction is not None
    replica.apply_compaction(compaction)
    log, base = list(replica.edits()), replica.checkpoint
    assert base is not None
    assert Replica("c1", Scribe.verify, log, base).registers.state_hash == replica.registers.state_hash
    live = replica.registers.siblings("wwid/0")[0].dot
    for wrong, what in (
        (log[:-1], "above the stable clock"),
        ([s for s in log if s.dot != live], "current value"),
        ([*log, log[-1]], "follow"),
        (log[::-1], "follow"),
        ([], "above the stable clock"),
    ):
        with pytest.raises(ValueError, match=what):
            Replica("c1", Scribe.verify, wrong, base)
    with pytest.raises(ValueError, match="before its dependencies"):
        Replica("c1", Scribe.verify, log)
    assert len(Replica("c1", Scribe.verify, (), Checkpoint())) == 0


def test_a_compacted_deletion_can_be_restored() -> None:
    replica, deletion = replica_with_deletion()
    replica.commit(Scribe.edit("n1", {"defaults": {"x": "1"}}, replica.registers.clock))
    never = replica.copy()
    past = dict(replica.registers.clock) | {deletion.dot.actor: deletion.dot.counter - 1}
    unseen = Scribe.edit("n4", {"wwid/x": {"alias": "c"}}, past)
    compacted(replica)
    for one in (replica, never):
        one.commit(unseen)
    assert replica.registers.state_hash != never.registers.state_hash
    assert not replica.registers.in_conflict("wwid/x")
    size = len(replica)
    back = replica.with_restored_deletions({"wwid/x": deletion})
    assert back.registers.state_hash == never.registers.state_hash
    assert back.registers.siblings("wwid/x") == never.registers.siblings("wwid/x")
    assert back.registers.clock == replica.registers.clock and back.stable_clock == replica.stable_clock
    assert back.raw(deletion.dot) == deletion.raw
    assert (len(replica), len(back)) == (size, size + 1)
    assert Replica("c1", Scribe.verify, back.edits(), back.checkpoint).registers.state_hash == back.registers.state_hash
    assert back.with_restored_deletions({"wwid/x": deletion}).registers.state_hash == back.registers.state_hash
    order = [signed.dot for signed in back.edits()]
    later = [signed.dot for signed in back.edits() if covers(signed.edit.context, deletion.dot)]
    assert later and all(order.index(deletion.dot) < order.index(dot) for dot in later)
    assert back.plan_compaction(back.registers.clock) is None, "it does not stand alone"


def test_a_deletion_that_was_replaced_is_not_restored() -> None:
    replica, deletion = replica_with_deletion()
    compacted(replica)
    replica.commit(Scribe.edit("n1", {"wwid/x": {"alias": "anew"}}, replica.registers.clock))
    assert replica.with_restored_deletions({"wwid/x": deletion}).registers.state_hash == replica.registers.state_hash


def test_only_a_known_deletion_is_restored() -> None:
    replica, deletion = replica_with_deletion()
    past = Scribe.replica(*list(replica.edits())[:-1]).registers.clock
    compacted(replica)
    ahead = Scribe.edit("n1", {"wwid/x": None}, replica.registers.clock)
    forged = Scribe.edit("n1", {"wwid/y": None}, past, signer="n2")
    void = Scribe.edit("n2", {CLUSTER_KEY: None}, past)
    for key, wrong in (("wwid/y", deletion), ("wwid/x", ahead), ("wwid/y", forged), (CLUSTER_KEY, void)):
        with pytest.raises(ValueError, match="change"):
            replica.with_restored_deletions({key: wrong})


def test_a_copy_is_independent() -> None:
    replica, _ = replica_with_deletion()
    copy = replica.copy()
    before = list(replica.raw_edits())
    compacted(copy)
    copy.commit(Scribe.registration("n1", Scribe.member("n9"), copy.registers.clock))
    assert list(replica.raw_edits()) == before
    assert "n9" not in replica.registry.by_name and not replica.was_admitted(Scribe.actor("n9"))
    assert (replica.checkpoint, dict(replica.stable_clock)) == (None, {})
    assert replica.registers.siblings("wwid/x") != ()


def large(edits: int, keys: int, members: int = 1) -> list[SignedEdit]:
    """Return a long history by one author."""
    log = [Scribe.founding("n1")]
    n1 = Scribe.actor("n1")
    for n in range(1, members):
        log.append(Scribe.registration("n1", Scribe.member(f"m{n}"), {n1: len(log)}))
    for n in range(edits):
        log.append(Scribe.edit("n1", {f"wwid/{n % keys}": {"alias": str(n)}}, {n1: len(log)}))
    return log


@pytest.mark.slow
def test_the_replica_is_fast_at_its_limits() -> None:
    """The bounds are loose on purpose: they only catch quadratic behaviour."""
    log = large(100_000, 4_096)
    replica = Scribe.replica(*log)
    began = time.process_time()
    compaction = replica.plan_compaction(replica.registers.clock)
    planned = time.process_time() - began
    assert compaction is not None
    assert len(compaction.removed) == 100_000 - 4_096
    began = time.process_time()
    replica.apply_compaction(compaction)
    assert planned < 1
    assert time.process_time() - began < 1
    assert len(replica) == 4_097


def test_one_of_many_members_is_changed_quickly() -> None:
    log = large(0, 1, limit("members"))
    replica = Scribe.replica(*log)
    began = time.process_time()
    for n in range(20):
        member = Scribe.member(f"m{n + 1}", state=MemberState.LEFT)
        replica.commit(Scribe.registration("n1", member, replica.registers.clock))
    assert (time.process_time() - began) / 20 < 0.02
    assert len(replica.registry.active) == limit("members") - 20


def test_a_log_that_repeats_an_edit_is_refused():
    founding = Scribe.founding("n1")
    change = Scribe.edit("n1", {"defaults": {}}, {Scribe.actor("n1"): 1})
    with pytest.raises(ValueError, match="already in the log"):
        Scribe.replica(founding, change, change)


def test_a_compacted_log_without_the_admission_of_a_member_is_refused():
    replica = Scribe.replica(Scribe.founding("n1"))
    admission = Scribe.registration("n1", Scribe.member("n2"), dict(replica.registers.clock))
    replica.commit(admission)
    for changes in ({"member/n2": member_value(Scribe.member("n2")) | {"endpoint": "tcp://moved:7946"}}, {"defaults": None}):
        replica.commit(Scribe.edit("n1", changes, dict(replica.registers.clock)))
    replica.apply_compaction(replica.plan_compaction(replica.registers.clock))
    with pytest.raises(ValueError, match="added a node is missing"):
        replica.rebuild([signed for signed in replica.edits() if signed != admission], replica.checkpoint)


def test_a_checkpoint_that_takes_a_value_from_an_edit_of_another_key_is_refused():
    founding = Scribe.founding("n1")
    checkpoint = Scribe.replica(founding).current_checkpoint()
    checkpoint.siblings["defaults"] = (founding.dot,)
    with pytest.raises(ValueError, match="current value of defaults"):
        Scribe.replica(founding, base=checkpoint)


def test_a_void_deletion_is_not_restored():
    log, clock = cluster()
    void = Scribe.edit("n2", {CLUSTER_KEY: None}, clock)
    with pytest.raises(ValueError, match="unauthorized"):
        Scribe.replica(*log, void).with_restored_deletions({CLUSTER_KEY: void})


def test_a_value_or_an_uncommitted_edit_is_not_restored_as_a_deletion():
    log, clock = cluster()
    value = Scribe.edit("n1", {"wwid/x": {}}, clock)
    same_dot = Scribe.edit("n1", {"wwid/x": None}, clock)
    uncommitted = Scribe.edit("n4", {"wwid/x": None}, clock)
    for wrong in (value, same_dot, uncommitted):
        with pytest.raises(ValueError, match="not a known deletion"):
            Scribe.replica(*log, value).with_restored_deletions({"wwid/x": wrong})
