"""Chunked snapshot transfer: all or nothing, at a bounded cost, with unreliable networks and servers."""

import hashlib
from collections import Counter
from collections.abc import Callable
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.repair.snapshot_transfer import (
    CHUNK_RETRY_MS,
    CHUNK_WINDOW,
    MAX_TRANSFER_RESTARTS,
    TOO_LARGE_RETRY_MS,
    TRANSFER_EVICT_MS,
    TRANSFER_IDLE_MS,
    SnapshotClient,
    SnapshotServer,
)
from gossip.wire import codec
from gossip.wire.messages import Chunk, Fetch, WireMessage
from store import limits
from store.limits import limit

STEP = limit("chunk_bytes")
RATE = limit("snapshot_bytes_per_second")


def image(size: int, seed: int = 0) -> bytes:
    return Random(f"{size} {seed}").randbytes(size)


def round_trip(message: WireMessage) -> WireMessage:
    return codec.decode_message(*codec.encode_message(message))


def serving(data: bytes) -> tuple[SnapshotServer, Counter[str]]:
    counters: Counter[str] = Counter()
    return SnapshotServer(lambda: data, counters), counters


def fetch_all(server: SnapshotServer, client: SnapshotClient, peer: str, now: int, within_ms: int = 60_000) -> tuple[bytes, int]:
    """Fetch a snapshot over a lossless network. Return its data and the completion time."""
    asked = [client.start(peer, now)]
    end = now + within_ms
    while now < end:
        while asked:
            fetch = round_trip(asked.pop(0))
            assert isinstance(fetch, Fetch)
            chunk = round_trip(server.answer(peer, fetch, now))
            assert isinstance(chunk, Chunk)
            found = client.on_chunk(peer, chunk, now)
            if isinstance(found, bytes):
                return found, now
            asked += found
        now += 10
        asked += [fetch for _, fetch in client.tick(now)]
    raise AssertionError("not done in time")


@pytest.mark.parametrize("size", [1, STEP - 1, STEP, STEP + 1, 7 * STEP, 9 * STEP + 5])
def test_a_snapshot_arrives_whole(size: int) -> None:
    server, counters = serving(image(size))
    client = SnapshotClient(Counter())
    assert client.peer is None
    assert client.progress == (0, 0)
    assert fetch_all(server, client, "a", 1_000)[0] == image(size)
    assert client.peer is None
    assert counters == {"snapshots_served": 1}


def test_progress_is_shown_and_few_chunks_are_asked_ahead() -> None:
    server, _ = serving(image(20 * STEP))
    client = SnapshotClient(Counter())
    first = client.start("a", 0)
    assert client.peer == "a"
    asked = client.on_chunk("a", server.answer("a", first, 0), 0)
    assert [f.offset for f in asked if isinstance(f, Fetch)] == [STEP * n for n in range(1, CHUNK_WINDOW + 1)]
    assert client.progress == (STEP, 20 * STEP)


class LossyNetwork:
    """A seeded network that loses, duplicates and reorders messages."""

    def __init__(self, seed: int, loss: float) -> None:
        self.random = Random(seed)
        self.loss = loss
        self.in_flight: list[tuple[int, WireMessage]] = []

    def send(self, message: WireMessage, now: int) -> None:
        for _ in range(self.random.choice((1, 1, 1, 2))):
            if self.random.random() >= self.loss:
                self.in_flight.append((now + self.random.randint(0, 400), round_trip(message)))

    def arrived(self, now: int) -> list[WireMessage]:
        here = [m for due, m in self.in_flight if due <= now]
        self.in_flight = [(due, m) for due, m in self.in_flight if due > now]
        self.random.shuffle(here)
        return here


@given(
    seed=st.integers(0, 2**32),
    size=st.integers(1, 12 * STEP),
    loss=st.sampled_from((0.0, 0.1, 0.3)),
    restarts=st.lists(st.tuples(st.integers(0, 4_000), st.booleans()), max_size=4),
)
def test_any_network_and_any_restart_of_the_server(seed: int, size: int, loss: float, restarts: list[tuple[int, bool]]) -> None:
    """After a server restart, the client resumes if the image is the same and starts over if not. Images are never mixed."""
    there, back = LossyNetwork(seed, loss), LossyNetwork(seed + 1, loss)
    version = 0
    made = [0]

    def make() -> bytes:
        made[0] += 1
        return image(size, version)

    server, client = SnapshotServer(make, Counter()), SnapshotClient(Counter())
    pending = sorted(restarts)
    there.send(client.start("a", 0), 0)
    whole: bytes | None = None
    for now in range(0, 120_000, 20):
        while pending and pending[0][0] <= now:
            version += pending.pop(0)[1]
            server = SnapshotServer(make, Counter())
        for message in there.arrived(now):
            assert isinstance(message, Fetch)
            back.send(server.answer("c", message, now), now)
        asked: list[Fetch] = []
        for message in back.arrived(now):
            assert isinstance(message, Chunk)
            found = client.on_chunk("a", message, now)
            if isinstance(found, bytes):
                whole = found
            else:
                asked += found
        asked += [fetch for _, fetch in client.tick(now)]
        for fetch in asked:
            there.send(fetch, now)
        assert len(asked) <= 2 * CHUNK_WINDOW
        if whole is not None:
            break
        if client.peer is None:  # so much was lost that it gave up: it begins again
            there.send(client.start("a", now), now)
    assert whole in {image(size, v) for v in range(version + 1)}
    assert made[0] <= 1 + len(restarts) + 8  # an image is made at the start of a transfer, not for each chunk


