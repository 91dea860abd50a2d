"""Leaving the cluster. The node records that it has left, waits until another member has that edit, and then disconnects."""

import asyncio
import time

import msgspec
import structlog

from agent.edits.writer import EditWriter
from agent.features.membership.admins import admin_names
from agent.host.loops import Host
from agent.responses.membership import LeaveJson
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import Runner
from store.codes.cluster import JOINING, LEAVE_UNHEARD, RETIRED
from store.codes.revocation import NO_ADMIN
from store.codes.table import hint_for
from store.database.sqlite import Database
from store.errors import MonitorModeError, PathmeshError, UnavailableError, UsageError, abbreviate_list
from store.replica.auth.members import MEMBER_PREFIX, MemberState, member_value
from store.replica.clocks import Dot, covers

DEPARTED_META_KEY = "departed"
"""The `meta` key that records that another member knows this node has left, so that it need not reconnect after a restart."""
_POLL_SECONDS = 0.1

log = structlog.get_logger("departure")


class Departure:
    """Completes this node's departure from the cluster, regardless of who requested it."""

    def __init__(self, engine: Engine, runner: Runner, writer: EditWriter, host: Host, database: Database, *, done: bool) -> None:
        """`done` means that another member knew of the departure before this start."""
        self._engine = engine
        self._runner = runner
        self._writer = writer
        self._host = host
        self._database = database
        self._lock = asyncio.Lock()
        self._started = asyncio.Event()
        self._acknowledged = asyncio.Event()
        if done and self.left:
            self._acknowledged.set()
            self._runner.withdraw()
        elif self.left:
            self._started.set()

    @property
    def left(self) -> bool:
        """Whether this node has left the cluster."""
        member = self._engine.member
        return member is not None and member.state is MemberState.LEFT

    def on_change(self, change: Publish) -> None:
        """Start the departure if this node's member record now shows that it has left."""
        if MEMBER_PREFIX + self._engine.identity.name in change.keys and self.left:
            self._started.set()

    async def run(self) -> None:
        """Close all connections once this node has left and another member knows it. Runs until then or until cancelled."""
        await self._started.wait()
        while not self._acknowledged.is_set():
            if self.known_by() or not self._other_members():
                try:
                    await self._database.put_meta({DEPARTED_META_KEY: b"1"})
                except PathmeshError as error:  # harmless: the node announces its departure again after a restart
                    log.warning("failed to record that this node has left", why=error.message)
                self._runner.withdraw()
                self._acknowledged.set()
            else:
                await asyncio.sleep(_POLL_SECONDS)

    def known_by(self) -> list[str]:
        """Return the members that have the edit with which this node left."""
        winner = self._engine.replica.registers.winner(MEMBER_PREFIX + self._engine.identity.name)
        return [name for name in self._other_members() if winner is not None and self._has_edit(name, winner.dot)]

    def _has_edit(self, name: str, dot: Dot) -> bool:
        clock = self._engine.clock_of(name)
        return clock is not None and covers(clock, dot)

    def _other_members(self) -> list[str]:
        return [member.name for member in self._engine.replica.registry.active if member.name != self._engine.identity.name]

    async def leave(self, *, purge: bool, wait_seconds: float, reason: str, dry_run: bool = False) -> LeaveJson:
        """Leave the cluster and wait until another member knows. With `purge`, first remove what apply wrote to this host.

        Raises UnavailableError `leave-unheard` if no member has the edit in time. The node has still left and keeps trying to send
        the edit. The call can be repeated. Raises UsageError `last-admin` if the remaining members would have no admin.
        """
        async with self._lock:
            member, name = self._engine.member, self._engine.identity.name
            if member is None:
                raise UnavailableError("this node has not joined the cluster yet, so it cannot leave", code=JOINING)
            if member.state is MemberState.RETIRED:
                raise PathmeshError(
                    "this node was retired from the cluster", code=RETIRED, hint=f"Run `systemctl disable --now pathmesh` on {name}"
                )
            if purge and self._host.monitor_only:
                hint = "Leave without `--purge`. Before that, run `pathmesh doctor` to list any files that Pathmesh wrote earlier"
                raise MonitorModeError("remove anything from its host", hint)
            self._require_another_admin()
            warnings, reason = self._warnings(), reason or f"{name} left"
            change = {MEMBER_PREFIX + name: member_value(msgspec.structs.replace(member, state=MemberState.LEFT))}
            if not self.left:  # check with a dry run first, so that a rejected edit does not leave the host purged
                await self._writer.record(change, reason=reason, dry_run=True)
            if dry_run:
                return {"left": name, "known_by": [], "purged": None, "warnings": warnings, "dry_run": True}
            outcome = await self._host.apply_loop.purge() if purge else None
            if not self.left:
                try:
                    await self._writer.record(change, reason=reason)
                except PathmeshError:
                    if purge:
                        await self._host.apply_loop.cancel_purge()
                    raise
            await self._wait_for_acknowledgement(wait_seconds)
            if recovery := self._admin_recovery():
                warnings.append(recovery)
            return {"left": name, "known_by": self.known_by(), "purged": outcome, "warnings": warnings, "dry_run": False}

    async def _wait_for_acknowledgement(self, seconds: float) -> None:
        started = time.monotonic()
        try:
            async with asyncio.timeout(seconds):
                await self._acknowledged.wait()
        except TimeoutError:
            recovery = self._admin_recovery()
            hint = f"Keep the agent running so that it can retry. {recovery}" if recovery else None
            raise UnavailableError(
                f"this node has left, but no other node has confirmed this within {time.monotonic() - started:.0f} s",
                code=LEAVE_UNHEARD,
                hint=hint or hint_for(LEAVE_UNHEARD, NODE=self._engine.identity.name),
            ) from None

    def _admin_recovery(self) -> str:
        """Return how the remaining members get an admin if they have none, as after two admins have left at the same time."""
        others = self._other_members()
        if not others or admin_names(self._engine):
            return ""
        return f"No admin node remains for {abbreviate_list(others, 5)}. {hint_for(NO_ADMIN, NODE=others[0])}"

    def _warnings(self) -> list[str]:
        """Return warnings about the consequences for the remaining cluster."""
        if not self._other_members():
            return ["this is the only node, so the cluster ends when it leaves"]
        return []

    def _require_another_admin(self) -> None:
        others = self._other_members()
        if others and admin_names(self._engine) == [self._engine.identity.name]:
            hint = (
                "First make another admin: run `pathmesh token create --role admin` here, and join a new host with that token. An existing "
                "node can leave and join again with it (see docs/how-to/nodes.md#let-a-node-join-again). "
                "To end the cluster, first let the other nodes leave, or remove them with `pathmesh node retire`"
            )
            message = f"this is the only admin node, so {abbreviate_list(others, 5)} could no longer add or retire a node"
            raise UsageError(message, code="last-admin", hint=hint)
