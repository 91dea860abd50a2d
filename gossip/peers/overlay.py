"""The overlay topology: which members a node connects to and pushes to, as a pure function of the member names.

Up to `full_mesh` members, every node connects to every other. In a larger cluster, two members are connected if a hash of both
names is below a threshold. This gives an Erdős–Rényi random graph with about log2 N + 5 connections per node. Each member is also
connected to its neighbours on a hash ring.

The relation is symmetric and deterministic, so both ends agree on it without negotiation. A member that joins or leaves changes
hardly any connections but its own.

Updates travel along the ring in both directions, which alone reaches every node. They also go to enough random peers to arrive in
about log N hops.
"""

import hashlib
from collections.abc import Collection, Sequence
from typing import NamedTuple

from gossip.events import RandomSource
from store.limits import limit

EXTRA_DEGREE = 5
"""Average connections per node beyond log2 N. With this many, the graph stays connected while a quarter of the nodes are down."""
PULL_ONLY_MAX_MEMBERS = 12
"""Up to this cluster size, heartbeats spread through push-pull anti-entropy alone. Larger clusters also forward them."""


class OverlayView(NamedTuple):
    """The names of a node's peers, and of its ring neighbours among them. In a full mesh, both are all other members."""

    peers: frozenset[str]
    ring: tuple[str, ...]
    full_mesh: bool


class Overlay:
    """Computes one node's view. Hashes are cached, so that only a new member's need to be computed."""

    def __init__(self, name: str, cluster: str) -> None:
        self._name = name
        self._cluster = cluster
        self._affinity_cache: dict[str, float] = {}
        self._position_cache: dict[str, bytes] = {}

    def view(self, names: Collection[str]) -> OverlayView:
        """Return the node's view in a cluster of these members. The node itself always counts as a member."""
        others = sorted(set(names) - {self._name})
        if len(others) < limit("full_mesh"):
            return OverlayView(frozenset(others), tuple(others), True)
        threshold = fanout(len(others) + 1) + EXTRA_DEGREE - 1
        near = {name for name in others if self._affinity(name) * len(others) < threshold}
        if len(near) > limit("view_peers"):
            near = set(sorted(near, key=self._affinity)[: limit("view_peers")])
        order = sorted((*others, self._name), key=self._ring_position)
        index = order.index(self._name)
        ring = tuple(dict.fromkeys((order[index - 1], order[(index + 1) % len(order)])))
        return OverlayView(frozenset((*near, *ring)), ring, False)

    def _affinity(self, name: str) -> float:
        """Return a deterministic number between 0 and 1 for the pair of this node and another."""
        affinity = self._affinity_cache.get(name)
        if affinity is None:
            pair = "\0".join((self._cluster, *sorted((self._name, name))))
            affinity = self._affinity_cache[name] = int.from_bytes(hashlib.sha256(pair.encode()).digest()[:8], "big") / 2**64
        return affinity

    def _ring_position(self, name: str) -> bytes:
        position = self._position_cache.get(name)
        if position is None:
            position = self._position_cache[name] = hashlib.sha256(f"{self._cluster}\0{name}".encode()).digest()
        return position


def fanout(count: int) -> int:
    """Return the number of peers to push to in a cluster of `count` members: ⌈log2 N⌉ + 1."""
    return (count - 1).bit_length() + 1


def choose_push_targets(view: OverlayView, open_names: Sequence[str], count: int, random: RandomSource) -> list[str]:
    """Choose the connected peers to push to in a cluster of `count` members: the ring neighbours, then random others."""
    if view.full_mesh:
        return list(open_names)
    neighbours = [name for name in open_names if name in view.ring]
    others = [name for name in open_names if name not in view.ring]
    return neighbours + random.sample(others, min(max(0, fanout(count) - len(neighbours)), len(others)))