def test_a_transfer_resumes_after_a_server_restart_with_the_same_image() -> None:
    data = image(6 * STEP)
    client = SnapshotClient(Counter())
    asked = client.on_chunk("a", serving(data)[0].answer("c", client.start("a", 0), 0), 0)
    assert isinstance(asked, tuple)
    later = serving(data)[0]
    for fetch in asked:
        chunk = later.answer("c", fetch, 10)
        assert chunk.offset == fetch.offset
        client.on_chunk("a", chunk, 10)
    assert client.progress == ((1 + CHUNK_WINDOW) * STEP, 6 * STEP)


def test_another_image_restarts_the_transfer() -> None:
    client = SnapshotClient(Counter())
    asked = client.on_chunk("a", serving(image(6 * STEP))[0].answer("c", client.start("a", 0), 0), 0)
    assert isinstance(asked, tuple)
    server = serving(image(3 * STEP, 1))[0]
    chunk = server.answer("c", asked[0], 10)
    assert chunk.offset == 0
    assert client.on_chunk("a", chunk, 10) == (Fetch(chunk.id, STEP), Fetch(chunk.id, 2 * STEP))
    assert client.progress == (STEP, 3 * STEP)


def test_a_transfer_resumes_after_a_reconnection() -> None:
    server, _ = serving(image(4 * STEP))
    client = SnapshotClient(Counter())
    client.on_chunk("a", server.answer("c", client.start("a", 0), 0), 0)
    assert client.start("a", 5_000) == Fetch(server.answer("c", Fetch(b"", 0), 0).id, STEP)
    assert client.progress == (STEP, 4 * STEP)
    assert client.start("b", 6_000) == Fetch(b"", 0)
    assert client.progress == (0, 0)


def test_missing_chunks_are_requested_again_and_a_silent_server_times_out() -> None:
    counters: Counter[str] = Counter()
    client = SnapshotClient(counters)
    client.start("a", 0)
    assert client.tick(CHUNK_RETRY_MS - 1) == ()
    assert client.tick(CHUNK_RETRY_MS) == (("a", Fetch(b"", 0)),)
    assert client.tick(CHUNK_RETRY_MS + 1) == ()
    assert client.tick(TRANSFER_IDLE_MS - 1) != ()
    assert client.tick(TRANSFER_IDLE_MS) == ()
    assert client.peer is None
    assert counters == {"transfers_given_up": 1}


def test_a_third_peer_waits_until_one_is_served() -> None:
    server, _ = serving(image(2 * STEP))
    started = [server.answer(peer, Fetch(b"", 0), 0) for peer in ("a", "b")]
    waiting = server.answer("c", Fetch(b"", 0), 0)
    assert waiting.wait_ms
    assert not waiting.data
    client = SnapshotClient(Counter())
    client.start("s", 0)
    assert client.on_chunk("s", waiting, 0) == ()
    assert client.tick(waiting.wait_ms - 1) == ()
    assert client.tick(waiting.wait_ms) == (("s", Fetch(b"", 0)),)
    server.answer("a", Fetch(started[0].id, STEP), 100)  # a has it all now
    assert server.answer("c", Fetch(b"", 0), 100).data
    assert server.answer("a", Fetch(started[0].id, STEP), 100).wait_ms  # b is not done


