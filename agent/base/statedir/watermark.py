"""The watermark file (`guard` on disk), a record outside the database that reveals an outdated or lost database.

A dot must never be used for two different edits. However, a database can go back in time: it may be restored from a backup, rolled
back with its disk, deleted or damaged. The values that must never go backwards are therefore written ahead to a second file: the
node's identity, its boot epoch, and lower and upper bounds on the counter of its own edits.

The upper bound, `ceiling`, is raised durably in blocks, well before a commit needs it. The lower bound, `least`, is the counter
that was durable at that time. After a clean shutdown both bounds are exact. At the next start, a database whose numbers are outside
the bounds is not the newest.

A database is also outdated if it is missing edits that this host has applied. The applied clock is stored here as well, because the
database's own copy would be rolled back with it.

If the whole state directory is restored, the two files agree. Only the peers can reveal that case.
"""

import asyncio
import hashlib
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Annotated

import msgspec
import structlog

from agent.base.statedir.node_identity import NodeIdentity
from store import atomic_file
from store.codes.node_lifecycle import GUARD_NOT_WRITTEN, GUARD_UNREADABLE
from store.database.pending_calls import PendingCalls
from store.errors import PathmeshError, UnavailableError
from store.replica.auth.members import Member
from store.replica.clocks import ACTOR_BYTES, Vector, dominates, join_clocks, meet_clocks
from store.threads import WorkerThread

WATERMARK_FILE = "guard"
COUNTER_BLOCK = 64
"""How many local edits one write of the file reserves. A smaller block detects rollbacks sooner, and a larger one needs fewer syncs."""
_MAGIC = "pathmesh-guard-1"
_MAX_BYTES = 8 * 1024 * 1024
_Actor = Annotated[bytes, msgspec.Meta(min_length=ACTOR_BYTES, max_length=ACTOR_BYTES)]

log = structlog.get_logger("guard")


class Watermark(msgspec.Struct, frozen=True):
    """The content of the watermark file.

    - `birth`: the node's identity.
    - `epoch`: the boot epoch of the last start.
    - `least`, `ceiling`: bounds on the edit counter of the identity's actor. At least `least` edits were durable, and no edit
      beyond `ceiling` was ever made.
    - `members`: the active members, including this node.
    - `restored`: the database was found to be outdated, and the node has not caught up with its peers since.
    - `applied`: the clock of the configuration that was last applied on this host.
    - `mode`: the mode in which the node last ran. Releases before 0.2 did not store it.
    """

    birth: NodeIdentity
    epoch: int = 0
    least: int = 0
    ceiling: int = 0
    members: tuple[Member, ...] = ()
    restored: bool = False
    applied: dict[_Actor, int] = {}
    mode: str | msgspec.UnsetType = msgspec.UNSET

    @property
    def own_endpoint(self) -> str | None:
        """This node's registered endpoint, or None if the node is no longer a member."""
        return next((member.endpoint for member in self.members if member.name == self.birth.name), None)

    @property
    def others(self) -> tuple[Member, ...]:
        """The active members other than this node."""
        return tuple(member for member in self.members if member.name != self.birth.name)

    def is_consistent_with(self, epoch: int, clock: Vector) -> bool:
        """Return whether a database with this epoch and clock may be the newest, or at least has not gone back any further."""
        own = clock.get(self.birth.actor, 0)
        bounds = epoch >= self.epoch and self.least <= own <= self.ceiling
        return bounds and (self.restored or dominates(clock, self.applied))


class WatermarkDamaged(Exception):
    """The file exists but is not a valid watermark file of this version. The message gives the reason."""


def encode_watermark(watermark: Watermark) -> bytes:
    """Encode the file: a versioned format name, the content and the content's SHA-256."""
    body = msgspec.msgpack.encode(watermark)
    return msgspec.msgpack.encode((_MAGIC, body, hashlib.sha256(body).digest()))


def decode_watermark(data: bytes) -> Watermark:
    """Decode the output of `encode_watermark`. Raises `WatermarkDamaged` for any other input."""
    try:
        kind, body, checksum = msgspec.msgpack.decode(data, type=tuple[str, bytes, bytes])
        if kind != _MAGIC:
            raise WatermarkDamaged(f"unknown file type or version: {kind[:40]!r}")
        if hashlib.sha256(body).digest() != checksum:
            raise WatermarkDamaged("its checksum is wrong")
        return msgspec.msgpack.decode(body, type=Watermark)
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError) as error:
        raise WatermarkDamaged(str(error)) from None


def read_watermark(state_dir: Path) -> Watermark | None:
    """Return the watermark in a state directory, or None if there is none.

    Raises `WatermarkDamaged` if the file is invalid, and UnavailableError if it cannot be read.
    """
    path = state_dir / WATERMARK_FILE
    try:
        with path.open("rb") as file:
            data = file.read(_MAX_BYTES)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UnavailableError(f"{path}: cannot be read: {error.strerror}", code=GUARD_UNREADABLE) from None
    return decode_watermark(data)


def write_watermark(state_dir: Path, watermark: Watermark) -> None:
    """Atomically and durably write the file with mode 0600. On failure, raises UnavailableError and leaves the previous file."""
    path = state_dir / WATERMARK_FILE
    try:
        atomic_file.write(path, encode_watermark(watermark))
    except OSError as error:
        raise UnavailableError(f"{path}: cannot be written: {error.strerror}", code=GUARD_NOT_WRITTEN) from None


