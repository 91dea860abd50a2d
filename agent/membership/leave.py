"""Leaving the cluster. The node records that it has left, waits until another member has that edit, and then disconnects."""

import asyncio
import time
from typing import Any

import msgspec
import structlog

from agent.edits.writer import Writer
from agent.loops.host import Host
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import Runner
from store.codes.cluster import JOINING, LEAVE_UNHEARD, RETIRED
from store.codes.table import advice
from store.database.sqlite import Database
from store.errors import PathmeshError, UnavailableError
from store.replica.auth.members import MEMBER_PREFIX, MemberState, Role, member_value
from store.replica.clocks import Dot, covers

META = "departed"
"""The `meta` key that records that another member knows this node has left, so that it need not reconnect after a restart."""
LOOK_SECONDS = 0.1

log = structlog.get_logger("departure")


class Departure:
    """Completes this node's departure from the cluster, regardless of who requested it."""

    def __init__(self, engine: Engine, runner: Runner, writer: Writer, host: Host, database: Database, *, done: bool) -> None:
        """`done` means that another member knew of the departure before this start."""
        self._engine = engine
        self._runner = runner
        self._writer = writer
        self._host = host
        self._database = database
        self._one_at_a_time = asyncio.Lock()
        self._begun = asyncio.Event()
        self._told = asyncio.Event()
        if done and self.left:
            self._told.set()
            self._runner.withdraw()
        elif self.left:
            self._begun.set()

    @property
    def left(self) -> bool:
        """Whether this node has left the cluster."""
        member = self._engine.member
        return member is not None and member.state is MemberState.LEFT

    def news(self, change: Publish) -> None:
        """Start the departure if this node's member record now shows that it has left."""
        if MEMBER_PREFIX + self._engine.identity.name in change.keys and self.left:
            self._begun.set()

    async def run(self) -> None:
        """Close all connections once this node has left and another member knows it. Runs until then or until cancelled."""
        await self._begun.wait()
        while not self._told.is_set():
            if self.known_by() or not self._others():
                try:
                    await self._database.put_meta({META: b"1"})
                except PathmeshError as error:  # harmless: the node announces its departure again after a restart
                    log.warning("departure not noted", why=error.message)
                self._runner.withdraw()
                self._told.set()
            else:
                await asyncio.sleep(LOOK_SECONDS)

    def known_by(self) -> list[str]:
        """Return the members that have the edit with which this node left."""
        winner = self._engine.replica.fold.winner(MEMBER_PREFIX + self._engine.identity.name)
        return [name for name in self._others() if winner is not None and self._has(name, winner.dot)]

    def _has(self, name: str, dot: Dot) -> bool:
        clock = self._engine.clock_of(name)
        return clock is not None and covers(clock, dot)

    def _others(self) -> list[str]:
        return [member.name for member in self._engine.replica.registry.active if member.name != self._engine.identity.name]

    async def leave(self, *, purge: bool, wait_seconds: float, reason: str, dry_run: bool = False) -> dict[str, Any]:
        """Leave the cluster and wait until another member knows. With `purge`, first remove what apply wrote to this host.

        Raises UnavailableError `leave-unheard` if no member has the edit in time. The node has still left and keeps trying to send
        the edit. The call can be repeated.
        """
        async with self._one_at_a_time:
            member, name = self._engine.member, self._engine.identity.name
            if member is None:
                raise UnavailableError("this node is no member yet: nothing to leave", code=JOINING)
            if member.state is MemberState.RETIRED:
                raise PathmeshError(
                    "this node was retired from the cluster", code=RETIRED, hint=f"Run `systemctl disable --now pathmesh` on {name}."
                )
            warnings, reason = self._warnings(), reason or f"{name} left"
            change = {MEMBER_PREFIX + name: member_value(msgspec.structs.replace(member, state=MemberState.LEFT))}
            if not self.left:  # check with a dry run first, so that a rejected edit does not leave the host purged
                await self._writer.record(change, reason=reason, dry_run=True)
            if dry_run:
                return {"left": name, "known_by": [], "purged": None, "warnings": warnings, "dry_run": True}
            outcome = await self._host.purge() if purge else None
            if not self.left:
                try:
                    await self._writer.record(change, reason=reason)
                except PathmeshError:
                    if purge:
                        await self._host.keep()
                    raise
            await self._until_told(wait_seconds)
            return {"left": name, "known_by": self.known_by(), "purged": outcome, "warnings": warnings, "dry_run": False}

    async def _until_told(self, seconds: float) -> None:
        started = time.monotonic()
        try:
            async with asyncio.timeout(seconds):
                await self._told.wait()
        except TimeoutError:
            raise UnavailableError(
                f"this node has left, but no other member has heard of it within {time.monotonic() - started:.0f} s",
                code=LEAVE_UNHEARD,
                hint=advice(LEAVE_UNHEARD, NODE=self._engine.identity.name),
            ) from None

    def _warnings(self) -> list[str]:
        """Return warnings about the consequences for the remaining cluster."""
        registry, name = self._engine.replica.registry, self._engine.identity.name
        if not self._others():
            return ["this is the only member: the cluster ends with it"]
        if not any(m.role is Role.ADMIN and m.name != name for m in registry.active):
            return ["this is the only admin: without it nobody can join the cluster or be retired from it, until another is made"]
        return []
