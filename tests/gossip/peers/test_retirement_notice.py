"""Retirement notices: a member that was retired while offline receives the proof and nothing else."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from gossip.events import Connect, Disconnect, Send
from gossip.peers.connections import DEPARTURE_GRACE_MS, RETIRED_GRACE_MS
from gossip.peers.retirement_notice import MAX_PROOF_EDITS, RetirementNotices, removal_proof
from gossip.wire.codec import encode_message
from gossip.wire.messages import Delta, Hello
from gossip.wire.transport import Knocked, MessageReceived, PeerUp
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from tests.support.edits import Scribe

Make = Callable[..., Any]


def write(w: Any, name: str, changes: dict[str, Any]) -> None:
    request = w.edit(name, changes)
    w.until(lambda: w.made(name, request), 1_000, "that the edit is made")


def register(w: Any, sponsor: str, name: str, state: MemberState, role: Role = Role.ADMIN) -> None:
    write(w, sponsor, {MEMBER_PREFIX + name: member_value(Scribe.member(name, role, state))})


def retired(w: Any, name: str) -> bool:
    member = w.nodes[name].engine.member
    return member is not None and member.state is MemberState.RETIRED


def retire_while_offline(w: Any, *, sponsor: str = "n2") -> Any:
    """Retire n3 while it is down, with other edits before and after the retirement."""
    w.settled()
    w.kill("n3")
    write(w, "n1", {"wwid/1": {"alias": "secret"}})
    w.until(lambda: w.converged("n1", "n2"), 2_000)
    register(w, sponsor, "n3", MemberState.RETIRED)
    write(w, "n1", {"wwid/2": {"alias": "secret"}})
    w.until(lambda: w.converged("n1", "n2"), 2_000)
    return w


def test_a_node_retired_while_offline_receives_only_the_notice(world: Make) -> None:
    w = retire_while_offline(world(3, seed=1))
    w.start("n3")
    engine = w.nodes["n3"].engine
    before = dict(engine.replica.registers.clock)
    assert not retired(w, "n3")
    w.until(lambda: retired(w, "n3"), 20_000, "that it is notified")
    refused = w.edit("n3", {"wwid/3": {"alias": "mine"}})
    w.run(100)
    assert w.nodes["n3"].rejected[refused].code == "retired"
    w.run(120_000)
    assert dict(engine.replica.registers.clock) == before and w.value("n3", "wwid/1") is None and w.value("n3", "wwid/2") is None
    assert not engine.caught_up, "so it takes nothing off its host"
    assert retired(w, "n3") and w.nodes["n3"].codes()["retired"] == 1
    assert not engine.peers and not engine.allowed(w.nodes["n1"].member.curve_key), "it has ended its connections"
    for name in ("n1", "n2"):
        other = w.nodes[name].engine
        assert {peer.name for peer in other.peers.values()} == {"n1", "n2"} - {name} and not other.allowed(engine.member.curve_key)
        assert other.counters["farewells"] == 1, "it is notified once"
        assert not w.nodes[name].codes()
    w.kill("n3")
    w.start("n3")
    w.until(lambda: retired(w, "n3"), limit("farewell_gap_ms") + 10_000, "that it is notified again after a restart")


def test_the_retiring_admin_may_have_joined_while_the_node_was_offline(world: Make) -> None:
    """The node does not know that admin's sponsor either, so the proof includes the chain of admissions."""
    w = world(3, seed=1).settled()
    w.kill("n3")
    write(w, "n1", {"wwid/1": {"alias": "secret"}})
    for sponsor, name in (("n1", "n4"), ("n4", "n5")):
        register(w, sponsor, name, MemberState.JOINED)
        w.add(name, bootstrap=["n1", "n2", "n4"][: 2 if name == "n4" else 3])
        w.start(name)
        w.until(lambda: w.converged("n1", "n2", name), 10_000)  # noqa: B023
        write(w, "n1", {"wwid/1": {"alias": f"secret-{name}"}})
    register(w, "n5", "n3", MemberState.RETIRED)
    w.until(lambda: w.converged("n1", "n2", "n4", "n5"), 2_000)
    w.start("n3")
    w.until(lambda: retired(w, "n3"), 20_000, "that it is notified")
    assert set(w.nodes["n3"].engine.replica.registry.by_name) == {"n1", "n2", "n3"} and w.value("n3", "wwid/1") is None


