"""A probe of how long an agent's event loop is blocked: the slowest of the `/healthz` requests that another process keeps sending."""

import contextlib
import multiprocessing
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path

from scripts.benchmarks.support.harness import TimedClient, require_ok


class LoopProbe:
    """The control of the probing process."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe

    def begin(self) -> None:
        """Start sending requests, and wait for the first response."""
        self._pipe.send("begin")
        self._pipe.recv()

    def end(self) -> float:
        """Stop sending requests, and return the slowest response in milliseconds."""
        self._pipe.send("end")
        return float(self._pipe.recv())


@contextlib.contextmanager
def loop_probe(socket: Path, pause: float) -> Iterator[LoopProbe]:
    """Start the process, which waits `pause` seconds between two requests."""
    spawn = multiprocessing.get_context("spawn")
    parent_end, child_end = spawn.Pipe()
    process = spawn.Process(target=_probe, args=(child_end, socket, pause), daemon=True)
    process.start()
    child_end.close()  # The pipe then reports EOF when the child exits.
    try:
        yield LoopProbe(parent_end)
    finally:
        process.terminate()
        process.join(10)


def _probe(pipe: Connection, socket: Path, pause: float) -> None:
    wire = TimedClient(socket)
    while pipe.recv():
        slowest = require_ok(wire.request("GET", "/healthz")).milliseconds
        pipe.send("probing")
        while not pipe.poll(pause):
            slowest = max(slowest, require_ok(wire.request("GET", "/healthz")).milliseconds)
        pipe.recv()
        pipe.send(slowest)