class WatermarkFile:
    """Keeps the watermark file of a running node ahead of its database.

    Methods may raise UnavailableError, in which case nothing was written.
    """

    def __init__(self, state_dir: Path, watermark: Watermark, pending: PendingCalls | None = None) -> None:
        self.watermark = watermark
        self._pending = pending or PendingCalls(state_dir)
        self._members = watermark.members
        self._caught_up_clock: Vector | None = None
        self._reserve_from = 0
        """The durable counter from which to reserve the next block, or 0 if enough counters are reserved."""
        self._state_dir = state_dir
        self._lock = asyncio.Lock()
        self._worker = WorkerThread("watermark")
        self._flush_task: asyncio.Task[None] | None = None

    async def reserve(self, last: int, durable: int = 0) -> None:
        """Reserve counters up to `last`, before local edits use them. Edits up to `durable` are known to be durable."""
        if last > self.watermark.ceiling:
            async with self._lock:
                if last > self.watermark.ceiling:
                    await self._write(least=max(durable, self.watermark.least), ceiling=last + COUNTER_BLOCK - 1)

    def on_committed(self, counter: int) -> None:
        """Note that local edits up to `counter` are durable. The next block is reserved early in the background, so no edit waits."""
        if self.watermark.ceiling - counter < COUNTER_BLOCK // 4:
            self._reserve_from = counter
            self._schedule_flush()

    async def set_epoch(self, epoch: int) -> None:
        """Record a new boot epoch. Call this only after the epoch is durable in the database."""
        await self._write_locked(epoch=epoch)

    async def advance_applied(self, clock: Vector) -> None:
        """Record that the configuration at this clock is in effect on this host."""
        if not dominates(self.watermark.applied, clock):
            async with self._lock:
                await self._write(applied=join_clocks(self.watermark.applied, clock))

    async def lower_applied(self, clock: Vector) -> None:
        """Lower the applied clock, so that the node stops waiting for applied edits that `clock` does not cover."""
        if not dominates(clock, self.watermark.applied):
            async with self._lock:
                await self._write(applied=meet_clocks(self.watermark.applied, clock))

    def mark_caught_up(self, clock: Vector, is_known: Callable[[bytes], bool]) -> None:
        """Clear `restored`, because the node has caught up with all members at `clock`. The file is written in the background.

        The node has now recovered every lost edit that any member has. The exception is a member in this file for which
        `is_known(actor)` is false. That member may have more edits, so the node keeps waiting.
        """
        if self.watermark.restored and all(is_known(member.actor) for member in self.watermark.others):
            self._caught_up_clock = dict(clock)
            self._schedule_flush()

    async def accept_loss(self, clock: Vector) -> None:
        """Accept, at an admin's request, that the edits beyond `clock` are lost. The node stops waiting for its peers."""
        if self.watermark.restored or not dominates(clock, self.watermark.applied):
            async with self._lock:
                await self._write(**self._caught_up_fields(clock))

    def update_members(self, members: Iterable[Member]) -> None:
        """Record the active members in the background. The list is a best-effort aid for recovery.

        An outdated database may know fewer members than this file, so the stored list is kept until the node has caught up.
        """
        active = tuple(members)
        if active and (not self.watermark.restored or self._caught_up_clock is not None):
            self._members = active
            self._schedule_flush()

    async def close(self, counter: int) -> None:
        """Record the exact counter at a clean shutdown."""
        if self._flush_task is not None:
            await self._flush_task
        try:
            if (self.watermark.least, self.watermark.ceiling) != (counter, counter):
                await self._write_locked(least=counter, ceiling=counter)
        except PathmeshError as error:
            log.warning("failed to write the guard file", why=error.message)
        finally:
            self._worker.shutdown(wait=True)

    def _schedule_flush(self) -> None:
        if self._flush_task is None:
            self._flush_task = asyncio.get_running_loop().create_task(self._flush())

    async def _flush(self) -> None:
        try:
            while self._members != self.watermark.members or self._caught_up_clock is not None or self._reserve_from:
                async with self._lock:
                    changes: dict[str, object] = {"members": self._members}
                    settled = self._caught_up_clock
                    if settled is not None:
                        changes |= self._caught_up_fields(settled)
                    elif self._reserve_from:
                        least, self._reserve_from = max(self._reserve_from, self.watermark.least), 0
                        changes |= {"least": least, "ceiling": max(least + COUNTER_BLOCK, self.watermark.ceiling)}
                    await self._write(**changes)
                    if self._caught_up_clock is settled:  # cleared only after the write, so that a full disk does not lose it
                        self._caught_up_clock = None
        except PathmeshError as error:
            log.warning("failed to write the guard file", why=error.message)
        finally:
            self._flush_task = None

    def _caught_up_fields(self, clock: Vector) -> dict[str, object]:
        least = clock.get(self.watermark.birth.actor, 0)
        return {
            "restored": False,
            "least": least,
            "ceiling": max(least, self.watermark.ceiling),
            "applied": meet_clocks(self.watermark.applied, clock),
        }

    async def _write_locked(self, **changes: object) -> None:
        async with self._lock:
            await self._write(**changes)

    async def _write(self, **changes: object) -> None:
        updated = msgspec.structs.replace(self.watermark, **changes)
        await self._pending.track(self._worker.run(self._pending.timed, write_watermark, self._state_dir, updated))
        self.watermark = updated
