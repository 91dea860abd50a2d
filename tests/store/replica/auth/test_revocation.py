"""Revocation of the edits of removed members, in every delivery order."""

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from store.limits import limit
from store.replica.auth.authorization import proven_removal
from store.replica.auth.key_rotation import replacement_value
from store.replica.auth.members import MemberState, Role, member_value, retirement_value
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY, CONFIRMATION_VALUE
from store.replica.feature_level import LEVEL_KEY, level_value
from store.replica.replica import Admission
from store.replica.snapshot import make_snapshot, read_snapshot
from store.replica.snapshot_merge import merge_snapshot
from tests.support.edits import Scribe, Story

LUN = "wwid/1"
GOOD, BAD = {"alias": "good"}, {"alias": "bad"}


def active(replica):
    return "".join(member.name for member in replica.registry.active)


@pytest.mark.parametrize("evict", [False, True])
def test_an_edit_that_has_seen_the_removal_of_its_author_is_void(evict):
    s = Story(a="admin", t="admin")
    for ending in (s.end("f", "t", evict=evict), s.end("a", "t", evict=evict)):
        s.write("t", {LUN: BAD}, ending)
    assert s.replica().registers.value(LUN) is None


def test_edits_concurrent_with_a_retirement_stay_valid():
    s = Story(t="editor")
    s.end("f", "t", evict=False)
    s.write("t", {LUN: GOOD})
    assert s.replica().registers.value(LUN) == GOOD


def test_a_removal_at_a_lower_feature_level_keeps_its_meaning():
    s = Story(2, t="editor")
    raised = s.write("f", {LEVEL_KEY: level_value(3)}, s.end("f", "t"))
    s.write("t", {LUN: BAD}, raised)
    assert s.replica().registers.value(LUN) == BAD


def test_an_eviction_revokes_concurrent_edits_and_admissions():
    s = Story(t="admin")
    seen = s.write("t", {LUN: GOOD})
    s.end("f", "t", seen)
    puppet = s.admit("t", "p", seen)
    forged = s.write("p", {LUN: BAD}, puppet)
    s.end("p", "f", puppet, evict=False)
    replica = s.replica()
    assert (replica.registers.value(LUN), active(replica)) == (GOOD, "f")
    assert replica.registry.by_name["p"].state is MemberState.RETIRED and replica.unconfirmed == {forged.dot: (LUN,)}


def test_level_changes_and_unknown_edits_are_revoked_too():
    s = Story(t="admin")
    s.write("t", {LUN: BAD}, s.write("t", {LEVEL_KEY: level_value(99)}), kind="later")
    s.end("f", "t")
    assert (s.replica().registers.level, s.replica().unknown_kinds) == (3, 0)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("evictions", "left"),
    [("ab ba", "acf"), ("fa af", "bcf"), ("ab bc ca", "acf"), ("ab ba ca", "bcf"), ("bc cb ba af fa", "bf")],
)
def test_the_senior_admin_wins_mutual_evictions(evictions, left):
    s = Story(a="admin", b="admin", c="admin")
    for author, name in evictions.split():
        s.end(author, name)
    assert active(s.replica()) == left


def test_a_small_lamport_number_gives_no_seniority():
    s = Story(a="admin", t="admin")
    s.end("p", "a", s.write("t", {"member/p": member_value(Scribe.member("p"))}, lamport=1))
    s.end("a", "t")
    assert active(s.replica()) == "af"


def test_a_decoy_registration_does_not_protect_an_admin():
    s, decoy = Story(t="admin"), Scribe.member("t", actor="decoy")
    evicted = s.write("f", {"member/t": retirement_value(decoy, evicted=True)}, s.write("t", {"member/t": member_value(decoy)}))
    s.end("t", "f", evicted)
    assert active(s.replica()) == "f"


def test_an_evicted_admin_cannot_give_a_member_another_key():
    s = Story(t="admin")
    hijacked = msgspec.structs.replace(Scribe.member("a"), signing_key=Scribe.signing_key("t"))
    seen = s.admit("f", "a"), s.write("t", {"member/a": member_value(hijacked)}, lamport=1), s.end("f", "t")
    s.write("a", {LUN: GOOD}, *seen)
    assert s.replica().registers.value(LUN) == GOOD


