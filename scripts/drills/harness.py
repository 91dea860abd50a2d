"""What one drill works on: its cluster, its ledger and its stopwatch."""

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
    """Acknowledged edits did not come, though nothing was in their way."""


class Rig:
    """`holders` are the nodes that must have every acknowledged edit in the end; `healed` is the longest healing, in seconds."""

    def __init__(self, directory: Path, seed: int, patience: float = PATIENCE) -> None:
        self.directory = directory
        self.chance = random.Random(seed)
        self.ledger = Ledger()
        self.cluster = Cluster(directory, 0)
        self.holders: list[Node] = []
        self.healed: float | None = None
        self._patience = patience

    def prepare(self, count: int, *, relayed: bool = False, web: bool = False) -> list[Node]:
        """Nodes that have settings, and nothing else yet."""
        self.cluster = Cluster(self.directory, count, relayed=relayed, web=web)
        for node in self.cluster.nodes:
            write_luns(node)
        return self.cluster.nodes

    def found(self, *roles: str, prefix: tuple[str, ...] = ()) -> None:
        """The first node makes the cluster and one edit; the next ones join in these roles."""
        first, *others = self.holders = self.cluster.nodes[: 1 + len(roles)]
        command(first, "init", "--cluster", "rehearsal", prefix=prefix)
        first.start_agent(prefix=prefix)
        for node, role in zip(others, roles, strict=True):
            command(node, "join", token(first, role=role), prefix=prefix)
            node.start_agent(wait=False, prefix=prefix)
        self.ledger.write(first)
        self.settle()

    def start(self, *roles: str, spare: int = 0, relayed: bool = False, web: bool = False) -> list[Node]:
        """A running cluster of an admin and members in these roles, then spare nodes that have not joined."""
        nodes = self.prepare(1 + len(roles) + spare, relayed=relayed, web=web)
        self.found(*roles)
        if relayed:
            together(*self.holders)
        return nodes

    def settle(self) -> None:
        """Until all holders have every acknowledged edit, and one state."""
        for node in self.holders:
            node.wait_ready()
        try:
            wait_for("all have every acknowledged edit", lambda: not self.ledger.missing(self.holders), self._patience, 0.1)
        except NotReached as fault:
            raise EditsMissing(fault) from None
        until("all have one state", lambda: len({node.get("/v1/dump")["state_hash"] for node in self.holders}) == 1)

    @contextlib.contextmanager
    def healing(self) -> Iterator[None]:
        """Times what ends a fault, and the settling after it."""
        began = time.monotonic()
        yield
        self.settle()
        self.healed = max(self.healed or 0.0, time.monotonic() - began)

    def bring_back(self, node: Node) -> None:
        """Start an agent; it has healed when it has everything, and the others take a new edit of it."""
        with self.healing():
            node.start_agent()
            self.writes_again(node)

    def writes_again(self, node: Node) -> None:
        """Until the node takes an edit."""
        until(f"{node.name} takes edits again", lambda: self.ledger.offer(node).status == 200)
