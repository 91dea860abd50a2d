"""The process in which one tree plays the scenarios. `start_worker.py` makes it import from that tree."""

import contextlib
import fcntl
import gc
import random
import shutil
import sys
import tempfile
import traceback
from collections.abc import Iterator, Sequence
from pathlib import Path
from unittest.mock import patch

import zmq
from zmq.utils import z85

from scripts.comparison.helpers import MissingHelper
from scripts.comparison.recording import Recorder, Recording
from scripts.comparison.scenarios.catalogue import SCENARIOS
from scripts.comparison.scenarios.scenario import Scenario


def play_all(results: Path, scratch: Path, names: Sequence[str]) -> None:
    """Play the scenarios, and save each recording in `results` as soon as it is complete."""
    gc.set_threshold(50_000)  # as in the tests, where the default costs a quarter of the time
    for name in names:
        with _taking_turns(scratch / str(list(SCENARIOS).index(name))) as directory:
            recording = play(SCENARIOS[name], directory)
        recording.save(results / f"{name}.json")


def play(scenario: Scenario, directory: Path) -> Recording:
    """Return the recording of a scenario. If the scenario raises an exception, that is among its failures."""
    recorder = Recorder(directory)
    try:
        with _seeded(), patch.object(tempfile, "tempdir", str(directory)):
            scenario.play(recorder)
    except MissingHelper as error:
        recorder.recording.failures.insert(0, f"it cannot be set up: {error}")
    except Exception as error:
        place = traceback.extract_tb(error.__traceback__)[-1]
        summary = traceback.format_exception_only(error)[-1].strip()[:400]
        recorder.recording.failures.insert(0, f"it crashed in {place.filename}:{place.lineno}: {summary}")
    return recorder.recording


@contextlib.contextmanager
def _taking_turns(directory: Path) -> Iterator[Path]:
    """Yield an empty directory, once the other tree has left it. The ID of a problem can depend on the path of a file."""
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(directory, ignore_errors=True)  # the other process may have died in it
        directory.mkdir()
        yield directory
        shutil.rmtree(directory, ignore_errors=True)


@contextlib.contextmanager
def _seeded() -> Iterator[None]:
    """Make keys, identities and the timing of the gossip repeat.

    Each calling function has a sequence of its own, so that a new use of randomness changes no other identity.
    """
    sequences: dict[str, random.Random] = {}

    def random_bytes(count: int) -> bytes:
        frame = sys._getframe(1)
        while frame.f_back and frame.f_globals["__name__"] in (__name__, "random", "secrets"):
            frame = frame.f_back
        caller = frame.f_code.co_name.lstrip("_")  # a function becomes public when it moves to a module of its own
        return sequences.setdefault(caller, random.Random(caller)).randbytes(count)

    def curve_keypair() -> tuple[bytes, bytes]:
        secret = z85.encode(random_bytes(32))
        return zmq.curve_public(secret), secret

    random.seed(0)
    with patch("random._urandom", random_bytes), patch("zmq.curve_keypair", curve_keypair):
        yield
