"""Validation of key rotations and of votes for a new admin."""

import msgspec
import pytest

from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import NodeKeys
from store.replica.auth.authorization import proven_removal
from store.replica.auth.key_rotation import (
    CURVE_PROOF,
    ballot,
    claimed_successor,
    curve_key_of,
    possession_message,
    replacement_value,
    rotation_value,
    successor_actor,
)
from store.replica.auth.members import Role, member_value, retirement_value
from store.replica.replica import Admission
from tests.support.edits import Scribe, Story


def rotation(name, role, seed="new", voters=(), members="", curve=""):
    key, former = Scribe.signing_key(seed), Scribe.actor(name)
    curve = curve or curve_key_of(key)
    new = msgspec.structs.replace(Scribe.member(name, role), actor=successor_actor(name, key, curve), curve_key=curve, signing_key=key)
    votes = [Scribe.actor(voter) + Scribe.sign(voter, ballot(former, map(Scribe.actor, members))) for voter in voters]
    return new, {f"member/{name}": rotation_value(new, former, key + Scribe.sign(seed, possession_message(former, new.actor)), votes)}


def test_real_keys_prove_possession():
    keys, proof = NodeKeys.generate_for_rotation("n1", bytes(16))
    assert curve_key_of(proof[:32]) == keys.mesh_public
    assert verify_signature(
        proof[:32], possession_message(bytes(16), successor_actor("n1", keys.signing_public, keys.mesh_public)), proof[32:]
    )


def test_a_member_continues_with_new_keys_and_the_old_key_cannot_write():
    s = Story(e="editor")
    new, changes = rotation("e", Role.EDITOR)
    s.write("e", {"defaults": {}}, s.write("e", changes))
    assert s.replica().registry.by_name["e"] == new and s.replica().registers.value("defaults") is None


def test_a_backdated_edit_of_the_old_key_is_revoked_and_awaits_confirmation():
    s = Story(e="editor")
    before = s.write("e", {"defaults": {"no_path_retry": "5"}})
    new, changes = rotation("e", Role.EDITOR)
    s.write("e", changes, before)
    stolen = s.write("e", {"defaults": {"no_path_retry": "fail"}}, before)
    replica = s.replica()
    assert replica.registers.value("defaults") == {"no_path_retry": "5"} and replica.registry.by_name["e"] == new
    assert replica.unconfirmed == {stolen.dot: ("defaults",)}


def test_two_rotations_of_one_key_conflict_and_preserve_the_edits_either_has_seen():
    s = Story(e="editor")
    s.write("e", rotation("e", Role.EDITOR)[1], s.write("e", {"defaults": {}}))
    s.write("e", rotation("e", Role.EDITOR, "thief")[1])
    assert "member/e" in s.replica().registers.conflicts and not s.replica().revoked


def test_a_revoked_rotation_preserves_no_edits():
    s = Story(e="editor")
    changed, stolen = s.write("e", rotation("e", Role.EDITOR)[1]), s.write("e", {"defaults": {}})
    s.end("f", "e", changed, stolen)
    s.write("e", rotation("e", Role.EDITOR, "thief")[1], stolen)
    assert s.replica().registers.value("defaults") is None


@pytest.mark.parametrize("order", [1, -1])
def test_an_old_key_cannot_declare_itself_leaked(order):
    s = Story(a="admin")
    (new, changes), (thief, _) = rotation("a", Role.ADMIN), rotation("a", Role.ADMIN, "thief")
    for each in (changes, {"member/a": replacement_value(thief, Scribe.actor("a"))})[::order]:
        s.write("a", each)
    assert s.replica().registry.by_name["a"] == new


def test_rotation_needs_its_feature_level_and_an_unused_key():
    for level, curve in ((2, ""), (3, Scribe.member("f").curve_key)):
        s = Story(level, o="observer")
        assert s.replica().admit(s.write("o", rotation("o", Role.OBSERVER, curve=curve)[1])) is Admission.REFUSED


@pytest.mark.parametrize("evict", [False, True])
def test_rotation_does_not_escape_a_removal(evict):
    s = Story(o="observer")
    s.write("o", rotation("o", Role.OBSERVER)[1])
    s.end("f", "o", evict=evict)
    assert [member.name for member in s.replica().registry.active] == ["f"] and not s.replica().registry.contested


def test_keys_that_a_thief_rotated_to_are_revoked_after_a_leak():
    s = Story(e="editor")
    s.write("e", rotation("e", Role.EDITOR, "thief")[1])
    s.write("e", {"defaults": {}})
    new, _ = rotation("e", Role.EDITOR)
    s.write("f", {"member/e": replacement_value(new, Scribe.actor("e"))})
    assert s.replica().registry.by_name["e"] == new and s.replica().registers.value("defaults") is None


