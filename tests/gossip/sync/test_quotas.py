"""No member uses up the log or the clock."""

from collections import Counter
from functools import partial

import pytest

import store.replica.registers
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.sync.quotas import Quotas
from store.limits import limit
from store.replica.auth.members import Role, member_value


def give(replica, edits, sender, allowances=None, now=0):
    """How many of the edits are committed."""
    intake, before = HoldbackQueue(replica, Counter()), len(replica)
    intake.offer([signed.raw for signed in edits], partial((allowances or Quotas()).try_charge, replica, sender, now))
    while batch := intake.next_batch()[0]:
        replica.commit(*batch)
        intake.on_committed()
    return len(replica) - before


def flood(s, scribe, count, **more):
    return [s.write("o", {"member/o": member_value(scribe.member("o", Role.OBSERVER)) | more}) for _ in range(count)]


def test_new_actors_are_slowed_where_their_owner_hands_them_in_and_nowhere_else(story, scribe):
    s, allowances = story(o="observer"), Quotas()
    replica, edits = s.replica(), flood(s, scribe, 200)
    assert give(replica, edits, "o", allowances) == limit("allowance") and allowances.throttled == {"o"}
    assert give(replica, edits, "o", allowances, 2_000 * limit("allowance_seconds")) == 2
    give(replica, edits, "f", allowances)
    assert all(replica.has(signed.dot) for signed in edits)


def test_large_registrations_are_slowed_at_every_level(story, scribe):
    s = story(1, o="observer")
    assert give(s.replica(), flood(s, scribe, 4, pad="x" * 700_000), "o") == 1


@pytest.mark.parametrize("bound", ["unstable_edits", "actors"])
def test_an_observer_leaves_half_to_the_others(story, scribe, tight, bound):
    s = story(o="observer")
    replica = s.replica()
    tight(bound, 20)
    for signed in flood(s, scribe, 30):
        give(replica, [signed], "o")
    assert len(replica) == len(replica.registers.clock) == 10


def test_an_admins_edit_of_members_passes_a_full_log_with_what_it_has_seen(story, scribe, tight):
    s = story(o="observer", e="editor")
    replica, (own,) = s.replica(), flood(s, scribe, 1)
    tight("unstable_edits", 2)
    assert give(replica, [own, s.write("e", {"defaults": {}})], "f") == 0
    assert give(replica, [s.write("e", {"defaults": {}}, kind="resolve")], "f") == 1
    tight("unstable_edits", 1)
    assert give(replica, [s.write("e", {"defaults": {}}, kind="resolve")], "f") == 0
    assert give(replica, [own, s.end("f", "o", own)], "f") == 2


def test_a_sibling_costs_the_same_beside_many(story, scribe, monkeypatch):
    s, calls = story(o="observer"), Counter()
    replica = s.replica()
    for name in ("_value_hash", "replaces"):
        real = getattr(store.replica.registers, name)
        monkeypatch.setattr(store.replica.registers, name, lambda *given, real=real: calls.update("x") or real(*given))
    assert give(replica, flood(s, scribe, 500), "f") == 500 and calls["x"] < 3 * 500


def test_an_edit_that_comes_again_is_counted_once(story):
    s, allowances = story(e="editor"), Quotas()
    replica, signed = s.replica(), s.write("e", {"defaults": {}})
    assert all(allowances.try_charge(replica, "e", 0, signed) for _ in range(2 * limit("allowance")))


def test_a_large_registration_does_not_pass_by_overlooking_the_level(story, scribe):
    s = story(2, o="observer")
    s.write("f", {"cluster/level": {"level": "3"}})
    assert give(s.replica(), flood(s, scribe, 1, pad="x" * 5_000), "o") == 0
