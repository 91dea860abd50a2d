"""Validation of peers' claims: evicted members, clone notices, new addresses and new keys."""

import msgspec

from gossip.events import Located
from gossip.wire import codec
from gossip.wire.messages import Delta, Moved
from gossip.wire.transport import MessageReceived
from store.replica.auth.key_rotation import curve_key_of, possession_message, rotation_value, successor_actor
from store.replica.auth.members import member_value, retirement_value
from store.replica.feature_level import LEVEL_KEY, level_value
from tests.support.edits import Scribe


def write(w, name, changes):
    request = w.edit(name, changes)
    w.until(lambda: w.made(name, request), 1_000)


def deliver(w, sender, receiver, message):
    frames = codec.encode_message(message, w.nodes[sender].engine.identity.session)
    w.dispatch(w.nodes[receiver], MessageReceived(Scribe.member(sender).curve_key, *frames))


def test_edits_that_an_evicted_admin_relays_through_a_returning_node_have_no_effect(world):
    w = world(4, seed=1).settled()
    write(w, "n1", {LEVEL_KEY: level_value(3)})
    w.until(w.converged, 5_000)
    w.partition(["n1", "n2"], ["n3", "n4"])
    write(w, "n1", {"member/n3": retirement_value(Scribe.member("n3"), evicted=True)})
    write(w, "n3", {"defaults": {"no-path-retry": "queue"}, "member/n9": member_value(Scribe.member("n9"))})
    w.until(lambda: w.value("n4", "defaults") is not None, 20_000)
    w.kill("n3")
    w.heal()
    w.until(lambda: w.converged("n1", "n2", "n4"), 60_000)
    for name in ("n1", "n2", "n4"):
        assert w.value(name, "defaults") is None and [m.name for m in w.nodes[name].engine.replica.registry.active] == ["n1", "n2", "n4"]
    assert "ended-writes" in w.nodes["n1"].codes()


def test_only_its_own_signature_proves_to_a_node_that_it_runs_twice(world):
    w = world(2).settled()
    context = {Scribe.actor("n1"): 1}
    deliver(w, "n2", "n1", Delta(edits=(Scribe.edit("n1", {"defaults": {}}, context, signer="n2").raw,)))
    write(w, "n1", {"defaults": {}})
    deliver(w, "n2", "n1", Delta(edits=(Scribe.edit("n1", {"defaults": {}}, context).raw,)))
    assert w.edit("n1", {"defaults": None}) in w.nodes["n1"].rejected and w.nodes["n1"].engine.continuity == "cloned"


def test_an_address_stays_while_it_answers(world):
    w = world(2).settled()
    w.dispatch(w.nodes["n2"], Located("n2", "tcp://elsewhere:1"))
    w.run(20_000)
    assert w.nodes["n1"].engine.mesh.by_name["n2"].endpoint == "tcp://n2:7946" and not w.nodes["n2"].engine.reached_at_new_address
    assert not w.nodes["n1"].codes()
    deliver(w, "n2", "n1", Moved("tcp://elsewhere:1", bytes(64)))
    assert "bad-peer" in w.nodes["n1"].codes()


def test_new_keys_that_are_only_announced_change_no_registration(world):
    w = world(2).settled()
    old, key, engine = Scribe.member("n2"), Scribe.signing_key("new"), w.nodes["n1"].engine
    new = msgspec.structs.replace(old, actor=successor_actor("n2", key, curve_key_of(key)), curve_key=curve_key_of(key), signing_key=key)
    value = rotation_value(new, old.actor, key + Scribe.sign("new", possession_message(old.actor, new.actor)))
    deliver(w, "n2", "n1", Delta(edits=(Scribe.edit("n2", {"member/n2": value}, {bytes(16): 1}).raw,)))
    assert engine.allowed(new.curve_key) and not engine.allowed(old.curve_key) and engine.replica.registry.by_name["n2"] == old
    write(w, "n1", {"member/n2": retirement_value(old, evicted=False)})
    assert not engine.allowed(new.curve_key)


def test_a_member_comes_back_when_its_eviction_is_revoked(world, monkeypatch):
    monkeypatch.setattr("gossip.peers.connections.RETIRED_RETRY_MS", 30_000)
    w = world(3).settled()
    write(w, "n1", {LEVEL_KEY: level_value(3)})
    w.until(w.converged, 5_000)
    w.partition(["n1"], ["n2", "n3"])
    write(w, "n1", {"member/n2": retirement_value(Scribe.member("n2"), evicted=True)})
    write(w, "n2", {"member/n3": retirement_value(Scribe.member("n3"), evicted=True)})
    w.until(lambda: w.nodes["n3"].engine.mesh.shut_out, 30_000)
    w.kill("n2")
    w.heal()
    w.until(lambda: w.nodes["n3"].engine.member.active and w.converged("n1", "n3"), 120_000)