def test_a_still_connected_node_is_notified_when_it_sends_a_message(world: Make) -> None:
    """The retirement was lost in transit. The node's own connection stays open, because keys are checked only in handshakes."""
    w = world(3, seed=1).settled()
    w.mute.update({("n1", "n3"), ("n2", "n3")})
    register(w, "n1", "n3", MemberState.RETIRED)
    w.run(1_000)
    w.mute.clear()
    w.until(lambda: retired(w, "n3"), limit("farewell_gap_ms") + 10_000, "that it is notified")


@pytest.mark.parametrize("role", [Role.EDITOR, Role.OBSERVER])
def test_a_notice_without_valid_proof_is_ignored(world: Make, role: Role) -> None:
    """An editor or an observer cannot retire a member, and another member's signature does not help."""
    w = world(3, seed=1, roles={"n2": role}).settled()
    n3 = w.nodes["n3"]
    change = {MEMBER_PREFIX + "n3": member_value(Scribe.member("n3", state=MemberState.RETIRED))}
    seen = {**n3.engine.replica.registers.clock, bytes(16): 7}  # more than n3 has: it can never be committed
    stranger = Scribe.registration("n1", Scribe.member("n9"), seen)
    for edits in (
        [Scribe.edit("n2", change, seen)],
        [Scribe.edit("n1", change, seen, signer="n2")],
        [Scribe.edit("n9", change, {**seen, stranger.edit.actor: stranger.edit.counter})],
        [Scribe.edit("n1", {MEMBER_PREFIX + "n3": member_value(Scribe.member("n3", state=MemberState.LEFT))}, seen)],
        [Scribe.edit("n1", change, seen, kind="nonsense")],
        [Scribe.edit("n1", {MEMBER_PREFIX + "n3": member_value(Scribe.member("n3", state=MemberState.RETIRED, actor="other"))}, seen)],
        [Scribe.edit("n1", change, seen)] * (MAX_PROOF_EDITS + 1),
    ):
        frames = encode_message(Delta(edits=tuple(signed.raw for signed in edits)), w.nodes["n2"].engine.identity.session)
        w.dispatch(n3, MessageReceived(w.nodes["n2"].member.curve_key, *frames))
        assert not retired(w, "n3")
    good = (stranger.raw, Scribe.edit("n9", change, {**seen, stranger.edit.actor: stranger.edit.counter}).raw)
    w.dispatch(
        n3, MessageReceived(w.nodes["n2"].member.curve_key, *encode_message(Delta(edits=good), w.nodes["n2"].engine.identity.session))
    )
    assert retired(w, "n3"), "a valid proof is accepted from any sender"


def test_notification_attempts_are_bounded(world: Make) -> None:
    w = world(2, seed=1).settled()
    most = limit("farewells")
    names = [f"gone{n}" for n in range(most + 2)]
    for name in names:
        register(w, "n1", name, MemberState.RETIRED)
    engine, now = w.nodes["n1"].engine, w.now
    keys = [Scribe.member(name).curve_key for name in names]

    def knock(key: str, at: int) -> list[Any]:
        found: list[Any] = engine.handle(Knocked(key), at)
        return found

    assert not [effect for key in keys for effect in knock(key, now)], "it may have just received the notice and gone silent"
    now += 2 * RETIRED_GRACE_MS

    assert [effect for key in keys for effect in knock(key, now)] == [
        Connect(key, f"tcp://{name}:7946") for key, name in zip(keys[:most], names, strict=False)
    ]
    assert engine.counters["farewells_dropped"] == 2
    hello, delta = engine.handle(PeerUp(keys[0]), now + 10)
    assert isinstance(hello, Send) and isinstance(hello.message, Hello) and hello.keys == (keys[0],)
    assert isinstance(delta, Send) and isinstance(delta.message, Delta) and delta.message.edits[-1] in set(engine.replica.raw_edits())
    engine._retirement.tick(now + DEPARTURE_GRACE_MS - 1)
    assert not engine._drain()
    engine._retirement.tick(now + DEPARTURE_GRACE_MS)
    assert engine._drain() == [Disconnect(key) for key in keys[:most]]
    assert not knock(keys[0], now + limit("farewell_gap_ms") - 1) and knock(keys[most], now + DEPARTURE_GRACE_MS + 1)
    assert knock(keys[0], now + limit("farewell_gap_ms")) == [Connect(keys[0], "tcp://gone0:7946")]


