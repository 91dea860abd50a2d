"""The process in which one tree plays the scenarios. `start_worker.py` makes it import from that tree."""

import contextlib
import fcntl
import gc
import random
import shutil
import tempfile
import traceback
from collections.abc import Iterator, Sequence
from pathlib import Path
from unittest.mock import patch

from scripts.comparison.helpers import MissingHelper
from scripts.comparison.recording import Recorder, Recording
from scripts.comparison.scenarios.catalogue import SCENARIOS
from scripts.comparison.scenarios.scenario import Scenario
from scripts.comparison.seeding import SeededRandomness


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
    random.seed(0)
    try:
        with SeededRandomness().installed(), patch.object(tempfile, "tempdir", str(directory)):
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
