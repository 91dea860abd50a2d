"""The holdback queue: causal delivery and commit batches."""

from collections import Counter
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.sync.holdback_queue import BATCH_BYTES, HoldbackQueue
from store.limits import limit
from store.replica.auth.members import Role
from store.replica.edits import SignedEdit
from store.replica.replica import Replica
from tests.support.edits import Scribe


class Bench:
    """A holdback queue over a replica with founder `n1` and editor `n2`, and a factory for edits by `n2`."""

    def __init__(self) -> None:
        self.counters: Counter[str] = Counter()
        self.base = [Scribe.founding("n1")]
        self.base.append(Scribe.registration("n1", Scribe.member("n2", Role.EDITOR), {Scribe.actor("n1"): 1}))
        self.clock = {Scribe.actor("n1"): 2}
        self.replica: Replica = Scribe.replica(*self.base)
        self.holdback = HoldbackQueue(self.replica, self.counters)

    def chain(self, length: int, size: int = 1) -> list[SignedEdit]:
        clock = dict(self.clock)
        made = []
        for n in range(length):
            made.append(Scribe.edit("n2", {"overrides": {"text": "x" * size}}, clock))
            clock[Scribe.actor("n2")] = n + 1
        return made

    def offer(self, *edits: SignedEdit) -> int:
        return self.holdback.offer(s.raw for s in edits).bad

    def commit(self) -> tuple[SignedEdit, ...]:
        batch, _ = self.holdback.next_batch()
        for signed in batch:
            self.replica.commit(signed)
        self.holdback.on_committed()
        return batch

    def commit_all(self) -> list[SignedEdit]:
        done: list[SignedEdit] = []
        while batch := self.commit():
            done += batch
        return done


@pytest.fixture
def bench() -> Bench:
    return Bench()


@given(st.randoms(use_true_random=False), st.integers(1, 12))
def test_any_order_of_arrival_is_committed_in_causal_order(random: Any, pieces: int) -> None:
    bench = Bench()
    chain = bench.chain(12)
    arriving = list(chain) + random.sample(chain, 4)
    random.shuffle(arriving)
    committed: list[SignedEdit] = []
    for start in range(0, len(arriving), pieces):
        assert bench.offer(*arriving[start : start + pieces]) == 0
        committed += bench.commit()
    committed += bench.commit_all()
    assert committed == chain
    assert not bench.holdback.waiting


def test_one_batch_is_in_flight_at_a_time(bench: Bench) -> None:
    one, two, three = bench.chain(3)
    bench.offer(one)
    assert bench.holdback.next_batch() == ((one,), 0)
    bench.offer(one, two, three)
    assert bench.holdback.verified_dots == (two.dot, three.dot), "what is in flight is not held as well"
    assert bench.holdback.next_batch() == ((), 0)
    bench.replica.commit(one)
    bench.holdback.on_committed()
    assert bench.holdback.next_batch() == ((two, three), 0)


def test_undecodable_edits_are_counted(bench: Bench) -> None:
    assert bench.holdback.offer([b"", b"\xc1", bench.chain(1)[0].raw[:-1]]).bad == 3
    assert not bench.holdback.waiting


def test_a_committed_edit_is_not_queued_again(bench: Bench) -> None:
    assert bench.offer(*bench.base) == 0
    assert not bench.holdback.waiting


def test_a_forged_edit_is_blamed_immediately_and_never_replaces_the_real_one(bench: Bench) -> None:
    chain = bench.chain(3)
    forged = Scribe.edit("n2", {"defaults": {"evil": "1"}}, chain[1].edit.context, signer="n9")
    assert forged.dot == chain[1].dot
    assert bench.offer(forged) == 1
    assert bench.holdback.verified_dots == ()
    assert bench.offer(*chain) == 0
    assert bench.commit_all() == chain