@pytest.mark.parametrize(
    ("members", "voters", "asked", "taken"),
    [
        ("foa", "a", "foa", True),
        ("foab", "ab", "foab", True),
        ("foa", "", "foa", False),
        ("foab", "aao", "foab", False),
        ("foa", "x", "foa", False),
        ("foa", "a", "foab", False),
        ("fo", "f", "fo", False),
    ],
)
def test_electing_an_admin_needs_a_majority_of_at_least_three_members(members, voters, asked, taken):
    s = Story(**dict.fromkeys(members[1:], "observer"))
    verdict = s.replica().admit(s.write("o", rotation("o", Role.ADMIN, voters=voters, members=asked)[1]))
    assert verdict is (Admission.READY if taken else Admission.REFUSED)


def test_a_proof_that_is_not_hexadecimal_is_refused():
    s = Story(e="editor")
    _, changes = rotation("e", Role.EDITOR)
    changes["member/e"][CURVE_PROOF] = "no number"
    assert s.replica().admit(s.write("e", changes)) is Admission.REFUSED


@pytest.mark.parametrize("role", list(Role))
def test_every_role_must_prove_that_it_holds_the_new_key(role):
    s = Story(m=role)
    replica, (new, changes) = s.replica(), rotation("m", role)
    assert replica.admit(s.write("m", changes)) is Admission.READY
    proof = new.signing_key + Scribe.sign("another key", possession_message(Scribe.actor("m"), new.actor))
    assert replica.admit(s.write("m", {"member/m": rotation_value(new, Scribe.actor("m"), proof)})) is Admission.REFUSED


def test_a_member_cannot_rotate_to_an_actor_that_is_already_admitted():
    s = Story(o="observer")
    new, changes = rotation("o", Role.OBSERVER)
    admitted = s.write("f", {"member/o": member_value(new)})
    assert s.replica().admit(s.write("o", changes, admitted)) is Admission.REFUSED


def test_a_rotation_changes_no_other_key_and_succeeds_only_its_own_author():
    new, changes = rotation("e", Role.EDITOR)
    assert claimed_successor("e", Scribe.edit("e", changes).edit) == new
    assert claimed_successor("e", Scribe.edit("e", changes | {"defaults": {}}).edit) is None
    assert claimed_successor("e", Scribe.edit("f", changes).edit) is None


def test_an_admin_that_replaces_its_own_leaked_keys_evicts_them():
    s = Story(a="admin")
    new, _ = rotation("a", Role.ADMIN)
    s.write("a", {"member/a": replacement_value(new, Scribe.actor("a"))})
    stolen = s.write("a", {"defaults": {}})
    replica = s.replica()
    assert replica.registry.by_name["a"] == new and set(replica.revoked) == {stolen.dot}


def test_a_second_rotation_does_not_preserve_an_edit_that_has_seen_the_first():
    """The thief's context includes the edit, but omits the rotation that the edit depends on."""
    s = Story(e="editor")
    stolen = s.write("e", {"defaults": {}}, s.write("e", rotation("e", Role.EDITOR)[1]))
    second = Scribe.edit("e", rotation("e", Role.EDITOR, "thief")[1], s.clock() | {stolen.dot.actor: 1})
    assert stolen.dot in Scribe.replica(*s.log, second).revoked


def test_a_rotation_does_not_preserve_an_edit_from_an_eviction():
    """The eviction's context includes the rotation, but omits the edit that the rotation depends on."""
    s = Story(e="editor")
    unseen = s.write("e", {"defaults": {}})
    rotated = s.write("e", rotation("e", Role.EDITOR)[1], unseen)
    eviction = Scribe.edit("f", {"member/e": retirement_value(Scribe.member("e"), evicted=True)}, s.clock() | {rotated.dot.actor: 1})
    assert unseen.dot in Scribe.replica(*s.log, eviction).revoked


@pytest.mark.parametrize(("voters", "is_proven"), [("t", True), ("", False)])
def test_the_proof_of_a_removal_is_not_read_beyond_an_invalid_rotation(voters, is_proven):
    s = Story(o="observer", t="observer")
    table = s.replica().authors_copy()
    proof = [s.write("o", rotation("o", Role.ADMIN, voters=voters, members="fot")[1]), s.end("f", "t")]
    assert (proven_removal(table, proof, Scribe.actor("t"), Scribe.verify) is not None) == is_proven
