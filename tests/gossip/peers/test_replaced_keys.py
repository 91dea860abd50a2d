"""Nodes that come back with keys that were replaced, and members that move while keys change."""

from typing import Any

import msgspec
import pytest

from gossip.events import Connect, Located, Send
from gossip.wire import codec
from gossip.wire.messages import Delta, Hello, Moved
from gossip.wire.transport import Knocked, MessageReceived, PeerUp
from store.limits import limit
from store.replica.auth.key_rotation import curve_key_of, possession_message, replacement_value, rotation_value, successor_actor
from store.replica.auth.members import Member, member_value
from store.replica.feature_level import LEVEL_KEY, level_value
from tests.support.edits import Scribe


def write(w: Any, name: str, changes: dict[str, Any]) -> None:
    request = w.edit(name, changes)
    w.until(lambda: w.made(name, request), 1_000)


def deliver(w: Any, sender: str, receiver: str, *edits: Any) -> None:
    frames = codec.encode_message(Delta(edits=tuple(signed.raw for signed in edits)), w.nodes[sender].engine.identity.session)
    w.dispatch(w.nodes[receiver], MessageReceived(Scribe.member(sender).curve_key, *frames))


def new_keys(w: Any, name: str) -> tuple[Member, dict[str, Any]]:
    """Return the member with new keys, and the changes that register them."""
    old, key = Scribe.member(name), Scribe.signing_key("new")
    new = msgspec.structs.replace(old, actor=successor_actor(name, key, curve_key_of(key)), curve_key=curve_key_of(key), signing_key=key)
    return new, {f"member/{name}": rotation_value(new, old.actor, key + Scribe.sign("new", possession_message(old.actor, new.actor)))}


def replace_keys(w: Any, *, leaked: bool = False, missed_edits: bool = True) -> Member:
    """Stop n3, whose disk then serves as a backup, and replace its keys on the other nodes."""
    write(w, "n1", {LEVEL_KEY: level_value(3)})
    w.until(w.converged, 5_000)
    w.kill("n3")
    if missed_edits:
        write(w, "n1", {"wwid/1": {"alias": "secret"}})
    new, changes = new_keys(w, "n3")
    if leaked:
        write(w, "n1", {"member/n3": replacement_value(new, Scribe.actor("n3"))})
    else:
        deliver(w, "n2", "n1", Scribe.edit("n3", changes, dict(w.nodes["n1"].engine.replica.registers.clock)))
    w.until(lambda: w.nodes["n2"].engine.replica.registry.by_name["n3"] == new, 5_000)
    return new


@pytest.mark.parametrize("missed_edits", [True, False])
@pytest.mark.parametrize("leaked", [False, True])
def test_a_node_with_replaced_keys_is_notified_and_receives_no_configuration(world: Any, leaked: bool, missed_edits: bool) -> None:
    w = world(3, seed=1).settled()
    new = replace_keys(w, leaked=leaked, missed_edits=missed_edits)
    w.start("n3")
    restored = w.nodes["n3"]
    w.until(lambda: restored.engine.replacement == new, 3_000)
    request = w.edit("n3", {"wwid/2": {"alias": "lost"}})
    w.run(20_000)
    assert request in restored.rejected and restored.codes()["key-replaced"] == 1 and w.value("n3", "wwid/1") is None
    assert w.nodes["n1"].engine.replaced_key_seen_ms("n3") is not None and not w.nodes["n1"].codes()


def test_only_its_own_signature_proves_that_a_node_changed_its_keys(world: Any) -> None:
    w = world(3, seed=1).settled()
    engine = w.nodes["n3"].engine
    context, (new, changes) = {**engine.replica.registers.clock, bytes(16): 1}, new_keys(w, "n3")
    for forged in (
        Scribe.edit("n3", changes, context, signer="n2"),
        Scribe.edit("n3", changes, context, signer="new"),
        Scribe.edit("n2", changes, context),
        Scribe.edit("n1", new_keys(w, "n1")[1], context),
    ):
        deliver(w, "n2", "n3", forged)
        assert engine.replacement is None and engine.member.active
    deliver(w, "n2", "n3", Scribe.edit("n3", changes, context))
    assert engine.replacement == new


def test_old_keys_are_called_only_at_known_addresses_and_are_never_admitted(world: Any) -> None:
    w = world(3, seed=1).settled()
    new, old_key = replace_keys(w), Scribe.member("n3").curve_key
    write(w, "n1", {"member/n3": member_value(msgspec.structs.replace(new, endpoint="tcp://moved:1"))})
    first = w.nodes["n1"]

    def called_at() -> list[str]:
        w.run(limit("farewell_gap_ms"))
        effects = first.engine.handle(Knocked(old_key), w.now)
        w._after(first, effects)
        return [effect.endpoint for effect in effects if isinstance(effect, Connect)]

    assert called_at() + called_at() == ["tcp://moved:1", "tcp://n3:7946"]
    w.dispatch(first, Located("n3", "tcp://named:1"))
    assert called_at() == ["tcp://named:1"] and not first.engine.allowed(old_key)
    _, proof = (effect.message for effect in first.engine.handle(PeerUp(old_key), w.now) if isinstance(effect, Send))
    assert len(proof.edits) == 1


def test_a_member_that_announced_new_keys_is_followed_to_a_new_address(world: Any) -> None:
    w = world(2, seed=1).settled()
    (new, changes), first = new_keys(w, "n2"), w.nodes["n1"]
    deliver(w, "n2", "n1", Scribe.edit("n2", changes, {bytes(16): 1}))
    nonce, address = bytes(range(16)), "tcp://moved:1"
    hello = Hello(Scribe.cluster, "n2", new.actor, codec.VERSION_MIN, codec.VERSION_MAX, nonce)
    moved = Moved(address, Scribe.sign("new", msgspec.msgpack.encode(("pathmesh-address", Scribe.cluster, nonce, address))))
    for message in (hello, moved, moved):
        w.dispatch(first, MessageReceived(new.curve_key, *codec.encode_message(message, nonce[:8])))
        w.run(2_000)
    assert first.engine.peers[new.curve_key].endpoint == address
