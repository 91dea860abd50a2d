"""Replay of an agent's recording through an engine. It prints each input with its effects, and then the trace hash.

The effects follow their input: `>` messages and the number of recipients, `w` a commit, `W` a checkpoint, `n` a new epoch, `p` a
change published to readers, `c` connect, `d` disconnect or reconnect, `a` an accepted edit, `r` a rejected edit, `!` an alarm.
"""

import sys
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path
from random import Random

from gossip.events import (
    Accepted,
    Commit,
    Connect,
    Disconnect,
    EngineEffect,
    EngineEvent,
    InstallCheckpoint,
    Publish,
    Reconnect,
    Rejected,
    Send,
    SetEpoch,
)
from gossip.recording.recorder import EngineImage
from gossip.wire.ed25519 import verify_signature
from scripts.simulation.recordings import RecordingError, load_recording, start_from_image
from scripts.simulation.world.trace import LEGEND, RunTrace, describe_traced_event
from store.codes.finding import Finding
from store.replica.edits import Verify

EFFECTS_LEGEND = (
    "> messages   w commit   W checkpoint   n new epoch   p publish   c connect   d disconnect   a accepted   r refused   ! alarm"
)


def replay(path: Path, *, verify_with: Verify = verify_signature, line: Callable[[str], None] = print) -> int:
    """Replay the recording at `path` and print it, ending with the trace hash. Return the exit status: 2 if the file is not a recording."""
    try:
        segments = load_recording(path.read_bytes())
        line(f"{LEGEND}\n{EFFECTS_LEGEND}")
        trace = RunTrace()
        for number, (image, inputs) in enumerate(segments):
            line(
                f"segment {number + 1} of {len(segments)}: {image.name}, epoch {image.epoch}, {len(image.log)} edits, {len(inputs)} inputs"
            )
            _replay_segment(number, image, inputs, trace, verify_with, line)
    except OSError as error:
        print(f"scripts/simulate: {path}: {error.strerror}", file=sys.stderr)
        return 2
    except RecordingError as error:
        print(f"scripts/simulate: {path}: {error}", file=sys.stderr)
        return 2
    line(f"trace {trace.hexdigest}")
    return 0


def _replay_segment(
    number: int,
    image: EngineImage,
    inputs: Iterable[tuple[int, EngineEvent]],
    trace: RunTrace,
    verify_with: Verify,
    line: Callable[[str], None],
) -> None:
    engine, effects = start_from_image(image, Random(), verify_with)
    line(f"{image.now_ms:>12} started{_summarize_effects(effects)}")
    for now_ms, event in inputs:
        trace.event(now_ms, number, image.name, event)
        effects = engine.handle(event, now_ms)
        line(f"{now_ms:>12} {describe_traced_event(event)}{_summarize_effects(effects)}")
    registers = engine.replica.registers
    line(f"             {len(engine.replica)} edits, {len(registers.conflicts)} conflicts, state {registers.state_hash.hex()[:16]}")


def _summarize_effects(effects: Iterable[EngineEffect]) -> str:
    """Return a compact summary of an engine's effects."""
    words: list[str] = []
    sent: Counter[str] = Counter()
    for effect in effects:
        match effect:
            case Send():
                sent[type(effect.message).__name__.lower()] += len(effect.keys)
            case Commit():
                words.append(f"w{len(effect.batch)}")
            case InstallCheckpoint():
                words.append(f"W{len(effect.gone) if effect.log is None else len(effect.log)}")
            case SetEpoch():
                words.append(f"n{effect.epoch}")
            case Publish():
                words.append(f"p{len(effect.keys)}/{len(effect.health)}/{len(effect.freshness)}{' settled' if effect.settled else ''}")
            case Connect():
                words.append(f"c {effect.key[:6]}")
            case Disconnect() | Reconnect():
                words.append(f"d {effect.key[:6]}")
            case Accepted():
                words.append(f"a{effect.request}")
            case Rejected():
                words.append(f"r{effect.request} {effect.code}")
            case Finding():
                words.append(f"! {effect.code}: {effect.message}")
    words += [f"> {name} x{count}" for name, count in sent.items()]
    return f"  [{'; '.join(words)}]" if words else ""
