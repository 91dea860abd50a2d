"""The response header that marks a write which no other node has received yet."""

from gossip.engine import Engine
from gossip.peers.failure_detector import PeerStatus

UNREPLICATED_HEADER = "Pathmesh-Unreplicated"


def change_count(engine: Engine) -> int:
    """Return how many changes this node has. On an isolated node, only its own writes raise this number."""
    return sum(engine.replica.registers.clock.values())


def is_isolated(engine: Engine) -> bool:
    """Return whether the cluster has other nodes, and this node reaches none of them."""
    peers = [member.name for member in engine.replica.registry.active if member.name != engine.identity.name]
    return bool(peers) and not any(_is_reachable(engine, name) for name in peers)


def _is_reachable(engine: Engine, name: str) -> bool:
    # A closed connection shows a stopped agent at once. If the network drops packets, only the failure detector notices.
    return engine.connected(name) and engine.failure_detector.status(name) is not PeerStatus.OFFLINE
