"""Engine recordings: exact replay and the size limit of the ring buffer."""

import typing
from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from gossip.engine import Engine
from gossip.events import (
    CommitFailed,
    Committed,
    EngineEffect,
    EngineEvent,
    EpochSet,
    LocalEdit,
    LocalSnapshot,
    Located,
    Rebased,
    RebaseFailed,
    SendRefused,
    Tick,
)
from gossip.recording.encoding import RecordedHealth, event_to_record, record_to_event
from gossip.recording.recorder import EngineImage, EngineOptions, Recording, initial_image, running_image
from gossip.state import EngineIdentity
from gossip.wire.messages import Delta, Digest, Hello, Ping
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from scripts.simulation.recordings import RecordingError, load_recording, start_from_image
from store.health.cells import Cell
from store.health.streams import HealthStream
from store.limits import limit
from store.replica.clocks import Dot
from store.replica.edits import RESOLVE
from store.replica.replica import Replica
from tests.support.edits import Scribe

LARGE = 10**6


class RecordingEngine(Engine):
    """An engine that records its inputs and logs its effects."""

    bound = 2**30
    instances: typing.ClassVar[dict[str, "RecordingEngine"]] = {}

    def __init__(
        self,
        identity: EngineIdentity,
        replica: Replica,
        streams: dict[str, HealthStream],
        random: Random,
        now_ms: int,
        *,
        compact_after_edits: int,
    ) -> None:
        options = EngineOptions(collect_edits=compact_after_edits)

        def renew(now_ms: int) -> tuple[EngineImage, tuple[EngineEvent, ...]]:
            return running_image(self, random, now_ms, options)

        self.recording = Recording(self.bound, renew)
        self.recording.start_segment(initial_image(identity, replica, streams, random, now_ms, options))
        self.effect_log: list[list[EngineEffect]] = []
        self.instances[identity.name] = self
        signing = replace(identity, sign=self.recording.wrap_signer(identity.sign))
        super().__init__(signing, replica, streams, random, now_ms, compact_after_edits=compact_after_edits)

    def start(self, now_ms: int) -> list[EngineEffect]:
        self.recording.record_start(now_ms)
        self.effect_log.append(super().start(now_ms))
        return list(self.effect_log[-1])

    def handle(self, event: EngineEvent, now_ms: int) -> list[EngineEffect]:
        self.recording.record(event, now_ms)
        self.effect_log.append(super().handle(event, now_ms))
        return list(self.effect_log[-1])


@pytest.fixture
def recording_world(world: Callable[..., Any], monkeypatch: pytest.MonkeyPatch) -> Callable[..., Any]:
    """Return a factory for worlds whose engines record themselves. `bound` limits the size of each recording."""

    def make(count: int, *, bound: int = 2**30, **options: Any) -> Any:
        made = world(count, start=False, **options)
        monkeypatch.setattr(RecordingEngine, "bound", bound)
        monkeypatch.setattr(RecordingEngine, "instances", {})
        monkeypatch.setitem(type(made).start.__globals__, "Engine", RecordingEngine)
        made.collect_edits = 10
        for name in made.nodes:
            made.start(name)
        return made

    return make


def run_with_faults(world: Any, seed: int) -> Any:
    """Run a world with edits, conflicts, health reports, lost messages, refused sends, failed commits and a killed peer."""
    random = Random(seed)
    world.run(1_000)
    world.loss, world.refuse, world.commit_failure = 0.1, 0.1, 0.2
    for n in range(12):
        name = random.choice([node.name for node in world.up])
        world.edit(name, {f"k{random.randrange(4)}": {"v": str(n)}})
        world.report(name, a="healthy", b=random.choice(("healthy", "degraded")))
        if n == 5:
            world.kill("n3")
        if n == 8:
            world.start("n3")
        world.run(random.randrange(20, 900))
    world.loss = world.refuse = world.commit_failure = 0.0
    world.run(30_000)
    return world