@pytest.mark.slow
def test_a_slow_client_loses_its_slot_and_a_silent_one_is_forgotten() -> None:
    server, _ = serving(image(100 * STEP))
    now = 0
    for peer in ("a", "b"):
        server.answer(peer, Fetch(b"", 0), now)
    while now <= TRANSFER_EVICT_MS:
        assert server.answer("c", Fetch(b"", 0), now).wait_ms
        now += TRANSFER_IDLE_MS - 1_000
        server.answer("a", Fetch(b"", 10**9), now)
        server.answer("b", Fetch(b"x" * 16, 0), now)
    now += server.answer("c", Fetch(b"", 0), now).wait_ms  # the image is made, and counts as sent
    assert server.answer("c", Fetch(b"", 0), now).data
    quiet, _ = serving(image(4 * STEP))
    for peer in ("a", "b"):
        quiet.answer(peer, Fetch(b"", 0), 0)
    assert quiet.answer("c", Fetch(b"", 0), TRANSFER_IDLE_MS - 1).wait_ms
    assert quiet.answer("c", Fetch(b"", 0), TRANSFER_IDLE_MS).data


@pytest.mark.slow
def test_the_client_abandons_a_slow_transfer() -> None:
    """One chunk every 14 seconds avoids the idle timeout but is too slow overall."""
    server, _ = serving(image(300 * STEP))
    client = SnapshotClient(Counter())
    client.start("a", 0)
    server.answer("a", Fetch(b"", 0), 0)  # it is made
    now = taken = 0
    while client.peer is not None:
        now += TRANSFER_IDLE_MS - 1_000
        assert now < 30_000 + 301_000 + TRANSFER_IDLE_MS
        asked = client.tick(now)
        if asked:
            client.on_chunk("a", server.answer("a", asked[0][1], now), now)
            taken += 1
    assert taken > 10


def test_the_rate_is_bounded_over_all_peers() -> None:
    server, _ = serving(image(64 * STEP))
    sent, now = 0, 0
    last = {"a": Fetch(b"", 0), "b": Fetch(b"", 0)}
    while now < 2_000:
        for peer, fetch in last.items():
            chunk = server.answer(peer, fetch, now)
            sent += len(chunk.data)
            if chunk.data:
                last[peer] = Fetch(chunk.id, 0)
            else:
                assert 0 < chunk.wait_ms <= 60_000
        now += 1
    assert 1.5 * RATE < sent < 2.5 * RATE


def test_the_rate_limit_does_not_refill_while_the_clock_is_stopped() -> None:
    server, _ = serving(image(8 * STEP))
    chunks = [server.answer("a", Fetch(b"", 0), 5) for _ in range(2_000)]
    assert sum(len(c.data) for c in chunks) <= RATE // 2


@pytest.mark.parametrize("size", [0, limit("snapshot_bytes") + 1])
def test_an_oversized_image_is_not_served_and_not_rebuilt_repeatedly(size: int, monkeypatch: pytest.MonkeyPatch) -> None:
    counters: Counter[str] = Counter()
    made = []

    def make() -> bytes:
        made.append(size)
        return bytes(size)

    server = SnapshotServer(make, counters)
    for now in range(0, TOO_LARGE_RETRY_MS, 1_000):
        chunk = server.answer("a", Fetch(b"", 0), now)
        assert chunk.wait_ms
        round_trip(chunk)
    assert len(made) == 1
    server.answer("a", Fetch(b"", 0), TOO_LARGE_RETRY_MS)
    assert len(made) == 2
    assert counters == {"snapshots_oversized": 2}


def valid_chunks(total: int = 3 * STEP, seed: int = 0) -> Callable[[int], Chunk]:
    data = image(total, seed)
    checksum = hashlib.sha256(data).digest()
    return lambda offset: Chunk(checksum[:16], offset, total, checksum, data[offset : offset + STEP])


BAD = {
    "too large": Chunk(b"i" * 16, 0, limits.limit("snapshot_bytes") + 1, b"c" * 32, bytes(STEP)),
    "nothing": Chunk(b"i" * 16, 0, 0, b"c" * 32, b""),
    "short id": Chunk(b"i", 0, STEP, b"c" * 32, bytes(STEP)),
    "no checksum": Chunk(b"i" * 16, 0, STEP, b"", bytes(STEP)),
    "short data": Chunk(b"i" * 16, 0, 2 * STEP, b"c" * 32, bytes(STEP - 1)),
    "long data": Chunk(b"i" * 16, 0, 5, b"c" * 32, bytes(STEP)),
}


@pytest.mark.parametrize("what", BAD)
def test_an_invalid_chunk_ends_the_transfer(what: str) -> None:
    counters: Counter[str] = Counter()
    client = SnapshotClient(counters)
    client.start("a", 0)
    assert client.on_chunk("b", BAD[what], 0) == ()
    assert client.peer == "a"
    assert client.on_chunk("a", BAD[what], 0) == ()
    assert client.peer is None
    assert counters == {"transfers_given_up": 1}


