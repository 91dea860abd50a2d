"""The processes that play the scenarios on each tree, as seen from the command."""

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from scripts.comparison.recording import Recording

SCENARIO_SECONDS = 900
"""How long the command waits for one scenario before it ends the worker. The longest needs about 30 s on an idle machine."""
_POLL_SECONDS = 0.05


class Worker:
    """A running process that plays scenarios on one tree."""

    def __init__(self, process: "subprocess.Popen[bytes]", results: Path) -> None:
        self._process = process
        self._results = results

    def recording(self, name: str) -> Recording:
        """Wait for the recording of a scenario. If none arrives, return an empty one with the reason as its failure."""
        file, deadline = self._results / f"{name}.json", time.monotonic() + SCENARIO_SECONDS
        while not file.exists() and self._process.poll() is None:
            if time.monotonic() > deadline:
                self.stop()
                return Recording(failures=[f"it did not end within {SCENARIO_SECONDS} s"])
            time.sleep(_POLL_SECONDS)
        if file.exists():
            return Recording.load(file)
        last_line = (self._results / "log").read_text(errors="replace").strip().rpartition("\n")[2]
        return Recording(failures=[f"its process has ended with status {self._process.returncode}. {last_line[:400]}".strip()])

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()


@contextlib.contextmanager
def playing(tree: Path, names: Sequence[str], results: Path, scratch: Path) -> Iterator[Worker]:
    """Start a worker. It writes only to the new directory `results`, and to `scratch`, which all workers share."""
    results.mkdir()
    # The answers must not depend on the user's terminal, settings or time zone.
    environment = {"PATH": os.environ.get("PATH", os.defpath), "LC_ALL": "C.UTF-8", "TZ": "UTC", "PYTHONHASHSEED": "0"}
    # Without RUNTIME_DIRECTORY, because all nodes would share it, and count each other's starts as crashes.
    environment |= dict.fromkeys(("HOME", "TMPDIR"), str(scratch))
    command = [sys.executable, "-B", "-P", Path(__file__).with_name("start_worker.py"), tree, results, scratch, *names]
    with (results / "log").open("wb") as log:
        process = subprocess.Popen(command, cwd=results, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    worker = Worker(process, results)
    try:
        yield worker
    finally:
        worker.stop()