@pytest.mark.parametrize(
    ("author", "changes", "settles"),
    [("f", {CONFIRMATION_KEY: CONFIRMATION_VALUE}, True), ("f", {LUN: BAD}, True), ("e", {LUN: GOOD}, False)],
)
def test_an_admin_that_has_seen_a_revocation_can_confirm_it(author, changes, settles):
    s = Story(t="editor", e="editor")
    forged, evicted = s.write("t", {LUN: BAD}), s.end("f", "t")
    s.write("f", {CONFIRMATION_KEY: CONFIRMATION_VALUE}, evicted)
    assert s.replica().plan_compaction(s.clock(*s.log)) is None
    s.write(author, changes, forged, evicted)
    assert bool(s.replica().unconfirmed) is not settles


def test_a_returning_node_does_not_rewrite_revoked_edits():
    s = Story(t="editor")
    away = Scribe.replica(*s.log, Scribe.edit("t", {LUN: BAD}, s.clock()))
    s.write("f", {"defaults": None}, s.end("f", "t"))
    others = s.replica()
    others.apply_compaction(others.plan_compaction(others.registers.clock))
    absorbed = merge_snapshot(away, read_snapshot(make_snapshot(others), Scribe.cluster, Scribe.verify, {}))
    assert not absorbed.late and absorbed.replica.registers.value(LUN) is None


def test_a_value_is_attributed_to_its_signer():
    s = Story(t="editor")
    s.write("t", {LUN: BAD}, name="f")
    assert s.replica().registers.winner(LUN).author == s.by_snapshot(s.replica()).registers.winner(LUN).author == "t"


@pytest.mark.parametrize(("level", "verdict"), [(2, Admission.READY), (3, Admission.REFUSED)])
def test_an_own_registration_has_a_size_limit(level, verdict):
    s = Story(level, o="observer")
    large = member_value(Scribe.member("o", Role.OBSERVER)) | {"pad": "x" * limit("registration_bytes")}
    assert s.replica().admit(s.write("o", {"member/o": large})) is verdict


@pytest.mark.slow
@settings(max_examples=5 * settings().max_examples)
@given(random=st.randoms(use_true_random=False))
def test_revocation_is_independent_of_order_and_compaction(random):
    s, authors = Story(a="admin", b="admin"), {"f": (), "a": (), "b": ()}

    def act(*stable):
        author = random.choice(sorted(authors))
        seen = (*stable, *authors[author], *random.sample(s.log, random.randint(0, 3)))
        what, keys = random.randrange(8), random.sample(["wwid/1", "wwid/2", "wwid/3"], random.randint(1, 2))
        changes = {key: random.choice([None, GOOD, BAD]) for key in keys}
        if what < 2 and stable:
            name = random.choice(sorted(authors.keys() - {author}))
            s.end(author, name, *seen, *authors[name], evict=random.random() < 0.8)
        elif what == 2:
            name = f"p{len(s.log)}"
            authors[name] = (s.admit(author, name, *seen),)
        elif what == 3:
            s.write(author, changes, *seen, kind="resolve", covers={keys[0]: [random.choice(s.log).dot]})
        else:
            s.write(author, changes, *seen)

    for _ in range(10):
        act()
    collecting, count, stable = Scribe.replica(*s.log), len(s.log), random.sample(s.log, 3)
    for part in (stable[:1], stable):
        if (collection := collecting.plan_compaction(s.clock(*part))) is not None:
            collecting.apply_compaction(collection)
            collecting = s.by_snapshot(collecting)
    for _ in range(8):
        act(*stable)
    waiting = s.log[count:]
    while waiting:
        signed = random.choice([signed for signed in waiting if collecting.admit(signed) is Admission.READY])
        collecting.commit(signed)
        waiting.remove(signed)
    restarted = collecting.rebuild(collecting.edits(), collecting.checkpoint)
    assert s.shown(Scribe.replica(*s.log)) == s.shown(collecting) == s.shown(restarted) == s.shown(s.by_snapshot(collecting))


def test_replacing_a_key_that_was_never_admitted_revokes_nothing():
    s = Story(t="editor")
    s.write("f", {"member/n": replacement_value(Scribe.member("n"), Scribe.actor("stranger"))})
    s.write("t", {LUN: GOOD})
    assert (active(s.replica()), s.replica().registers.value(LUN)) == ("fnt", GOOD)


