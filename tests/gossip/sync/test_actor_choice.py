"""The choice of the actor for local edits. A node never uses an actor that another process may also use."""

from collections.abc import Callable
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.events import LocalEdit
from gossip.peers.connections import CLONE_CONFIRM_MS
from gossip.sync.actor_choice import Continuity
from store.document import Options
from store.limits import limit
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MEMBER_PREFIX, MemberState, member_value
from store.replica.edits import CHANGE, LATE, RESOLVE, EditError, SignedEdit, decode_edit
from store.replica.replica import Admission
from tests.support.edits import Scribe

Make = Callable[..., Any]


def write(text: str = "x", *, kind: str = CHANGE, **changes: Options | None) -> LocalEdit:
    return LocalEdit(1, changes or {"overrides": {"text": text}}, 1.0, "test", kind)


def make(parts: Any, event: LocalEdit, *, caught_up: bool = True) -> SignedEdit:
    """Create the edit and queue it for commit."""
    signed: SignedEdit = parts.authoring.create(event, parts.authoring.continuity(caught_up=caught_up))
    parts.holdback.add_own(signed)
    return signed


def commit_pending(parts: Any) -> tuple[SignedEdit, ...]:
    """Commit the queued edits."""
    batch, _ = parts.holdback.next_batch()
    parts.commit(*batch)
    parts.holdback.on_committed()
    return tuple(batch)


def vouch(parts: Any, name: str, *, clock: dict[bytes, int] | None = None, hears: bytes | None = None) -> bool:
    """Receive a member's clock and the session of n1 that it accepts. Return whether it has edits of n1 that n1 is missing."""
    session = parts.state.identity.session if hears is None else hears
    return bool(parts.authoring.update_vouching(parts.mesh.by_name[name].key, session, clock or {}, parts.now))


# -- choosing the actor ------------------------------------------------------------------------------------------------


def test_a_node_writes_as_itself_only_while_all_others_vouch_for_it(parts: Make) -> None:
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    assert p.authoring.continuity(caught_up=True) is Continuity.UNPROVEN
    vouch(p, "n2")
    assert p.authoring.continuity(caught_up=True) is Continuity.UNPROVEN
    vouch(p, "n3")
    assert p.authoring.continuity(caught_up=True) is Continuity.SURE
    assert p.authoring.continuity(caught_up=False) is Continuity.UNPROVEN
    signed = make(p, write())
    assert signed.dot.actor == Scribe.actor("n1") and not signed.edit.identity
    p.mesh.on_down(p.mesh.by_name["n3"])
    assert p.authoring.continuity(caught_up=True) is Continuity.UNPROVEN, "a vouch ends with the connection"


def test_a_single_node_has_no_peer_to_vouch_for_it(parts: Make) -> None:
    assert parts().authoring.continuity(caught_up=True) is Continuity.UNPROVEN


