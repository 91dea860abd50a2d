"""The harness of one drill: its cluster, its record of acknowledged edits, and its recovery timer."""

import contextlib
import random
import time
from collections.abc import Iterator
from pathlib import Path

from scripts.cluster.nodes import Cluster, Node, NotReached, together, wait_for
from scripts.cluster.sample import write_luns
from scripts.drills.acknowledged_edits import PATIENCE, Ledger
from scripts.drills.waits import command, token, until


class EditsMissing(AssertionError):
    """Acknowledged edits did not reach all nodes, although no fault was active."""


class Rig:
    """The environment of one drill.

    `replicas` are the nodes that must have every acknowledged edit at the end. `recovery_seconds` is the longest measured recovery.
    """

    def __init__(self, directory: Path, seed: int, patience: float = PATIENCE) -> None:
        self.directory = directory
        self.chance = random.Random(seed)
        self.ledger = Ledger()
        self.cluster = Cluster(directory, 0)
        self.holders: list[Node] = []
        self.healed: float | None = None
        self._patience = patience

    def prepare(self, count: int, *, relayed: bool = False, web: bool = False) -> list[Node]:
        """Create nodes that have settings, but are not initialised or started."""
        self.cluster = Cluster(self.directory, count, relayed=relayed, web=web)
        for node in self.cluster.nodes:
            write_luns(node)
        return self.cluster.nodes

    def found(self, *roles: str, prefix: tuple[str, ...] = ()) -> None:
        """Create the cluster on the first node, join the next nodes with these roles, and write one edit."""
        first, *others = self.holders = self.cluster.nodes[: 1 + len(roles)]
        command(first, "init", "--cluster", "rehearsal", prefix=prefix)
        first.start_agent(prefix=prefix)
        for node, role in zip(others, roles, strict=True):
            command(node, "join", token(first, role=role), prefix=prefix)
            node.start_agent(wait=False, prefix=prefix)
        self.ledger.write(first)
        self.settle()

    def start(self, *roles: str, spare: int = 0, relayed: bool = False, web: bool = False) -> list[Node]:
        """Start a cluster of one admin and members with these roles. Return them, followed by spare nodes that have not joined."""
        nodes = self.prepare(1 + len(roles) + spare, relayed=relayed, web=web)
        self.found(*roles)
        if relayed:
            together(*self.holders)
        return nodes

    def settle(self) -> None:
        """Wait until all replicas have every acknowledged edit and the same state hash."""
        for node in self.holders:
            node.wait_ready()
        try:
            wait_for("all have every acknowledged edit", lambda: not self.ledger.missing(self.holders), self._patience, 0.1)
        except NotReached as error:
            raise EditsMissing(error) from None
        until("all nodes have the same state", lambda: len({node.get("/v1/dump")["state_hash"] for node in self.holders}) == 1)

    @contextlib.contextmanager
    def healing(self) -> Iterator[None]:
        """Measure the time that the block takes to end a fault, plus the time until the cluster converges."""
        started = time.monotonic()
        yield
        self.settle()
        self.healed = max(self.healed or 0.0, time.monotonic() - started)

    def bring_back(self, node: Node) -> None:
        """Start an agent, and measure the time until it has all edits and its peers have accepted a new edit from it."""
        with self.healing():
            node.start_agent()
            self.writes_again(node)

    def writes_again(self, node: Node) -> None:
        """Wait until the node accepts an edit."""
        until(f"{node.name} accepts edits again", lambda: self.ledger.offer(node).status == 200)
