"""The engine's event loop, with a fake transport and a fake disk."""

import asyncio
from collections.abc import Iterable
from functools import partial
from random import Random
from typing import Any

import pytest

from gossip.causal_stability import clock_hash
from gossip.engine import Engine
from gossip.events import (
    Committed,
    EngineEffect,
    EngineEvent,
    EpochSet,
    InstallCheckpoint,
    LocalEdit,
    LocalSnapshot,
    Publish,
    Rebased,
    RebaseFailed,
    SendRefused,
    SetEpoch,
    Tick,
)
from gossip.recording.recorder import EngineImage, EngineOptions, Recording, initial_image
from gossip.runner import aligned_delay, boottime_ms
from gossip.state import EngineIdentity
from gossip.wire import codec
from gossip.wire.messages import Delta, Digest, Hello, Ping, WireMessage
from gossip.wire.transport import Frames, MessageReceived, PeerUp
from scripts.cluster.patience import patient
from scripts.simulation.recordings import load_recording
from store.codes.finding import Finding
from store.errors import PathmeshError, UnavailableError
from store.health.cells import Cell
from store.replica.auth.members import member_value
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit
from store.replica.replica import Replica
from tests.support.edits import Scribe
from tests.support.stand_ins import make_runner, submit_edit
from tests.support.waiting import until

pytestmark = pytest.mark.anyio

# Some of the awaited states last only a few milliseconds.
soon = partial(until, seconds=5, every=0.001)


class FakeTransport:
    """A transport that accepts and records all messages while `accepting` is true."""

    def __init__(self) -> None:
        self.accepting = True
        self.calls: list[tuple[str, ...]] = []
        self.sent: list[tuple[str, WireMessage]] = []
        self.send_attempts = 0

    def add_peer(self, key: str, endpoint: str) -> None:
        self.calls.append(("add", key, endpoint))

    def remove_peer(self, key: str) -> None:
        self.calls.append(("remove", key))

    def reconnect(self, key: str) -> None:
        self.calls.append(("reconnect", key))

    def send(self, key: str, frames: Frames) -> bool:
        self.send_attempts += 1
        if self.accepting:
            self.sent.append((key, codec.decode_message(*frames)))
        return self.accepting

    def close(self) -> None:
        self.calls.append(("close",))


DURABLE_AT = 12345


