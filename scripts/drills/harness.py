"""The harness of one drill: its cluster, its record of acknowledged edits, and its recovery timer."""

import contextlib
import random
import time
from collections.abc import Iterator
from pathlib import Path

from scripts.cluster.nodes import Cluster, Node, NotReached, together, wait_for
from scripts.cluster.sample import write_luns
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS, AcknowledgedEdits
from scripts.drills.waits import command, create_join_token, until


class EditsMissing(AssertionError):
    """Acknowledged edits did not reach all nodes, although no fault was active."""


class DrillHarness:
    """The environment of one drill.

    `replicas` are the nodes that must have every acknowledged edit at the end. `recovery_seconds` is the longest measured recovery.
    """

    def __init__(self, directory: Path, seed: int, timeout: float = DRILL_WAIT_SECONDS) -> None:
        self.directory = directory
        self.random = random.Random(seed)
        self.edits = AcknowledgedEdits()
        self.cluster = Cluster(directory, 0)
        self.replicas: list[Node] = []
        self.recovery_seconds: float | None = None
        self._timeout = timeout

    def prepare(self, count: int, *, relayed: bool = False, web: bool = False) -> list[Node]:
        """Create nodes that have settings, but are not initialised or started."""
        self.cluster = Cluster(self.directory, count, relayed=relayed, web=web)
        for node in self.cluster.nodes:
            write_luns(node)
        return self.cluster.nodes

    def create_cluster(self, *roles: str, prefix: tuple[str, ...] = ()) -> None:
        """Create the cluster on the first node, join the next nodes with these roles, and write one edit."""
        first, *others = self.replicas = self.cluster.nodes[: 1 + len(roles)]
        options = () if prefix else ("--manage",)  # the release of a prefix may lack the option, and then always manages
        command(first, "init", "--cluster", "rehearsal", *options, prefix=prefix)
        first.start_agent(prefix=prefix)
        for node, role in zip(others, roles, strict=True):
            command(node, "join", create_join_token(first, role=role), *options, prefix=prefix)
            node.start_agent(wait=False, prefix=prefix)
        self.edits.write(first)
        self.wait_converged()

    def start(self, *roles: str, spare: int = 0, relayed: bool = False, web: bool = False) -> list[Node]:
        """Start a cluster of one admin and members with these roles. Return them, followed by spare nodes that have not joined."""
        nodes = self.prepare(1 + len(roles) + spare, relayed=relayed, web=web)
        self.create_cluster(*roles)
        if relayed:
            together(*self.replicas)
        return nodes

    def wait_converged(self) -> None:
        """Wait until all replicas have every acknowledged edit and the same state hash."""
        for node in self.replicas:
            node.wait_ready()
        try:
            wait_for("all have every acknowledged edit", lambda: not self.edits.missing(self.replicas), self._timeout, 0.1)
        except NotReached as error:
            raise EditsMissing(error) from None
        until("all nodes have the same state", lambda: len({node.get("/v1/dump")["state_hash"] for node in self.replicas}) == 1)

    @contextlib.contextmanager
    def timed_recovery(self) -> Iterator[None]:
        """Measure the time that the block takes to end a fault, plus the time until the cluster converges."""
        started = time.monotonic()
        yield
        self.wait_converged()
        self.recovery_seconds = max(self.recovery_seconds or 0.0, time.monotonic() - started)

    def recover(self, node: Node) -> None:
        """Start an agent, and measure the time until it has all edits and its peers have accepted a new edit from it."""
        with self.timed_recovery():
            node.start_agent()
            self.wait_writable(node)

    def wait_writable(self, node: Node) -> None:
        """Wait until the node accepts an edit."""
        until(f"{node.name} accepts edits again", lambda: self.edits.try_write(node).status == 200)
