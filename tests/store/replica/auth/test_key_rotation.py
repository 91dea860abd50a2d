"""New keys and votes, as every node judges them."""

import msgspec
import pytest

from gossip.wire.ed25519 import verify_signature
from gossip.wire.keys import NodeKeys
from store.replica.auth.key_rotation import ballot, curve_key_of, possession_message, replacement_value, rotation_value, successor_actor
from store.replica.auth.members import Role
from store.replica.replica import Admission


def succession(scribe, name, role, seed="new", voters=(), members="", curve=""):
    key, former = scribe.signing_key(seed), scribe.actor(name)
    curve = curve or curve_key_of(key)
    new = msgspec.structs.replace(scribe.member(name, role), actor=successor_actor(name, key, curve), curve_key=curve, signing_key=key)
    votes = [scribe.actor(voter) + scribe.sign(voter, ballot(former, map(scribe.actor, members))) for voter in voters]
    return new, {f"member/{name}": rotation_value(new, former, key + scribe.sign(seed, possession_message(former, new.actor)), votes)}


def test_real_keys_prove_that_they_are_held():
    keys, proof = NodeKeys.generate_for_rotation("n1", bytes(16))
    assert curve_key_of(proof[:32]) == keys.mesh_public
    assert verify_signature(
        proof[:32], possession_message(bytes(16), successor_actor("n1", keys.signing_public, keys.mesh_public)), proof[32:]
    )


def test_a_member_goes_on_with_new_keys_and_the_old_one_writes_no_more(story, scribe):
    s = story(e="editor")
    new, changes = succession(scribe, "e", Role.EDITOR)
    s.write("e", {"defaults": {}}, s.write("e", changes))
    assert s.replica().registry.by_name["e"] == new and s.replica().registers.value("defaults") is None


def test_what_the_old_key_dates_back_falls_and_no_host_follows_by_itself(story, scribe):
    s = story(e="editor")
    before = s.write("e", {"defaults": {"no_path_retry": "5"}})
    new, changes = succession(scribe, "e", Role.EDITOR)
    s.write("e", changes, before)
    stolen = s.write("e", {"defaults": {"no_path_retry": "fail"}}, before)
    replica = s.replica()
    assert replica.registers.value("defaults") == {"no_path_retry": "5"} and replica.registry.by_name["e"] == new
    assert replica.unconfirmed == {stolen.dot: ("defaults",)}


def test_two_ways_from_one_key_stand_as_a_conflict_and_keep_what_either_has_seen(story, scribe):
    s = story(e="editor")
    s.write("e", succession(scribe, "e", Role.EDITOR)[1], s.write("e", {"defaults": {}}))
    s.write("e", succession(scribe, "e", Role.EDITOR, "thief")[1])
    assert "member/e" in s.replica().registers.conflicts and not s.replica().revoked


def test_a_change_that_falls_keeps_nothing(story, scribe):
    s = story(e="editor")
    changed, stolen = s.write("e", succession(scribe, "e", Role.EDITOR)[1]), s.write("e", {"defaults": {}})
    s.end("f", "e", changed, stolen)
    s.write("e", succession(scribe, "e", Role.EDITOR, "thief")[1], stolen)
    assert s.replica().registers.value("defaults") is None


@pytest.mark.parametrize("order", [1, -1])
def test_an_old_key_cannot_say_that_it_leaked(story, scribe, order):
    s = story(a="admin")
    (new, changes), (thief, _) = succession(scribe, "a", Role.ADMIN), succession(scribe, "a", Role.ADMIN, "thief")
    for each in (changes, {"member/a": replacement_value(thief, scribe.actor("a"))})[::order]:
        s.write("a", each)
    assert s.replica().registry.by_name["a"] == new


def test_not_below_its_level_nor_with_the_key_of_another(story, scribe):
    for level, curve in ((2, ""), (3, scribe.member("f").curve_key)):
        s = story(level, o="observer")
        assert s.replica().admit(s.write("o", succession(scribe, "o", Role.OBSERVER, curve=curve)[1])) is Admission.REFUSED


@pytest.mark.parametrize("evict", [False, True])
def test_new_keys_are_no_way_around_an_ending(story, scribe, evict):
    s = story(o="observer")
    s.write("o", succession(scribe, "o", Role.OBSERVER)[1])
    s.end("f", "o", evict=evict)
    assert [member.name for member in s.replica().registry.active] == ["f"] and not s.replica().registry.contested


def test_after_a_leak_the_keys_that_the_thief_made_end_too(story, scribe):
    s = story(e="editor")
    s.write("e", succession(scribe, "e", Role.EDITOR, "thief")[1])
    s.write("e", {"defaults": {}})
    new, _ = succession(scribe, "e", Role.EDITOR)
    s.write("f", {"member/e": replacement_value(new, scribe.actor("e"))})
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
def test_an_admin_is_made_by_a_majority_of_three_and_more(story, scribe, members, voters, asked, taken):
    s = story(**dict.fromkeys(members[1:], "observer"))
    verdict = s.replica().admit(s.write("o", succession(scribe, "o", Role.ADMIN, voters=voters, members=asked)[1]))
    assert verdict is (Admission.READY if taken else Admission.REFUSED)
