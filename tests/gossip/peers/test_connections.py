"""The set of peer connections when a member leaves, and when the own registry was rolled back."""

from collections.abc import Callable
from typing import Any

import pytest

from gossip.peers.connections import DEPARTURE_GRACE_MS
from store.health.matrix import Freshness
from store.replica.auth.members import MemberState, member_value
from store.replica.clocks import covers
from store.replica.edits import decode_edit
from tests.support.edits import Scribe

Make = Callable[..., Any]


def leave(w: Any, name: str) -> Any:
    """Leave the cluster, wait for the acknowledgement and return the edit's dot."""
    request = w.edit(name, {f"member/{name}": member_value(Scribe.member(name, state=MemberState.LEFT))})
    w.until(lambda: w.made(name, request), 1_000, "that the edit is made")
    return w.nodes[name].accepted[request]


def peers_with_edit(w: Any, name: str, dot: Any) -> list[str]:
    """Return the peers that this node knows to have the edit."""
    engine = w.nodes[name].engine
    return [other for other in w.nodes if other != name and (clock := engine.clock_of(other)) is not None and covers(clock, dot)]


@pytest.mark.parametrize(("count", "loss"), [(2, 0.0), (5, 0.0), (5, 0.2)])
def test_a_leaving_node_learns_that_its_edit_has_arrived(world: Make, count: int, loss: float) -> None:
    w = world(count, seed=3).settled()
    w.loss = loss
    dot = leave(w, "n2")
    w.until(lambda: bool(peers_with_edit(w, "n2", dot)), DEPARTURE_GRACE_MS, "that it learns of a peer with the edit")
    assert w.sees("n1", "n2") is Freshness.LEFT


def test_a_node_that_left_is_disconnected_shortly_afterwards(world: Make) -> None:
    w = world(3, seed=3).settled()
    leave(w, "n2")
    w.run(DEPARTURE_GRACE_MS + 2_000)
    for name in ("n1", "n3"):
        assert not w.nodes[name].engine.allowed(w.nodes["n2"].member.curve_key)
        assert {peer.name for peer in w.nodes[name].engine.peers.values()} == {"n1", "n3"} - {name}
    request = w.edit("n1", {"defaults": {"x": "1"}})
    w.until(lambda: w.made("n1", request), 1_000)
    w.run(3_000)
    assert w.value("n3", "defaults") == {"x": "1"} and w.value("n2", "defaults") is None


def restore_to_founding(w: Any, node: Any) -> None:
    """Restore the founder's disk to when it was alone. Its watermark file still lists the other members."""
    node.disk, node.base = node.disk[:1], None
    node.on_disk = {decode_edit(raw).dot for raw in node.disk}
    node.bootstrap = (w.nodes["n2"].member, w.nodes["n3"].member)


def test_a_registry_from_when_it_was_alone_does_not_keep_a_restored_node_alone(world: Make) -> None:
    w = world(3, seed=5).settled()
    node = w.nodes["n1"]
    w.kill("n1")
    for name in ("n2", "n3"):
        w.kill(name)
    restore_to_founding(w, node)
    w.start("n1", restored=True)
    assert {peer.name for peer in node.engine.peers.values()} == {"n2", "n3"}, "those whom the guard remembers"
    w.start("n2")
    w.start("n3")
    w.until(w.converged, 20_000, "that it has all again")
    w.until(lambda: w.all_see(Freshness.FRESH), 20_000)


def test_a_restored_node_drops_a_member_that_was_retired_since_its_backup(world: Make) -> None:
    w = world(3, seed=5).settled()
    node = w.nodes["n1"]
    request = w.edit("n2", {"member/n3": member_value(Scribe.member("n3", state=MemberState.RETIRED))})
    w.until(lambda: w.made("n2", request), 1_000)
    w.run(1_000)
    w.kill("n1")
    restore_to_founding(w, node)
    w.start("n1", restored=True)
    w.until(lambda: w.converged("n1", "n2"), 20_000, "that it has all again")
    assert {peer.name for peer in node.engine.peers.values()} == {"n2"}
