"""The asyncio driver of the engine: feeds it transport events, ticks and commit results, and performs the I/O that it requests."""

import asyncio
import itertools
import time
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Protocol

import msgspec

from gossip import events
from gossip.connection_failures import ConnectionFailures
from gossip.connection_log import ConnectionLog
from gossip.engine import TICK_MS, Engine
from gossip.events import EngineEffect, EngineEvent
from gossip.recording.recorder import Recording
from gossip.wire import codec
from gossip.wire.transport import PeerDown, PeerUp, Transport, TransportEvent
from store.codes.cluster import MESSAGE_TOO_LARGE, STORAGE_FAILED
from store.codes.finding import Finding
from store.codes.host import STOPPING
from store.errors import PathmeshError, UnavailableError
from store.health.cells import Cell
from store.limits import limit
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit


def boottime_ms() -> int:
    """Return milliseconds of CLOCK_BOOTTIME, which never steps and keeps running during suspend (clock_gettime(2))."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


def aligned_delay(wanted_ms: int, wall: float) -> float:
    """Return a delay in seconds of about `wanted_ms` or less. A whole number of ticks is aligned to a half second of the wall clock.

    Aligned timers share one wakeup with the tick, and with peers' messages if the clocks agree. Waking up with cold CPU caches
    costs more than the work itself. Unsynchronized clocks only lose this saving. A timer that fires slightly early does not wait
    for the same half second again.
    """
    early = 0.005
    return wanted_ms / 1000 + (0 if wanted_ms % TICK_MS else early - (wall + early) % (TICK_MS / 1000))


EPOCH_RETRY_SECONDS = 1.0
"""Retry interval for an epoch that could not be stored. Nothing may be sent in that epoch until it is."""


class DurableLog(Protocol):
    """Durable storage for edits. A method that raises PathmeshError has stored nothing."""

    def commit_edits(self, batch: Iterable[SignedEdit]) -> Awaitable[int]:
        """Store the batch durably, and return the time at which it became durable (CLOCK_MONOTONIC, ns)."""

    async def install_checkpoint(self, checkpoint: bytes, compacted: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        """Durably install the checkpoint, and either remove the edits in `compacted` or replace all edits with `log`."""

    async def set_epoch(self, epoch: int) -> None:
        """Store the boot epoch durably."""


class ReconnectingTransport(Transport, Protocol):
    """A transport that can re-establish a connection on request."""

    def reconnect(self, key: str) -> None:
        """Close the connection to the peer and open it again."""


class TracePoint(msgspec.Struct, frozen=True, gc=False):
    """The time at which an edit or health update took effect here, in CLOCK_MONOTONIC nanoseconds (comparable within one host)."""

    cursor: int
    what: str
    name: str
    monotonic_ns: int


class Runner:
    """The driver of one engine. Call `dispatch` only from the event loop's thread."""

    def __init__(
        self,
        engine: Engine,
        transport: ReconnectingTransport,
        log: DurableLog,
        *,
        published: Callable[[events.Publish], None],
        alarmed: Callable[[Finding], None],
        recording: Recording | None,
        reserved: Callable[[], bool],
        refusal: Callable[[], PathmeshError | None],
        connection_failures: ConnectionFailures,
    ) -> None:
        """`reserved` returns whether the watermark file already covers this node's next edit."""
        self._reserved = reserved
        self.refusal = refusal
        """Returns the error if the node is read-only for a reason that the engine does not know, such as the state of its key files."""
        self.engine = engine
        self.recording = recording
        self.writing_checkpoint = False
        """Whether a checkpoint is being written. The recorder cannot capture an image of the engine during the write."""
        self.traces: deque[TracePoint] = deque(maxlen=limit("traces"))
        self.connection_failures = connection_failures
        self._transport = transport
        self._connection_log = ConnectionLog()
        self._log = log
        self._on_publish = published
        self._on_alarm = alarmed
        self._requests: dict[int, asyncio.Future[Dot]] = {}
        self._request_ids = itertools.count(1)
        self._cursor = itertools.count(1)
        self._pending_writes: set[asyncio.Future[Any]] = set()
        self._closed = False
        self.withdrawn = False
        """Whether `withdraw` was called."""
        self._timer: asyncio.TimerHandle | None = None
        self._scheduled_ms = 0
        self._failure: asyncio.Future[None] | None = None

    async def run(self) -> None:
        """Run until cancelled. Any exception from an event or a commit, other than a disk error, is a bug and is raised here."""
        self._failure = asyncio.get_running_loop().create_future()
        now_ms = boottime_ms()
        if self.recording is not None:
            self.recording.record_start(now_ms)
        self._perform(self.engine.start(now_ms))
        self._schedule_tick()
        try:
            await self._failure
        finally:
            if self._timer is not None:
                self._timer.cancel()

    def _schedule_tick(self) -> None:
        """Schedule the next tick, or bring it forward if the engine now wants a shorter interval."""
        wanted = self.engine.tick_ms
        if self._timer is not None:
            if wanted >= self._scheduled_ms:
                return
            self._timer.cancel()
        self._scheduled_ms = wanted
        self._timer = asyncio.get_running_loop().call_later(aligned_delay(wanted, time.time()), self._tick)

    def _tick(self) -> None:
        self._timer = None
        self.dispatch(events.Tick())
        if not self._closed:
            peers = {} if self.withdrawn else self.engine.peers
            self.connection_failures.update(peers, self.engine.failure_detector.status, boottime_ms())
            self._schedule_tick()

    async def stop(self) -> None:
        """Wait for the commit in flight and report its result, then fail all remaining requests."""
        self._closed = True
        if self._pending_writes:
            await asyncio.wait(self._pending_writes)
        for future in self._requests.values():
            if not future.done():
                future.set_exception(UnavailableError("the agent is stopping", code=STOPPING))

    def require_writable(self) -> None:
        """Raise the error that `refusal` returns, if there is one."""
        if (error := self.refusal()) is not None:
            raise error

    def withdraw(self) -> None:
        """Close all connections, and neither send nor receive for the rest of this process's lifetime."""
        self.withdrawn = True
        for key in self.engine.peers:
            self._transport.remove_peer(key)

    def dispatch(self, event: EngineEvent) -> None:
        """Pass an event to the engine and perform the resulting effects."""
        if self._closed or (self.withdrawn and isinstance(event, TransportEvent)):
            return
        if isinstance(event, (PeerUp, PeerDown)):
            self._connection_log.changed(event)
        try:
            self._perform(self._handle(event))
        except Exception as error:
            self._fail(error)
            raise
        if self._timer is not None:
            self._schedule_tick()

    def _handle(self, event: EngineEvent) -> list[EngineEffect]:
        """Pass an event to the engine and return its effects. The event is recorded first, in case the engine raises."""
        now_ms = boottime_ms()
        if self.recording is not None:
            self.recording.record(event, now_ms)
        return self.engine.handle(event, now_ms)

    def _fail(self, error: BaseException) -> None:
        """Make `run` raise this error, because the engine's state can no longer be trusted."""
        if self._failure is not None and not self._failure.done():
            self._failure.set_exception(error)

    async def submit_parts(self, edits: Sequence[events.LocalEdit], *, dry_run: bool = False) -> tuple[Dot, ...]:
        """Create edits from the current state, all or nothing, and return their dots once they are durable and applied.

        Raises PathmeshError with the engine's code on failure. A dry run raises the same errors, but creates nothing.
        """
        if self._closed:
            raise UnavailableError("the agent is stopping", code=STOPPING)
        self.require_writable()
        refused = self.engine.refusal(*edits) if dry_run or len(edits) > 1 else None  # a single edit is checked on creation
        if refused is not None:
            raise PathmeshError(refused[1], code=refused[0])
        if dry_run:
            return ()
        futures: list[asyncio.Future[Dot]] = []
        for edit in edits:
            request = next(self._request_ids)
            futures.append(asyncio.get_running_loop().create_future())
            self._requests[request] = futures[-1]
            self.dispatch(replace(edit, request=request, more=len(futures) < len(edits), reserved=self._reserved()))
        return (await futures[0],) if len(futures) == 1 else tuple(await asyncio.gather(*futures))

    def observe(self, cells: Iterable[Cell]) -> None:
        """Report this node's complete health."""
        self.dispatch(events.LocalSnapshot(tuple(cells)))

    def _perform(self, effects: list[EngineEffect]) -> None:  # noqa: C901 (a flat dispatch on the kind of effect)
        self.writing_checkpoint = self.writing_checkpoint or events.InstallCheckpoint in map(type, effects)
        pending = deque(effects)
        blocked: set[str] = set()
        while pending:
            effect = pending.popleft()
            match effect:
                case events.Send() | events.Connect() | events.Reconnect() if self.withdrawn:
                    pass
                case events.Send():
                    pending.extend(self._send(effect, blocked))
                case events.Commit():
                    self._commit(effect.batch)
                case events.InstallCheckpoint():
                    self._on_publish(events.Publish())  # lets readers process the latest edits before they leave the log
                    self._start_write(self._install_checkpoint(effect))
                case events.SetEpoch():
                    self._start_write(self._set_epoch(effect.epoch))
                case events.Publish():
                    for node in effect.health:
                        self._trace("health", f"{node}:{self._seq(node)}")
                    self._on_publish(effect)
                case events.Connect():
                    self._connection_log.opening(effect.key, effect.endpoint, self.engine.peers)
                    self._transport.add_peer(effect.key, effect.endpoint)
                case events.Disconnect():
                    self._connection_log.closed(effect.key)
                    self._transport.remove_peer(effect.key)
                case events.Reconnect():
                    self._transport.reconnect(effect.key)
                case events.Accepted():
                    future = self._requests.pop(effect.request)
                    if not future.done():
                        future.set_result(effect.dot)
                case events.Rejected():
                    future = self._requests.pop(effect.request)
                    if not future.done():
                        future.set_exception(PathmeshError(effect.message, code=effect.code))
                case Finding():
                    self._on_alarm(effect)

    def _send(self, effect: events.Send, blocked: set[str]) -> list[EngineEffect]:
        """Send to each peer that is not in `blocked`, and add those that refuse. If all are blocked, the message is not even encoded."""
        if not blocked.issuperset(effect.keys):
            try:
                frames = codec.encode_message(effect.message, self.engine.identity.session)
            except codec.BadMessage as error:
                # The engine stays within the limits, so this should not happen. Dropping a message is better than stopping the node.
                return [Finding(MESSAGE_TOO_LARGE, f"a message was too large to send: {error}")]
            blocked.update(key for key in effect.keys if key not in blocked and not self._transport.send(key, frames))
        return [reaction for key in blocked.intersection(effect.keys) for reaction in self._handle(events.SendRefused(key, effect.message))]

    def _commit(self, batch: tuple[SignedEdit, ...]) -> None:
        """Start a commit. No task is created unless the log needs one, because this is on every edit's critical path on every node."""
        if not self._closed:
            commit = asyncio.ensure_future(self._log.commit_edits(batch))
            self._pending_writes.add(commit)
            commit.add_done_callback(partial(self._on_commit_done, batch))

    def _on_commit_done(self, batch: tuple[SignedEdit, ...], commit: asyncio.Future[int]) -> None:
        self._pending_writes.discard(commit)
        if commit.cancelled():
            return
        try:
            if isinstance(failure := commit.exception(), PathmeshError):
                self._perform(self._handle(events.CommitFailed(batch, failure.message)))
                return
            for signed in batch:
                self._trace("edit", str(signed.dot), commit.result())
            self._perform(self._handle(events.Committed(batch)))
        except Exception as error:
            self._fail(error)

    async def _install_checkpoint(self, effect: events.InstallCheckpoint) -> None:
        try:
            await self._log.install_checkpoint(effect.base, effect.gone, effect.log)
        except PathmeshError as error:
            done: EngineEvent = events.RebaseFailed(error.message)
        else:
            done = events.Rebased()
        effects = self._handle(done)
        self.writing_checkpoint = False
        self._perform(effects)

    async def _set_epoch(self, epoch: int) -> None:
        """Store the epoch, retrying until it succeeds. The engine sends no health or heartbeats of its own until then."""
        alarm_raised = False
        while not self._closed:
            try:
                await self._log.set_epoch(epoch)
            except PathmeshError as error:
                if not alarm_raised:
                    self._on_alarm(Finding(STORAGE_FAILED, error.message))
                    alarm_raised = True
                await asyncio.sleep(EPOCH_RETRY_SECONDS)
            else:
                self._perform(self._handle(events.EpochSet(epoch)))
                return

    def _start_write(self, writing: Coroutine[None, None, None]) -> None:
        """Run the write in a background task, unless the runner is stopping."""
        if self._closed:
            writing.close()
            return
        task = asyncio.get_running_loop().create_task(writing)
        self._pending_writes.add(task)
        task.add_done_callback(self._on_write_done)

    def _on_write_done(self, task: asyncio.Task[None]) -> None:
        self._pending_writes.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self._fail(error)

    def _seq(self, node: str) -> str:
        stream = self.engine.health.streams.get(node)
        return f"{stream.head.epoch}.{stream.head.seq}" if stream else "-"

    def _trace(self, kind: str, name: str, at_ns: int | None = None) -> None:
        self.traces.append(TracePoint(next(self._cursor), kind, name, time.monotonic_ns() if at_ns is None else at_ns))