def test_a_run_from_the_beginning_is_repeated_exactly(recording_world: Callable[..., Any]) -> None:
    kinds = set()
    for seed in range(4):
        world = run_with_faults(recording_world(3, seed=seed), seed)
        tape = RecordingEngine.instances["n1"]
        ((image, inputs),) = load_recording(tape.recording.dump())
        engine, first = start_from_image(image, Random(), Scribe.verify)
        assert first == tape.effect_log[0]
        assert len(inputs) == len(tape.effect_log) - 1 > 100
        for (at_ms, event), effects in zip(inputs, tape.effect_log[1:], strict=True):
            assert engine.handle(event, at_ms) == effects, (at_ms, event)
        assert engine.replica.registers.state_hash == world.nodes["n1"].engine.replica.registers.state_hash
        assert engine.counters == tape.counters
        kinds |= {type(event) for _, event in inputs}
    assert {Committed, CommitFailed, Rebased, SendRefused, LocalEdit, LocalSnapshot, PeerDown} <= kinds


@pytest.mark.parametrize("seed", range(3))
def test_replay_from_a_running_image_continues_as_after_a_restart(recording_world: Callable[..., Any], seed: int) -> None:
    world = run_with_faults(recording_world(3, seed=seed, bound=60_000), seed)
    world.run(20_000)
    tape = RecordingEngine.instances["n1"]
    live = world.nodes["n1"].engine
    segments = load_recording(tape.recording.dump())
    assert len(segments) == 2
    for image, inputs in segments:
        assert inputs
        engine, _ = start_from_image(image, Random(), Scribe.verify)
        for at_ms, event in inputs:
            engine.handle(event, at_ms)
    assert image.epoch == live.identity.epoch + 1
    assert engine.replica.registers.clock == live.replica.registers.clock
    assert engine.replica.registers.state_hash == live.replica.registers.state_hash
    assert {key for key, peer in engine.peers.items() if peer.open} == {key for key, peer in live.peers.items() if peer.open} != set()


def test_the_ring_stays_within_its_bound(recording_world: Callable[..., Any]) -> None:
    bound = 60_000
    world = recording_world(3, bound=bound)
    tape = RecordingEngine.instances["n1"]
    sizes = []
    for n in range(60):
        world.edit("n2", {f"k{n % 3}": {"v": str(n)}})
        world.run(1_000)
        segments = load_recording(tape.recording.dump())
        images = sum(len(msgspec.msgpack.encode(image)) for image, _ in segments)
        sizes.append(len(tape.recording.dump()) - images)
        assert len(segments) <= 2
    assert max(sizes) <= bound
    assert len(segments) == 2
    last = segments[-1][1][-1][0]
    assert world.now - last < 12_000


# -- one event at a time ----------------------------------------------------------------------------------------------


def examples() -> list[EngineEvent]:
    batch = (Scribe.founding("n1"), Scribe.registration("n1", Scribe.member("n2"), {Scribe.actor("n1"): 1}))
    dot = Dot(Scribe.actor("n1"), 1)
    return [
        Tick(),
        LocalEdit(2, {"k": None}, 5.5, person="alice"),
        LocalEdit(1, {"k": {"v": "1"}, "l": None}, 5.5, "why", RESOLVE, {"k": (dot,)}, more=True),
        LocalSnapshot((Cell("k", "a", "healthy", ("r",), {"d": [1, {"e": None}]}, {"m": 2}, 7.0),)),
        Committed(batch),
        CommitFailed(batch, "disk full"),
        Rebased(),
        RebaseFailed("disk full"),
        EpochSet(7),
        SendRefused("key", Hello("c", "n1", bytes(16), 1, 1, bytes(16))),
        SendRefused("key", Delta()),
        MessageReceived("key", b"header", b"body"),
        PeerUp("key"),
        PeerDown("key"),
        Knocked("key"),
        Located("n2", "tcp://n2:1"),
    ]


def round_trip(event: EngineEvent, out: RecordedHealth, back: RecordedHealth, largest: int = LARGE) -> EngineEvent:
    kept, size = event_to_record(event, out, largest)
    body = msgspec.msgpack.encode(kept)
    assert len(body) <= size + 300
    return record_to_event(type(kept).__name__, body, back)


def test_every_event_type_round_trips() -> None:
    found = examples()
    assert {type(event) for event in found} == set(typing.get_args(EngineEvent))
    for event in found:
        assert round_trip(event, {}, {}) == event


