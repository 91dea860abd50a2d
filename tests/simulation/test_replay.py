"""Replay of an engine recording: the same inputs must produce the same effects."""

from pathlib import Path
from random import Random

import pytest

from gossip.engine import Engine
from gossip.events import Commit, Committed, EngineEvent, LocalEdit, LocalSnapshot, Tick
from gossip.recording.recorder import EngineOptions, Recording, initial_image
from gossip.state import EngineIdentity
from scripts.simulation.cli import main
from scripts.simulation.replay import replay
from scripts.simulation.world import fake_keys
from store.health.cells import Cell
from store.replica.replica import Replica


def recorded(path: Path) -> bytes:
    """Record a single node that makes one edit, and return its final state hash."""
    member = fake_keys.fake_member("n1")
    recording = Recording(1_000_000, lambda now_ms: None)
    replica = Replica(fake_keys.SIMULATED_CLUSTER_ID, fake_keys.fake_verify, fake_keys.founding_log([member]))
    identity = EngineIdentity(
        "n1",
        member.actor,
        1,
        b"n" * 16,
        recording.wrap_signer(lambda body: fake_keys.fake_sign(member.signing_key, body)),
        fake_keys.fake_verify,
    )
    random = Random(5)
    recording.start_segment(initial_image(identity, replica, {}, random, 1_000, EngineOptions()))
    engine = Engine(identity, replica, {}, random, 1_000)
    engine.start(1_000)
    recording.record_start(1_000)
    now = 1_000
    waiting: list[EngineEvent] = [
        LocalSnapshot((Cell("multipath.map", "36000", "healthy"),)),
        LocalEdit(1, {"defaults": {"polling-interval": "5"}}, 1.0),
    ]
    while waiting:
        now += 100
        event = waiting.pop(0)
        recording.record(event, now)
        for effect in engine.handle(event, now):
            if isinstance(effect, Commit):
                waiting += [Committed(effect.batch), Tick()]
    path.write_bytes(recording.dump())
    return engine.replica.registers.state_hash


def test_a_replay_lists_the_events_and_ends_in_the_same_state(tmp_path: Path) -> None:
    path = tmp_path / "recording"
    state = recorded(path)
    lines: list[str] = []
    assert replay(path, verify_with=fake_keys.fake_verify, line=lines.append) == 0
    text = "\n".join(lines)
    assert "segment 1 of 1: n1, epoch 1" in text
    assert "e change defaults  [w1]" in text and "a1" in text and "s 36000=healthy" in text
    assert state.hex()[:16] in text
    again: list[str] = []
    replay(path, verify_with=fake_keys.fake_verify, line=again.append)
    assert again[-1] == lines[-1] and lines[-1].startswith("trace ")


def test_an_invalid_recording_is_a_one_line_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "other"
    path.write_bytes(b"something else")
    assert main(["--replay", str(path)]) == 2
    assert main(["--replay", str(tmp_path / "missing")]) == 2
    reported = capsys.readouterr()
    assert len(reported.err.splitlines()) == 2 and "Traceback" not in reported.err