def test_a_member_cannot_make_its_own_retirement_too_large():
    for size, is_kept in ((1, True), (limit("registration_bytes") + 1, False)):
        member = msgspec.structs.replace(Scribe.member("t"), more=(("pad", "x" * size),))
        assert ("pad" in retirement_value(member, evicted=True)) == is_kept


def test_a_member_that_has_left_cannot_fill_the_log_by_leaving_again():
    s = Story(2, t="editor")
    left = {"member/t": member_value(Scribe.member("t", Role.EDITOR, MemberState.LEFT))}
    first = s.write("t", left)
    s.write("t", left, first)
    assert [revocation.edit.dot for revocation in s.replica().authors_copy().revocations_of(Scribe.actor("t"))] == [first.dot]


@pytest.mark.parametrize(("author", "signer", "is_proven"), [("f", "f", True), ("f", "e", False), ("e", "e", False), ("x", "x", False)])
def test_only_the_signature_of_an_admin_proves_a_removal(author, signer, is_proven):
    s = Story(e="editor", t="editor")
    table = s.replica().authors_copy()
    eviction = s.write(author, {"member/t": retirement_value(Scribe.member("t"), evicted=True)}, signer=signer)
    assert (proven_removal(table, [eviction], Scribe.actor("t"), Scribe.verify) is not None) == is_proven


def test_an_edit_of_an_unknown_kind_proves_no_removal():
    s = Story(t="editor")
    table = s.replica().authors_copy()
    eviction = s.write("f", {"member/t": retirement_value(Scribe.member("t"), evicted=True)}, kind="later")
    assert proven_removal(table, [eviction], Scribe.actor("t"), Scribe.verify) is None


def test_an_edit_that_a_proof_repeats_is_recorded_once():
    s = Story(t="editor")
    table = s.replica().authors_copy()
    proven_removal(table, 3 * [s.end("f", "t")], Scribe.actor("t"), Scribe.verify)
    assert len(table.revocations_of(Scribe.actor("t"))) == 1


def test_a_removal_at_a_lower_feature_level_revokes_nothing_after_another_member_is_evicted():
    s = Story(2, t="editor", e="editor")
    raised = s.write("f", {LEVEL_KEY: level_value(3)}, s.end("f", "t"))
    s.write("t", {LUN: GOOD}, s.end("f", "e", raised))
    assert s.replica().registers.value(LUN) == GOOD


def test_at_a_lower_feature_level_an_admin_that_has_left_can_still_retire_itself():
    s = Story(2, t="admin")
    left = s.write("t", {"member/t": member_value(Scribe.member("t", state=MemberState.LEFT))})
    retired = s.end("t", "t", left, evict=False)
    assert s.replica().removals == {Scribe.actor("t"): (MemberState.RETIRED, retired.dot)}


def test_in_a_ring_of_evictions_only_that_of_the_senior_admin_is_effective():
    s = Story(a="admin", b="admin", c="admin")
    for author, name in ("ab", "bc", "ca"):
        s.end(author, name)
    assert active(Scribe.replica(*s.log)) == "acf"


def test_the_unconfirmed_edits_follow_each_commit():
    s = Story(t="editor")
    forged = s.write("t", {LUN: BAD})
    replica = s.replica()
    assert not replica.unconfirmed
    replica.commit(evicted := s.end("f", "t"))
    assert replica.unconfirmed == {forged.dot: (LUN,)}
    replica.commit(s.write("f", {LUN: GOOD}, forged, evicted))
    assert not replica.unconfirmed


def test_compaction_waits_until_an_eviction_is_stable():
    s = Story(t="editor")
    deleted = s.write("f", {LUN: None})
    evicted = s.end("f", "t", deleted)
    replica = s.replica()
    assert replica.plan_compaction(s.clock(deleted)) is None
    assert replica.plan_compaction(s.clock(evicted)) is not None


def test_a_returning_node_does_not_rewrite_the_edits_of_a_member_whose_admission_is_revoked():
    s = Story(t="admin")
    common = list(s.log)
    s.write("p", {LUN: BAD}, s.admit("t", "p"))
    away, evicted = Scribe.replica(*s.log), s.end("f", "t")
    others = Scribe.replica(*common, evicted, s.write("f", {"defaults": None}, evicted))
    others.apply_compaction(others.plan_compaction(others.registers.clock))
    merged = merge_snapshot(away, read_snapshot(make_snapshot(others), Scribe.cluster, Scribe.verify, {}))
    assert (merged.late, merged.dropped) == ((), 2)