def test_a_forgery_for_an_unknown_actor_is_replaced_by_the_real_edit(bench: Bench) -> None:
    """The forgery cannot be verified yet, so it is not advertised as held back."""
    admission = Scribe.registration("n1", Scribe.member("n3", Role.EDITOR), bench.clock)
    seen = bench.clock | {Scribe.actor("n1"): 3}
    real = Scribe.edit("n3", {"defaults": {"x": "1"}}, seen)
    forged = Scribe.edit("n3", {"defaults": {"evil": "1"}}, seen | {bytes(16): 99}, signer="n9")
    assert forged.dot == real.dot
    assert bench.offer(forged) == 0
    assert bench.holdback.verified_dots == ()
    assert bench.offer(real) == 0
    assert bench.offer(admission) == 0
    assert bench.commit_all() == [admission, real]


def test_every_edit_is_verified_once_and_not_before_there_is_room(bench: Bench) -> None:
    asked: list[bytes] = []

    def verify(key: bytes, body: bytes, signature: bytes) -> bool:
        asked.append(body)
        return bool(Scribe.verify(key, body, signature))

    bench.replica.verify = verify
    chain = bench.chain(limit("hold_back_edits") + 10)
    bench.offer(*chain[: limit("hold_back_edits")])
    bench.offer(*chain[limit("hold_back_edits") :])
    assert bench.counters["hold_back_dropped"] == 10
    assert len(asked) == limit("hold_back_edits")
    bench.commit_all()
    assert len(asked) == limit("hold_back_edits")


def test_authorization_depends_on_committed_edits(bench: Bench) -> None:
    """Two admins concurrently admit an actor. The winning admission is still being committed when the actor's edit arrives."""
    n1, n2 = Scribe.actor("n1"), Scribe.actor("n2")
    bench.replica.commit(Scribe.registration("n1", Scribe.member("n4", Role.ADMIN), bench.clock))
    base = bench.clock | {n1: 3}
    as_observer = Scribe.registration("n1", Scribe.member("n3", Role.OBSERVER), base)
    bench.replica.commit(Scribe.edit("n2", {"defaults": {"x": "1"}}, base))
    as_editor = Scribe.registration("n4", Scribe.member("n3", Role.EDITOR), base | {n2: 1})
    assert as_observer.edit.lamport < as_editor.edit.lamport
    bench.replica.commit(as_editor)
    edit = Scribe.edit("n3", {"defaults": {"x": "2"}}, base | {n1: 4, n2: 1, Scribe.actor("n4"): 1})
    bench.offer(as_observer, edit)
    assert bench.holdback.next_batch() == ((as_observer,), 0)
    bench.replica.commit(as_observer)
    bench.holdback.on_committed()
    assert bench.holdback.next_batch() == ((), 1)


def test_edits_whose_dependencies_never_arrive_can_be_dropped(bench: Bench) -> None:
    chain = bench.chain(4)
    bench.offer(chain[0], chain[1], chain[3])
    bench.holdback.purge()
    assert bench.holdback.verified_dots == (chain[0].dot, chain[1].dot)
    assert bench.holdback.has_remote_edits
    assert bench.commit_all() == chain[:2]
    assert not bench.holdback.has_remote_edits


def test_own_edits_are_not_missing(bench: Bench) -> None:
    own = Scribe.edit("n1", {"defaults": {"x": "1"}}, bench.clock)
    bench.holdback.add_own(own)
    assert not bench.holdback.has_remote_edits
    bench.holdback.next_batch()
    assert not bench.holdback.has_remote_edits
    bench.offer(*bench.chain(1))
    assert bench.holdback.has_remote_edits
    bench.holdback.on_committed()
    bench.holdback.next_batch()
    assert bench.holdback.has_remote_edits, "on its way to the disk is not here yet"


def test_an_unknown_author_that_depends_on_nothing_missing_is_refused(bench: Bench) -> None:
    stranger = Scribe.edit("n9", {"defaults": {}}, bench.clock)
    bench.offer(stranger)
    assert bench.holdback.next_batch() == ((), 1)
    assert not bench.holdback.waiting