def test_without_vouching_a_node_creates_a_session_actor_and_keeps_it(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    first, second = make(p, write("a")), make(p, write("b"))
    assert first.dot.actor == second.dot.actor == p.authoring.actor != Scribe.actor("n1")
    assert first.edit.owner == Scribe.actor("n1") and (first.dot.counter, second.dot.counter) == (1, 2)
    vouch(p, "n2")
    assert p.authoring.continuity(caught_up=True) is Continuity.SURE
    assert make(p, write("c")).dot.actor == first.dot.actor, "it is not taken back"
    assert p.state.counters["session_actors"] == 1


def test_a_doubt_costs_one_actor_unless_all_vouch(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    first = make(p, write())
    p.authoring.require_proof()
    p.authoring.require_proof()
    second, third = make(p, write()), make(p, write())
    assert first.dot.actor != second.dot.actor == third.dot.actor
    p.authoring.require_proof()
    vouch(p, "n2")
    assert make(p, write()).dot.actor == second.dot.actor
    assert make(p, write(), caught_up=False).dot.actor == second.dot.actor, "that doubt is over"


def test_a_peer_with_unknown_edits_of_this_node_does_not_vouch(parts: Make) -> None:
    p = parts("n2")
    p.open("n2")
    ahead = {Scribe.actor("n1"): p.clock[Scribe.actor("n1")] + 1}
    assert not vouch(p, "n2", clock=ahead) and not p.mesh.by_name["n2"].vouched, "one edit may have left early: that is no restore"
    assert vouch(p, "n2", clock={actor: counter + 1 for actor, counter in ahead.items()}) and not p.mesh.by_name["n2"].vouched
    assert not vouch(p, "n2", clock=p.clock) and p.mesh.by_name["n2"].vouched
    signed = make(p, write())
    assert not vouch(p, "n2", clock={signed.dot.actor: signed.dot.counter}), "what waits for the disk may be known already"
    assert vouch(p, "n2", clock={signed.dot.actor: signed.dot.counter + 1})


def test_edits_of_a_former_incarnation_count_as_this_nodes_own(parts: Make) -> None:
    former = Scribe.edit("n1", {"overrides": {"text": "before"}}, {Scribe.actor("n1"): 2}, life="before")
    p = parts("n2", log=[former])
    p.open("n2")
    assert not vouch(p, "n2", clock={former.dot.actor: 1})
    assert vouch(p, "n2", clock={former.dot.actor: 3})


def test_a_single_peer_that_accepts_another_session_does_not_stop_writes(parts: Make) -> None:
    p = parts("n2")
    p.open("n2").reports_clone = True
    assert p.authoring.continuity(caught_up=True) is Continuity.UNPROVEN


def test_a_node_becomes_passive_when_all_peers_accept_another_session(parts: Make) -> None:
    p = parts("n2", "n3")
    for name in ("n2", "n3"):
        p.open(name)
        vouch(p, name, hears=b"another!")
    p.now += CLONE_CONFIRM_MS
    vouch(p, "n2", hears=b"another!")
    assert p.authoring.continuity(caught_up=True) is Continuity.UNPROVEN
    vouch(p, "n3", hears=b"another!")
    assert p.authoring.continuity(caught_up=True) is Continuity.CLONED
    code, _ = p.authoring.refusal(write(), Continuity.CLONED)
    assert code == "cloned"
    vouch(p, "n3")
    vouch(p, "n2")
    assert p.authoring.continuity(caught_up=True) is Continuity.SURE


def test_a_restored_node_never_uses_its_identity_actor(parts: Make) -> None:
    p = parts("n2", restored=True)
    p.open("n2")
    vouch(p, "n2")
    assert p.authoring.continuity(caught_up=True) is Continuity.RESTORED
    assert make(p, write()).dot.actor != Scribe.actor("n1")


# -- refused edits -----------------------------------------------------------------------------------------------------


def refusal_code(parts: Any, event: LocalEdit) -> str | None:
    reason = parts.authoring.refusal(event, Continuity.UNPROVEN)
    return reason and str(reason[0])


def test_a_node_that_is_no_member_writes_nothing(parts: Make) -> None:
    for state, expected in ((MemberState.RETIRED, "retired"), (MemberState.LEFT, "left")):
        p = parts("n2")
        assert refusal_code(p, write()) is None
        p.commit(Scribe.registration("n1", Scribe.member("n1", state=state), p.clock))
        assert refusal_code(p, write()) == expected
    p = parts()
    p.state.replica = Scribe.replica()
    assert refusal_code(p, write()) == "joining"
    assert refusal_code(p, LocalEdit(1, {CLUSTER_KEY: {"id": "c"}}, 1.0)) is None, "unless it founds a cluster"
    p.state.replica = Scribe.replica(
        Scribe.founding("n2"), Scribe.registration("n2", Scribe.member("n1", actor="n3"), {Scribe.actor("n2"): 1})
    )
    assert refusal_code(p, write()) == "name-taken"


def test_limits_refuse_additions_and_allow_cleanup(parts: Make, tight: Callable[[str, int], None]) -> None:
    member = {MEMBER_PREFIX + "n2": member_value(Scribe.member("n2"))}
    for name, refused in (("unstable_edits", "log-full"), ("unstable_bytes", "log-full"), ("actors", "too-many-actors")):
        p = parts("n2")
        p.authoring.new_session_actor()
        tight(name, 1)
        assert refusal_code(p, write()) == refused
        assert refusal_code(p, write(kind=RESOLVE)) == refused and refusal_code(p, LocalEdit(1, member, 1.0)) is None
        tight(name, 10**9)
    tight("unstable_edits", len(p.state.replica))
    assert refusal_code(p, write()) == "log-full" and refusal_code(p, write(kind=RESOLVE)) is None, "up to a second bound"
    tight("unstable_edits", 10**9)
    p = parts("n2")
    tight("actors", 1)
    assert refusal_code(p, write()) is None, "it has written already"


def test_the_number_of_uncommitted_edits_is_bounded(parts: Make) -> None:
    p = parts("n2")
    for _ in range(limit("pending_local_edits")):
        assert refusal_code(p, write()) is None
        make(p, write())
    assert refusal_code(p, write(kind=RESOLVE)) == "busy"
    commit_pending(p)
    assert refusal_code(p, write()) is None


def test_an_edit_of_a_later_version_is_not_overwritten_unseen(parts: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    p = parts("n2")
    monkeypatch.setattr(p.state.replica, "unknown_kinds", 1)
    assert refusal_code(p, write()) == refusal_code(p, LocalEdit(1, {"wwid/1": None}, 1.0)) == "config-behind"
    assert refusal_code(p, write(kind=RESOLVE)) is None and refusal_code(p, LocalEdit(1, {"ack/1": {}}, 1.0)) is None


def test_an_edit_beyond_the_limits_is_refused(parts: Make) -> None:
    p = parts("n2")
    with pytest.raises(EditError):
        p.authoring.create(write("x" * (limit("edit_bytes") + 1)), Continuity.UNPROVEN)


# -- created edits -----------------------------------------------------------------------------------------------------


def test_only_a_resolution_lists_the_dots_it_replaces(parts: Make) -> None:
    p = parts("n2")
    other = Scribe.edit("n2", {"overrides": {"text": "other"}}, p.clock)
    p.commit(other)
    covers = {"overrides": (other.dot,)}
    for kind, named in ((CHANGE, {}), (RESOLVE, {"overrides": [tuple(other.dot)]})):
        signed = p.authoring.create(LocalEdit(1, {"overrides": {"text": "x"}}, 1.0, "", kind, covers), Continuity.UNPROVEN)
        assert {key: [tuple(dot) for dot in dots] for key, dots in signed.edit.covers.items()} == named


def test_a_late_edit_keeps_its_rank(parts: Make) -> None:
    p = parts("n2")
    for number in range(5):
        p.commit(Scribe.edit("n2", {"overrides": {"text": str(number)}}, dict(p.state.replica.registers.clock)))
    signed = p.authoring.seal(p.state.replica, {"overrides": {"text": "late"}}, 1.0, "late", LATE, {"overrides": ()}, lamport=3)
    assert signed.edit.lamport == 3 < p.state.replica.registers.lamport
    assert p.state.replica.admit(decode_edit(signed.raw)) is Admission.READY


def test_the_context_encoding_does_not_depend_on_actor_order(parts: Make) -> None:
    p = parts("n2", "n3")
    for life in ("c", "a", "b", "d"):
        p.commit(Scribe.edit("n3", {"wwid/1": {"alias": life}}, dict(p.state.replica.registers.clock), life=life))
    first = make(p, write())
    p.authoring.require_proof()
    second = make(p, write())
    p.authoring.require_proof()
    third = make(p, write())
    assert len({first.dot.actor, second.dot.actor, third.dot.actor}) == 3 and not p.state.replica.has(first.dot)
    assert list(third.edit.context) == sorted(third.edit.context)
    assert third.edit.context == {**p.state.replica.registers.clock, first.dot.actor: 1, second.dot.actor: 1}


@given(seed=st.integers(0, 10_000), steps=st.integers(1, 25))
def test_peers_accept_own_edits_in_the_order_of_their_creation(parts: Make, seed: int, steps: int) -> None:
    """No dot is used twice, and each edit follows all earlier ones and has a greater Lamport number."""
    random = Random(seed)
    p = parts("n2", "n3")
    p.open("n2")
    p.open("n3")
    other = Scribe.replica(*p.state.replica.edits())
    made: list[SignedEdit] = []
    for _ in range(steps):
        match random.randrange(6):
            case 0:
                p.authoring.require_proof()
            case 1:
                vouch(p, random.choice(("n2", "n3")))
            case 2:
                p.mesh.on_down(p.mesh.by_name[random.choice(("n2", "n3"))])
            case 3 if not p.holdback.own_pending:
                theirs = Scribe.edit("n2", {"wwid/2": {"alias": "theirs"}}, dict(p.state.replica.registers.clock))
                p.commit(theirs)
                made.append(theirs)
            case 4:
                commit_pending(p)
            case _:
                made.append(make(p, write(str(len(made))), caught_up=random.random() < 0.8))
    commit_pending(p)
    assert len({signed.dot for signed in made}) == len(made)
    for before, after in zip([None, *made], made, strict=False):
        signed = decode_edit(after.raw)
        assert other.admit(signed) is Admission.READY and not other.is_void(signed)
        assert before is None or signed.edit.lamport > before.edit.lamport
        other.commit(signed)
    assert other.registers.state_hash == p.state.replica.registers.state_hash and other.registers.clock == p.state.replica.registers.clock