class FakeLog:
    """A disk that blocks until the test releases it, and fails on request."""

    def __init__(self) -> None:
        self.unblocked = asyncio.Event()
        self.unblocked.set()
        self.fault: Exception | None = None
        self.log: list[SignedEdit] = []
        self.rebased: list[tuple[bytes, tuple[Dot, ...], Iterable[bytes] | None]] = []
        self.epochs: list[int] = []

    async def commit_edits(self, batch: Iterable[SignedEdit]) -> int:
        await self.unblocked.wait()
        if self.fault is not None:
            raise self.fault
        self.log += batch
        return DURABLE_AT

    async def install_checkpoint(self, checkpoint: bytes, compacted: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        await self.unblocked.wait()
        if self.fault is not None:
            raise self.fault
        self.rebased.append((checkpoint, tuple(compacted), log))

    async def set_epoch(self, epoch: int) -> None:
        if self.fault is not None:
            raise self.fault
        self.epochs.append(epoch)


class Bench:
    """A runner for `n1`, with one other member, `n2`."""

    def __init__(self) -> None:
        log = [Scribe.founding("n1"), Scribe.registration("n1", Scribe.member("n2"), {Scribe.actor("n1"): 1})]
        identity = EngineIdentity("n1", Scribe.actor("n1"), 1, b"session1nonce...", lambda body: Scribe.sign("n1", body), Scribe.verify)
        self.engine = Engine(identity, Replica("c1", Scribe.verify, log), {}, Random(1), boottime_ms())
        self.transport, self.log = FakeTransport(), FakeLog()
        self.published: list[Publish] = []
        self.alarms: list[Finding] = []
        self.runner = make_runner(self.engine, self.transport, self.log, published=self.published.append, alarmed=self.alarms.append)
        self.peer = Scribe.member("n2")
        self.task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        self.task = asyncio.get_running_loop().create_task(self.runner.run())
        await soon("the runner has started", lambda: bool(self.transport.calls))

    def connect_peer(self) -> None:
        """Connect the peer in both directions."""
        self.runner.dispatch(PeerUp(self.peer.curve_key))
        self.receive(Hello("c1", "n2", self.peer.actor, 1, 1, bytes(16)))
        clock = dict(self.engine.replica.registers.clock)
        self.receive(self.digest(clock))

    def digest(self, clock: dict[bytes, int]) -> Digest:
        """Return a digest with the peer's clock that accepts this node's session."""
        state = self.engine.replica.registers.state_hash
        return Digest(clock_hash(clock), state, full=True, clock=clock, answer=True, hears=self.engine.identity.session)

    def receive(self, message: WireMessage) -> None:
        self.runner.dispatch(MessageReceived(self.peer.curve_key, *codec.encode_message(message)))

    def kinds(self) -> list[str]:
        return [type(message).__name__ for _, message in self.transport.sent]

    async def close(self) -> None:
        self.log.unblocked.set()
        await self.runner.stop()
        if self.task is not None:
            self.task.cancel()
            await asyncio.wait([self.task])


@pytest.fixture
async def bench() -> Any:
    bench = Bench()
    yield bench
    await bench.close()


def lun(alias: str) -> dict[str, dict[str, str]]:
    return {"wwid/1": {"alias": alias}}


async def test_the_runner_connects_to_the_members_and_ticks(bench: Bench) -> None:
    await bench.start()
    assert bench.transport.calls == [("add", bench.peer.curve_key, bench.peer.endpoint)]
    bench.connect_peer()
    bench.transport.sent.clear()
    beat = bench.engine.health.own.stream.head.beat
    await soon("the next heartbeat", lambda: bench.engine.health.own.stream.head.beat > beat)
    await soon("a digest is sent", lambda: "Digest" in bench.kinds())


async def test_an_edit_is_answered_when_it_is_durable_and_then_pushed(bench: Bench) -> None:
    await bench.start()
    bench.connect_peer()
    bench.log.unblocked.clear()
    waiting = asyncio.ensure_future(submit_edit(bench.runner, lun("a"), reason="because"))
    await asyncio.sleep(0)
    assert not waiting.done()
    assert not any(message.edits for _, message in bench.transport.sent if isinstance(message, Delta))
    bench.log.unblocked.set()
    dot = await waiting
    assert dot == Dot(Scribe.actor("n1"), 3)
    assert [s.dot for s in bench.log.log] == [dot]
    assert bench.log.log[0].edit.reason == "because"
    assert Delta(edits=(bench.log.log[0].raw,), push=True) in [m for _, m in bench.transport.sent]
    assert any("wwid/1" in p.keys for p in bench.published)
    assert [(t.what, t.name, t.monotonic_ns) for t in bench.runner.traces] == [("edit", str(dot), DURABLE_AT)]


async def test_a_disk_that_fails_is_the_submitters_error_and_an_alarm(bench: Bench) -> None:
    bench.log.fault = UnavailableError("no space", code="disk-full")
    with pytest.raises(PathmeshError, match="no space") as caught:
        await submit_edit(bench.runner, lun("a"))
    assert caught.value.code == "storage-failed"
    assert [a.code for a in bench.alarms] == ["storage-failed"]
    bench.log.fault = None
    assert (await submit_edit(bench.runner, lun("a"))).counter == 1, "the number of the one that was lost"


async def test_a_refusal_carries_the_engines_code(bench: Bench) -> None:
    with pytest.raises(PathmeshError) as caught:
        await submit_edit(bench.runner, {"k" * 400: {}})
    assert caught.value.code == "edit-too-large"


async def test_a_cancelled_submitter_affects_nothing_else(bench: Bench) -> None:
    bench.log.unblocked.clear()
    gone = asyncio.ensure_future(submit_edit(bench.runner, lun("a")))
    await asyncio.sleep(0)
    gone.cancel()
    await asyncio.wait([gone])
    bench.log.unblocked.set()
    await soon("the edit is applied", lambda: bench.engine.replica.registers.value("wwid/1") == {"alias": "a"})
    assert (await submit_edit(bench.runner, lun("b"))).counter == 2


async def test_stopping_waits_for_the_disk_and_answers_all_submitters(bench: Bench) -> None:
    bench.log.unblocked.clear()
    first = asyncio.ensure_future(submit_edit(bench.runner, lun("a")))
    second = asyncio.ensure_future(submit_edit(bench.runner, lun("b")))
    await asyncio.sleep(0)
    stopping = asyncio.ensure_future(bench.runner.stop())
    await asyncio.sleep(0.01)
    assert not stopping.done()
    bench.log.unblocked.set()
    await stopping
    assert (await first).counter == 1, "it is durable, so it is acknowledged"
    with pytest.raises(UnavailableError) as caught:
        await second
    assert caught.value.code == "stopping"
    assert len(bench.log.log) == 1
    with pytest.raises(UnavailableError):
        await submit_edit(bench.runner, lun("c"))
    beat = bench.engine.health.own.stream.head
    bench.runner.observe([Cell("k", "i", "healthy")])
    assert bench.engine.health.own.stream.head == beat, "events are not taken any more"


class StubHandler:
    """A stub for `Engine.handle` that returns the given effects for the first event and records all events."""

    def __init__(self, bench: Bench, *wanted: EngineEffect) -> None:
        self._wanted = list(wanted)
        self.events: list[EngineEvent] = []
        bench.engine.handle = self.handle  # type: ignore[method-assign]

    def handle(self, event: EngineEvent, _: int) -> list[EngineEffect]:
        self.events.append(event)
        wanted, self._wanted = self._wanted, []
        return wanted


async def test_a_checkpoint_is_confirmed_when_it_is_durable(bench: Bench) -> None:
    asking = StubHandler(bench, InstallCheckpoint(b"base", (Dot(b"a" * 16, 1),), (b"raw",)))
    bench.log.unblocked.clear()
    bench.runner.dispatch(Tick())
    await asyncio.sleep(0.01)
    assert asking.events == [Tick()]
    bench.log.unblocked.set()
    await soon("the engine gets the result", lambda: asking.events == [Tick(), Rebased()])
    assert bench.log.rebased == [(b"base", (Dot(b"a" * 16, 1),), (b"raw",))]


async def test_a_failed_checkpoint_is_reported_to_the_engine(bench: Bench) -> None:
    asking = StubHandler(bench, InstallCheckpoint(b"base"))
    bench.log.fault = UnavailableError("no space", code="disk-full")
    bench.runner.dispatch(Tick())
    await soon("the engine gets the result", lambda: asking.events == [Tick(), RebaseFailed("no space")])


async def test_an_epoch_is_written_until_it_is_durable(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gossip.runner.EPOCH_RETRY_SECONDS", 0.001)
    asking = StubHandler(bench, SetEpoch(7))
    bench.log.fault = UnavailableError("no space", code="disk-full")
    bench.runner.dispatch(Tick())
    await soon("an alarm is raised", lambda: bool(bench.alarms))
    await asyncio.sleep(0.01)
    assert asking.events == [Tick()] and [a.code for a in bench.alarms] == ["storage-failed"], "logged once"
    bench.log.fault = None
    await soon("the engine gets the result", lambda: asking.events == [Tick(), EpochSet(7)])
    assert bench.log.epochs == [7]


async def test_an_epoch_that_cannot_be_written_does_not_block_stopping(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gossip.runner.EPOCH_RETRY_SECONDS", 0.001)
    asking = StubHandler(bench, SetEpoch(7))
    bench.log.fault = UnavailableError("no space", code="disk-full")
    bench.runner.dispatch(Tick())
    await soon("an alarm is raised", lambda: bool(bench.alarms))
    await asyncio.wait_for(bench.runner.stop(), patient(5))
    assert asking.events == [Tick()]


async def test_a_withdrawn_node_neither_receives_nor_sends(bench: Bench) -> None:
    await bench.start()
    bench.connect_peer()
    bench.runner.withdraw()
    assert bench.transport.calls[-1] == ("remove", bench.peer.curve_key)
    bench.transport.sent.clear()
    received = bench.engine.counters["messages_received"]
    bench.receive(Ping(1))
    bench.runner.dispatch(PeerUp(bench.peer.curve_key))
    calls = len(bench.transport.calls)
    await submit_edit(bench.runner, {"member/n9": member_value(Scribe.member("n9"))})
    bench.runner.observe([Cell("multipath.map", "m1", "healthy")])
    bench.runner.dispatch(Tick())
    assert bench.transport.sent == [] and bench.engine.counters["messages_received"] == received
    assert len(bench.transport.calls) == calls, "no connection is made either"


async def test_every_message_names_the_session(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    sent: list[bytes] = []
    monkeypatch.setattr(bench.transport, "send", lambda _, frames: sent.append(codec.session_of(frames[0])) or True)
    await bench.start()
    bench.connect_peer()
    assert sent and set(sent) == {bench.engine.identity.boot_nonce[:8]}


async def test_a_bug_in_a_commit_ends_the_loop(bench: Bench) -> None:
    await bench.start()
    await asyncio.sleep(0)
    bench.log.fault = RuntimeError("a bug")
    waiting = asyncio.ensure_future(submit_edit(bench.runner, lun("a")))
    assert bench.task is not None
    with pytest.raises(RuntimeError, match="a bug"):
        await asyncio.wait_for(bench.task, patient(5))
    await bench.runner.stop()
    with pytest.raises(UnavailableError):
        await waiting


async def test_a_bug_in_the_write_of_an_epoch_ends_the_loop(bench: Bench) -> None:
    await bench.start()
    asking = StubHandler(bench, SetEpoch(7))
    bench.log.fault = RuntimeError("a bug")
    bench.runner.dispatch(Tick())
    assert bench.task is not None
    with pytest.raises(RuntimeError, match="a bug"):
        await asyncio.wait_for(bench.task, patient(5))
    assert EpochSet(7) not in asking.events


async def test_a_refused_send_is_reported_to_the_engine_and_retried(bench: Bench) -> None:
    await bench.start()
    bench.connect_peer()
    bench.transport.accepting = False
    await submit_edit(bench.runner, lun("a"))
    assert bench.engine.counters["sends_refused"] >= 1
    bench.transport.accepting = True
    bench.transport.sent.clear()
    await soon("a digest is sent", lambda: any(isinstance(m, Digest) and m.full for _, m in bench.transport.sent))
    (digest, *_) = [m for _, m in bench.transport.sent if isinstance(m, Digest) and m.full]
    assert digest.clock[Scribe.actor("n1")] == 3


async def test_nothing_more_is_encoded_for_a_peer_that_refuses_sends(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    await bench.start()
    bench.connect_peer()
    large = {"x": "y" * 60_000}
    bench.runner.observe([Cell("k", str(n), "healthy", detail=large) for n in range(100)])
    bench.transport.sent.clear()
    ask = bench.digest({})
    bench.engine.peers[bench.peer.curve_key].answered_ms = 0  # long ago
    encoded: list[WireMessage] = []
    original = codec.encode_message
    monkeypatch.setattr(codec, "encode_message", lambda message, session: encoded.append(message) or original(message, session))
    bench.transport.accepting = False
    bench.runner.dispatch(MessageReceived(bench.peer.curve_key, *original(ask)))
    assert len(encoded) == 1
    assert bench.engine.counters["sends_refused"] > 5, "the engine knows of all"
    bench.transport.accepting = True
    bench.runner.dispatch(MessageReceived(bench.peer.curve_key, *original(Ping(1))))
    assert bench.kinds() == ["Pong"]


async def test_a_message_that_cannot_be_encoded_stops_nothing(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    await bench.start()
    bench.connect_peer()

    def too_large(message: WireMessage, session: bytes) -> Frames:
        raise codec.BadMessage("too large", oversized=True)

    monkeypatch.setattr(codec, "encode_message", too_large)
    await submit_edit(bench.runner, lun("a"))
    assert "message-too-large" in [a.code for a in bench.alarms]


async def test_health_is_pushed_and_traced(bench: Bench) -> None:
    await bench.start()
    bench.connect_peer()
    bench.transport.sent.clear()
    bench.runner.observe([Cell("multipath.map", "m1", "healthy")])
    (delta,) = [m for _, m in bench.transport.sent if isinstance(m, Delta)]
    assert [e.cell.id for e in delta.health[0].cells] == ["m1"]
    assert ("health", "n1:1.1") in [(t.what, t.name) for t in bench.runner.traces]
    cursors = [t.cursor for t in bench.runner.traces]
    assert cursors == sorted(set(cursors))
    bench.runner.observe([Cell("multipath.map", "m1", "healthy", observed_at=5.0)])
    assert len([m for _, m in bench.transport.sent if isinstance(m, Delta)]) == 1


async def test_a_ping_is_answered_and_a_removed_member_is_disconnected(bench: Bench) -> None:
    await bench.start()
    bench.connect_peer()
    bench.receive(Ping(7))
    assert bench.kinds()[-1] == "Pong"
    await submit_edit(bench.runner, {"member/n2": member_value(bench.peer) | {"state": "retired"}})
    assert bench.transport.calls[-1] == ("remove", bench.peer.curve_key)


async def test_a_peer_that_sends_garbage_is_reconnected(bench: Bench) -> None:
    await bench.start()
    bench.connect_peer()
    for _ in range(20):
        bench.runner.dispatch(MessageReceived(bench.peer.curve_key, b"bad", b""))
    assert bench.transport.calls[-1] == ("reconnect", bench.peer.curve_key)
    assert {a.code for a in bench.alarms} == {"bad-peer"}


def test_the_clock_is_in_whole_milliseconds_and_runs() -> None:
    first = boottime_ms()
    assert isinstance(first, int)
    assert 0 <= boottime_ms() - first < 60_000


def recorded(bench: Bench) -> list[EngineEvent]:
    """Return the recorded events. The first call starts the recording."""
    runner, engine = bench.runner, bench.engine
    if runner.recording is None:
        runner.recording = Recording(2**20, lambda now_ms: None)
        runner.recording.start_segment(initial_image(engine.identity, engine.replica, {}, Random(1), boottime_ms(), EngineOptions()))
    ((_, inputs),) = load_recording(runner.recording.dump())
    times = [at_ms for at_ms, _ in inputs]
    assert times == sorted(times)
    return [event for _, event in inputs]


async def test_every_engine_event_is_recorded(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    assert recorded(bench) == []
    events: list[EngineEvent] = []
    handle = bench.engine.handle

    def watched(event: EngineEvent, now_ms: int) -> list[EngineEffect]:
        events.append(event)
        assert len(recorded(bench)) == len(events), "it is noted before"
        return handle(event, now_ms)

    monkeypatch.setattr(bench.engine, "handle", watched)
    await bench.start()
    bench.connect_peer()
    await submit_edit(bench.runner, lun("a"))
    bench.transport.accepting = False
    bench.runner.observe([Cell("k", "i", "healthy")])
    bench.log.fault = UnavailableError("no space", code="disk-full")
    with pytest.raises(PathmeshError):
        await submit_edit(bench.runner, lun("b"))
    kinds = [type(event) for event in recorded(bench)]
    assert kinds == [type(event) for event in events]
    assert {PeerUp, MessageReceived, LocalEdit, Committed, SendRefused, LocalSnapshot} <= set(kinds)


async def test_an_event_that_crashes_the_engine_is_recorded(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    recorded(bench)

    def broken(event: EngineEvent, now_ms: int) -> list[EngineEffect]:
        raise RuntimeError("broken")

    monkeypatch.setattr(bench.engine, "handle", broken)
    with pytest.raises(RuntimeError):
        bench.runner.dispatch(PeerUp("key"))
    assert recorded(bench) == [PeerUp("key")]


@pytest.mark.parametrize("fails", [False, True])
async def test_the_runner_tracks_a_checkpoint_in_progress(bench: Bench, fails: bool) -> None:
    """An engine started from an image taken at that time would receive the result of a checkpoint that it never requested."""
    images: list[bool] = []

    def renew(now_ms: int) -> tuple[EngineImage, tuple[EngineEvent, ...]] | None:
        images.append(bench.runner.writing_checkpoint)
        return None

    recorded(bench)
    bench.runner.recording = Recording(0, renew)
    old = initial_image(bench.engine.identity, bench.engine.replica, {}, Random(1), boottime_ms() - 60_000, EngineOptions())
    bench.runner.recording.start_segment(old)
    asking = StubHandler(bench, InstallCheckpoint(b"base"))
    bench.log.unblocked.clear()
    bench.runner.dispatch(Tick())
    bench.runner.dispatch(Tick())
    if fails:
        bench.log.fault = UnavailableError("no space", code="disk-full")
    bench.log.unblocked.set()
    await soon("the engine gets the result", lambda: len(asking.events) == 3)
    bench.runner.dispatch(Tick())
    assert images == [False, True, True, False]


@pytest.mark.parametrize(
    ("wanted", "wall", "seconds"),
    [(500, 7.002, 0.498), (500, 7.499, 0.501), (500, 7.9, 0.1), (100, 7.45, 0.1), (10_000, 7.3, 9.7), (1_200, 7.3, 1.2)],
)
def test_whole_ticks_end_on_half_seconds(wanted: int, wall: float, seconds: float) -> None:
    assert aligned_delay(wanted, wall) == pytest.approx(seconds)
