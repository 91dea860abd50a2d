"""A probe of how long an agent's event loop is blocked: the slowest of the `/healthz` requests that another process keeps sending."""

import contextlib
import multiprocessing
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path

from scripts.benchmarks.support.harness import TimedClient, cpu_seconds, require_ok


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
def loop_probe(socket: Path, pause: float, pid: int | None = None) -> Iterator[LoopProbe]:
    """Start the process, which waits `pause` seconds between two requests.

    With the agent's `pid`, a response time counts only as far as the agent has used the CPU, so that a busy machine does not add to it.
    """
    spawn = multiprocessing.get_context("spawn")
    parent_end, child_end = spawn.Pipe()
    process = spawn.Process(target=_probe, args=(child_end, socket, pause, pid), daemon=True)
    process.start()
    child_end.close()  # The pipe then reports EOF when the child exits.
    try:
        yield LoopProbe(parent_end)
    finally:
        process.terminate()
        process.join(10)


def _probe(pipe: Connection, socket: Path, pause: float, pid: int | None) -> None:
    wire = TimedClient(socket)

    def response_ms() -> float:
        before = cpu_seconds(pid) if pid else 0.0
        milliseconds = require_ok(wire.request("GET", "/healthz")).milliseconds
        return min(milliseconds, 1000 * (cpu_seconds(pid) - before)) if pid else milliseconds

    while pipe.recv():
        slowest = response_ms()
        pipe.send("probing")
        while not pipe.poll(pause):
            slowest = max(slowest, response_ms())
        pipe.recv()
        pipe.send(slowest)