def test_a_refused_message_records_only_whether_it_was_a_hello() -> None:
    for message in (Ping(1), Digest(bytes(32), bytes(32)), Delta(edits=(bytes(800_000),))):
        kept, size = event_to_record(SendRefused("key", message), {}, LARGE)
        assert size == 0
        assert len(msgspec.msgpack.encode(kept)) < 50
        back = record_to_event(type(kept).__name__, msgspec.msgpack.encode(kept), {})
        assert isinstance(back, SendRefused)
        assert not isinstance(back.message, Hello)


CELLS = st.lists(
    st.builds(
        Cell, st.just("k"), st.sampled_from("abcd"), st.sampled_from(["healthy", "failed"]), st.just(()), st.sampled_from([{}, {"x": 1}])
    ),
    unique_by=lambda cell: cell.key,
    max_size=4,
)


@given(st.lists(CELLS, max_size=6))
def test_unchanged_health_is_not_recorded_again(snapshots: list[list[Cell]]) -> None:
    out: RecordedHealth = {}
    back: RecordedHealth = {}
    before: dict[tuple[str, str], Cell] = {}
    for cells in snapshots:
        changed = [cell for cell in cells if before.get(cell.key) != cell]
        recorded_keys = tuple(msgspec.structs.replace(cell, measures={"m": len(changed)}, observed_at=float(len(before))) for cell in cells)
        kept, size = event_to_record(LocalSnapshot(recorded_keys), out, LARGE)
        assert size == len(msgspec.msgpack.encode(tuple(cell for cell in recorded_keys if cell.key in {c.key for c in changed})))
        event = record_to_event(type(kept).__name__, msgspec.msgpack.encode(kept), back)
        assert isinstance(event, LocalSnapshot)
        before = {cell.key: cell for cell in cells}
        assert {c.key: (c.state, c.reasons, c.detail) for c in event.cells} == {c.key: (c.state, c.reasons, c.detail) for c in cells}


def test_large_health_is_recorded_without_its_detail() -> None:
    cells = tuple(Cell("k", str(n), "healthy", (), {"path_list": ["x" * 100] * 10}) for n in range(200))
    event = round_trip(LocalSnapshot(cells), {}, {}, 100_000)
    assert isinstance(event, LocalSnapshot)
    assert [(c.id, c.state, c.detail) for c in event.cells] == [(c.id, "healthy", {}) for c in cells]


# -- the ring buffer, with synthetic inputs ----------------------------------------------------------------------------


def image(now_ms: int) -> EngineImage:
    replica = Scribe.replica(Scribe.founding("n1"))
    identity = EngineIdentity("n1", Scribe.actor("n1"), 1, bytes(16), lambda body: b"", Scribe.verify)
    return initial_image(identity, replica, {}, Random(1), now_ms, EngineOptions())


def message(n: int, size: int = 1_000) -> MessageReceived:
    return MessageReceived(str(n), b"", bytes(size))


def recorded_keys(recording: Recording) -> list[list[str]]:
    return [[event.key for _, event in inputs if isinstance(event, MessageReceived)] for _, inputs in load_recording(recording.dump())]


def test_a_third_segment_drops_the_first() -> None:
    recording = Recording(12_000, lambda now: (image(now), (message(-1, 0),)))
    recording.record(message(0), 0)  # before it has begun
    recording.start_segment(image(0))
    for n in range(13):
        recording.record(message(n), 20_000 * n)
    assert recorded_keys(recording) == [["-1", *"56789"], ["-1", "10", "11", "12"]]


def test_under_a_flood_a_segment_ends_early_and_has_no_hole() -> None:
    """Images are expensive, so they are rate-limited. Inputs in between are lost, and the next segment begins with a new image."""
    made: list[int] = []

    def renew(now: int) -> tuple[EngineImage, tuple[EngineEvent, ...]] | None:
        made.append(now)
        return (image(now), ()) if now < 10_500 or now > 11_000 else None

    recording = Recording(12_000, renew)
    recording.start_segment(image(0))
    for n in range(120):
        recording.record(message(n), 100 * n)
    assert made == [10_000]
    assert recorded_keys(recording) == [[str(n) for n in range(5)], [str(n) for n in range(100, 105)]]
    recording.record(message(200), 20_600)
    assert made == [10_000, 20_600]
    assert recorded_keys(recording) == [[str(n) for n in range(100, 105)], ["200"]]