def test_a_total_that_changes_ends_the_transfer() -> None:
    client = SnapshotClient(Counter())
    client.start("a", 0)
    chunk = valid_chunks()(0)
    client.on_chunk("a", chunk, 0)
    client.on_chunk("a", Chunk(chunk.id, STEP, 4 * STEP, chunk.checksum, bytes(STEP)), 0)
    assert client.peer is None


def test_a_wrong_checksum_ends_the_transfer() -> None:
    counters: Counter[str] = Counter()
    client = SnapshotClient(counters)
    client.start("a", 0)
    chunks = valid_chunks(2 * STEP)
    client.on_chunk("a", chunks(0), 0)
    assert client.on_chunk("a", Chunk(chunks(0).id, STEP, 2 * STEP, chunks(0).checksum, bytes(STEP)), 0) == ()
    assert client.peer is None
    assert counters == {"transfers_damaged": 1}


def test_a_server_whose_image_keeps_changing_is_abandoned() -> None:
    client = SnapshotClient(Counter())
    client.start("a", 0)
    for seed in range(MAX_TRANSFER_RESTARTS + 2):
        client.on_chunk("a", valid_chunks(3 * STEP, seed)(0), 0)
    assert client.peer is None


def test_a_late_chunk_of_a_former_image_changes_nothing() -> None:
    client = SnapshotClient(Counter())
    client.start("a", 0)
    old, new = valid_chunks(), valid_chunks(4 * STEP, 1)
    client.on_chunk("a", old(0), 0)
    client.on_chunk("a", new(0), 0)
    assert client.on_chunk("a", old(0), 0) == ()
    assert client.on_chunk("a", old(STEP), 0) == ()
    assert client.progress == (STEP, 4 * STEP)


CHUNKS = st.builds(
    Chunk,
    st.sampled_from((b"", b"i" * 16, b"j" * 16, b"k")) | st.binary(max_size=16),
    st.sampled_from((0, STEP, 2 * STEP, 5)) | st.integers(0, 2**53),
    st.sampled_from((STEP + 5, 2 * STEP, 2**53)) | st.integers(0, 2**53),
    st.sampled_from((b"", b"c" * 32)) | st.binary(max_size=32),
    st.sampled_from((b"", bytes(5), bytes(STEP))),
    st.integers(0, 60_000),
)


@given(st.lists(st.tuples(CHUNKS, st.integers(0, 3_000)), max_size=30))
def test_no_peer_makes_the_client_fail_or_grow(chunks: list[tuple[Chunk, int]]) -> None:
    client = SnapshotClient(Counter())
    now = 0
    client.start("a", now)
    for chunk, gap in chunks:
        now += gap
        found = client.on_chunk("a", chunk, now)
        if isinstance(found, bytes):
            assert hashlib.sha256(found).digest() == chunk.checksum
            client.start("a", now)
        else:
            assert len(found) <= CHUNK_WINDOW
        assert len(client.tick(now)) <= CHUNK_WINDOW
        have, total = client.progress
        assert have <= total <= limit("snapshot_bytes")
    silent = [client.tick(now + 1_000 * second) for second in range(20)]
    assert silent[-1] == ()
    assert client.progress == (0, 0)


@pytest.mark.slow
@given(
    st.lists(
        st.tuples(
            st.sampled_from("abcde"),
            st.builds(
                Fetch, st.sampled_from((b"", b"x" * 16)) | st.binary(max_size=16), st.integers(0, 2**53) | st.sampled_from((0, STEP))
            ),
            st.integers(0, 20_000),
        ),
        max_size=40,
    )
)
def test_no_peer_makes_the_server_fail_or_grow(fetches: list[tuple[str, Fetch, int]]) -> None:
    made = [0]

    def make() -> bytes:
        made[0] += 1
        return image(3 * STEP)

    server = SnapshotServer(make, Counter())
    now = sent = 0
    for peer, fetch, gap in fetches:
        now += gap
        chunk = server.answer(peer, fetch, now)
        round_trip(chunk)
        assert bool(chunk.data) != bool(chunk.wait_ms)
        sent += len(chunk.data)
        if chunk.data:
            assert chunk.data == image(3 * STEP)[chunk.offset : chunk.offset + STEP]
    assert sent + made[0] * 3 * STEP <= RATE // 4 + RATE * now // 1_000 + 4 * STEP


def test_a_chunk_that_arrives_twice_counts_once():
    data = image(2 * STEP)
    server, counters = serving(data)
    client = SnapshotClient(counters)
    first = server.answer("n1", client.start("n2", 0), 0)
    (fetch,) = client.on_chunk("n2", first, 0)
    assert not client.on_chunk("n2", first, 0)
    assert client.on_chunk("n2", server.answer("n1", fetch, 1_000), 1_000) == data
