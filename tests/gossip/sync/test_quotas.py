"""Quotas that keep one member from exhausting the log or the vector clock."""

from collections import Counter
from functools import partial

import pytest

import store.replica.registers
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.sync.quotas import Quotas
from store.limits import limit
from store.replica.auth.members import Role, member_value
from tests.support.edits import Scribe, Story


def offer(replica, edits, sender, quotas=None, now=0):
    """Offer the edits and return how many were committed."""
    intake, before = HoldbackQueue(replica, Counter()), len(replica)
    intake.offer([signed.raw for signed in edits], partial((quotas or Quotas()).try_charge, replica, sender, now))
    while batch := intake.next_batch()[0]:
        replica.commit(*batch)
        intake.on_committed()
    return len(replica) - before


def flood(s, count, **more):
    return [s.write("o", {"member/o": member_value(Scribe.member("o", Role.OBSERVER)) | more}) for _ in range(count)]


def test_new_actors_are_rate_limited_only_when_their_owner_sends_them():
    s, quotas = Story(o="observer"), Quotas()
    replica, edits = s.replica(), flood(s, 200)
    assert offer(replica, edits, "o", quotas) == limit("allowance") and quotas.throttled == {"o"}
    assert offer(replica, edits, "o", quotas, 2_000 * limit("allowance_seconds")) == 2
    offer(replica, edits, "f", quotas)
    assert all(replica.has(signed.dot) for signed in edits)


def test_large_registrations_are_rate_limited_at_every_level():
    s = Story(1, o="observer")
    assert offer(s.replica(), flood(s, 4, pad="x" * 700_000), "o") == 1


@pytest.mark.parametrize("bound", ["unstable_edits", "actors"])
def test_an_observer_leaves_half_to_the_others(tight, bound):
    s = Story(o="observer")
    replica = s.replica()
    tight(bound, 20)
    for signed in flood(s, 30):
        offer(replica, [signed], "o")
    assert len(replica) == len(replica.registers.clock) == 10


def test_an_admins_membership_edit_and_its_dependencies_pass_a_full_log(tight):
    s = Story(o="observer", e="editor")
    replica, (own,) = s.replica(), flood(s, 1)
    tight("unstable_edits", 2)
    assert offer(replica, [own, s.write("e", {"defaults": {}})], "f") == 0
    assert offer(replica, [s.write("e", {"defaults": {}}, kind="resolve")], "f") == 1
    tight("unstable_edits", 1)
    assert offer(replica, [s.write("e", {"defaults": {}}, kind="resolve")], "f") == 0
    assert offer(replica, [own, s.end("f", "o", own)], "f") == 2


def test_the_cost_of_a_sibling_does_not_grow_with_their_number(monkeypatch):
    s, calls = Story(o="observer"), Counter()
    replica = s.replica()
    for name in ("_value_hash", "replaces"):
        real = getattr(store.replica.registers, name)
        monkeypatch.setattr(store.replica.registers, name, lambda *given, real=real: calls.update("x") or real(*given))
    assert offer(replica, flood(s, 500), "f") == 500 and calls["x"] < 3 * 500


def test_an_edit_that_comes_again_is_counted_once():
    s, quotas = Story(e="editor"), Quotas()
    replica, signed = s.replica(), s.write("e", {"defaults": {}})
    assert all(quotas.try_charge(replica, "e", 0, signed) for _ in range(2 * limit("allowance")))


def test_a_large_registration_does_not_pass_by_overlooking_the_level():
    s = Story(2, o="observer")
    s.write("f", {"cluster/level": {"level": "3"}})
    assert offer(s.replica(), flood(s, 1, pad="x" * 5_000), "o") == 0