def test_an_image_that_cannot_be_made_now_is_made_later() -> None:
    answers: list[tuple[EngineImage, tuple[EngineEvent, ...]] | None] = [None, None, (image(30_000), ())]
    recording = Recording(4_000, lambda now: answers.pop(0))
    recording.start_segment(image(0))
    for n in range(5):
        recording.record(message(n), 20_000 + n)
    assert recorded_keys(recording) == [["0", "1"], ["4"]]


def test_signatures_are_in_the_segment_in_which_they_were_made() -> None:
    recording = Recording(2_000, lambda now: (image(now), ()))
    sign = recording.wrap_signer(lambda body: b"s" * 60 + body)
    assert sign(b"none") == b"s" * 60 + b"none"
    recording.start_segment(image(0))
    sign(b"1234")
    for n in range(20):
        recording.record(message(n), 20_000 * n)
        sign(b"%4d" % n)
    recording.record(message(20), 380_001)
    sign(b"left out")
    (first, _), (second, _) = load_recording(recording.dump())
    assert first.sign(b"  18") == b"s" * 60 + b"  18"
    assert second.sign(b"  19") == b"s" * 60 + b"  19"
    assert len(second.sign(b"  18")) == 64 != second.sign(b"  18")[:1] + b"s"
    assert second.sign(b"left out") != b"s" * 60 + b"left out"
    assert second.signatures.keys() & first.signatures.keys() == set()


def test_health_in_an_image_is_bounded(recording_world: Callable[..., Any]) -> None:
    world = recording_world(2)
    world.settled()
    for _ in range(3):
        world.report("n2", **{f"w{n:04}": "healthy" for n in range(3_000)})
        world.run(2_000)
    engine = world.nodes["n1"].engine
    stream = engine.health.streams["n2"]
    with_health, _ = running_image(engine, Random(1), 0, EngineOptions())
    assert (stream.size <= limit("recording_bytes") // 8) == ("n2" in with_health.streams)
    assert sum(map(len, with_health.streams.values())) <= limit("recording_bytes") // 4
    assert "n1" not in with_health.streams


@settings(suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture])
@given(st.binary(max_size=200))
def test_garbage_is_no_recording(data: bytes) -> None:
    with pytest.raises(RecordingError):
        load_recording(data)


@settings(suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture])
@given(place=st.integers(0, 10**6), value=st.integers(0, 255), cut=st.booleans())
def test_a_damaged_recording_is_refused_or_read(place: int, value: int, cut: bool) -> None:
    recording = Recording(LARGE, lambda now: None)
    recording.start_segment(image(0))
    for event in examples():
        recording.record(event, 1)
    data = bytearray(recording.dump())
    data[place % len(data)] = value
    try:
        for found, _ in load_recording(bytes(data[: place % len(data)] if cut else data)):
            start_from_image(found, Random(), Scribe.verify)
    except RecordingError:
        pass


def test_another_version_is_refused() -> None:
    recording = Recording(LARGE, lambda now: None)
    recording.start_segment(image(0))
    written = msgspec.msgpack.decode(recording.dump())
    for magic, version in (("other", written[1]), (written[0], 2)):
        with pytest.raises(RecordingError, match="version 1"):
            load_recording(msgspec.msgpack.encode([magic, version, written[2]]))


def test_a_recording_contains_no_secrets() -> None:
    secret = b"the secret key of this node"
    recording = Recording(LARGE, lambda now: None)
    identity = EngineIdentity(
        "n1", Scribe.actor("n1"), 1, bytes(16), recording.wrap_signer(lambda body: Scribe.sign_with(secret, body)), Scribe.verify
    )
    recording.start_segment(initial_image(identity, Scribe.replica(Scribe.founding("n1")), {}, Random(1), 0, EngineOptions()))
    identity.sign(b"x")
    assert secret not in recording.dump()