def test_a_full_queue_accepts_the_missing_dependency(bench: Bench) -> None:
    """All edits but the first were pushed, so the queue is full when the pull delivers the first."""
    chain = bench.chain(limit("hold_back_edits") + 1)
    assert bench.offer(*chain[1:]) == 0
    assert len(bench.holdback.verified_dots) == limit("hold_back_edits")
    assert bench.commit() == ()
    assert bench.offer(*chain) == 0
    done = bench.commit_all()
    assert done == chain[: len(done)]
    assert len(done) == limit("hold_back_edits")
    assert bench.counters["hold_back_dropped"] > 0
    bench.offer(*chain)
    assert bench.commit_all() == chain[len(done) :]


def test_undeliverable_junk_does_not_block_other_edits(bench: Bench) -> None:
    junk = [Scribe.edit(f"x{n}", {"defaults": {}}, {bytes(16): 10**6}) for n in range(limit("hold_back_edits"))]
    bench.offer(*junk)
    assert len(bench.holdback._queue) == limit("hold_back_edits")
    chain = bench.chain(20)
    bench.offer(*chain)
    assert bench.commit_all() == chain


def test_the_queue_is_bounded_in_bytes(bench: Bench) -> None:
    large = limit("edit_bytes") - 2_000
    chain = bench.chain(15, size=large)
    bench.offer(*chain[1:])
    assert 0 < bench.holdback._queue_bytes <= limit("hold_back_bytes")
    assert bench.holdback._queue_bytes == sum(len(h.signed.raw) for h in bench.holdback._queue.values())
    bench.offer(chain[0])
    done = bench.commit_all()
    assert done == chain[: len(done)]
    assert done
    assert bench.holdback._queue_bytes == sum(len(h.signed.raw) for h in bench.holdback._queue.values())


def test_the_batch_size_is_bounded(bench: Bench) -> None:
    chain = bench.chain(10, size=limit("edit_bytes") - 2_000)
    bench.offer(*chain)
    first = bench.commit()
    assert sum(len(s.raw) for s in first) < BATCH_BYTES + limit("edit_bytes")
    assert first + tuple(bench.commit_all()) == tuple(chain)


def test_own_edits_come_first_and_are_counted_until_committed(bench: Bench) -> None:
    own = Scribe.edit("n1", {"defaults": {"x": "1"}}, bench.clock)
    (other,) = bench.chain(1)
    bench.offer(other)
    bench.holdback.add_own(own)
    assert bench.holdback.own_pending.total() == 1
    assert bench.holdback.next_batch()[0] == (own, other)
    assert bench.holdback.own_pending.total() == 1
    bench.holdback.on_committed()
    assert bench.holdback.own_pending.total() == 0


def test_a_failed_commit_drops_the_own_edits_queued_behind_it(bench: Bench) -> None:
    first = Scribe.edit("n1", {"defaults": {"x": "1"}}, bench.clock)
    second = Scribe.edit("n1", {"defaults": {"x": "2"}}, bench.clock | {Scribe.actor("n1"): 3})
    bench.holdback.add_own(first)
    assert bench.holdback.next_batch()[0] == (first,)
    bench.holdback.add_own(second)
    (other,) = bench.chain(1)
    bench.offer(other)
    assert bench.holdback.on_failed() == (second,)
    assert bench.holdback.own_pending.total() == 0
    assert bench.commit() == (other,), "independent edits are not affected"


def test_an_early_edit_is_accepted_only_if_it_can_be_committed_now():
    bench, signer = Bench(), Scribe.signing_key("n2")
    first, second = bench.chain(2)
    concurrent = Scribe.edit("n2", {"defaults": {}}, bench.clock, life="other")
    assert not bench.holdback.accept_early(second, signer, lambda _: True), "its predecessor is missing"
    assert not bench.holdback.accept_early(first, signer, lambda _: False), "it exceeds the quota"
    assert bench.holdback.accept_early(first, signer, lambda _: True)
    assert not bench.holdback.accept_early(concurrent, signer, lambda _: True), "a commit is in flight"
    assert bench.holdback.in_flight == (first,)