def test_a_node_that_received_its_retirement_is_not_notified(world: Make) -> None:
    w = world(4, seed=1).settled()
    engine = w.nodes["n1"].engine
    register(w, "n1", "n3", MemberState.RETIRED)
    words = encode_message(
        Delta(edits=(engine.replica.raw(engine.replica.removals[Scribe.actor("n3")].by),), push=True), engine.identity.session
    )
    w.dispatch(w.nodes["n3"], MessageReceived(w.nodes["n1"].member.curve_key, *words))
    w.until(lambda: retired(w, "n3"), 1_000)
    w.run(120_000)
    assert not w.nodes["n3"].engine.peers and not w.nodes["n3"].links
    assert not any(w.nodes[name].engine.counters["farewells"] for name in ("n1", "n2", "n4"))


@pytest.mark.parametrize("state", [MemberState.JOINED, MemberState.LEFT])
def test_only_retired_members_are_notified(world: Make, state: MemberState) -> None:
    w = world(2, seed=1).settled()
    register(w, "n1", "n9", state)
    engine = w.nodes["n1"].engine
    for key in ("x" * 40, Scribe.member("n9").curve_key, Scribe.member("n2").curve_key, Scribe.member("n1").curve_key):
        assert not engine.is_retired_key(key) and engine.handle(Knocked(key), w.now) == []


def test_a_retired_node_sends_no_notices(world: Make) -> None:
    w = world(3, seed=1).settled()
    register(w, "n1", "n9", MemberState.RETIRED)
    register(w, "n1", "n3", MemberState.RETIRED)
    w.until(lambda: retired(w, "n3"), 20_000)
    n3, key = w.nodes["n3"].engine, Scribe.member("n9").curve_key
    assert n3.is_retired_key(key)
    for at in (w.now, w.now + 2 * RETIRED_GRACE_MS):
        assert n3.handle(Knocked(key), at) == []


def test_the_proof_survives_compaction_and_reuse_of_the_name(world: Make) -> None:
    w = world(2, seed=1).settled()
    register(w, "n1", "n9", MemberState.JOINED)
    register(w, "n1", "n9", MemberState.RETIRED)
    write(w, "n1", {MEMBER_PREFIX + "n9": member_value(Scribe.member("n9", actor="anew"))})
    for n in range(3):
        write(w, "n1", {"wwid/1": {"alias": f"a{n}"}})
    replica = w.nodes["n1"].engine.replica.copy()
    collection = replica.plan_compaction(replica.registers.clock)
    assert collection is not None
    replica.apply_compaction(collection)
    proof = removal_proof(replica, Scribe.actor("n9"))
    assert [signed.edit.counter for signed in proof][:1] == [1] and MEMBER_PREFIX + "n9" in proof[-1].edit.changes
    assert replica.registry.by_name["n9"].active
    assert removal_proof(replica, Scribe.actor("n1")) == () == removal_proof(replica, b"?" * 16)


@settings(suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture])
@given(raws=st.lists(st.binary(max_size=60), max_size=4))
def test_arbitrary_bytes_in_a_notice_are_harmless(world: Make, raws: list[bytes]) -> None:
    w = world(2, seed=1)
    engine = w.nodes["n1"].engine
    mine = engine.identity.actor.hex().encode()
    assert not engine._retirement.accept_notice([mine + raw for raw in raws])


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_damaged_proof_is_not_sent(parts, is_damaged):
    p = parts("n2")
    retirement = Scribe.registration("n1", Scribe.member("n2", state=MemberState.RETIRED), p.clock)
    p.commit(retirement)
    p.mesh.peers.clear()
    p.state.damaged = frozenset({retirement.dot} if is_damaged else ())
    notices = RetirementNotices(p.state, p.mesh)
    for now_ms in (p.now, p.now + 2 * RETIRED_GRACE_MS):
        notices.on_key_refused(p.members["n2"].curve_key, now_ms)
    assert any(isinstance(effect, Connect) for effect in p.effects()) != is_damaged
