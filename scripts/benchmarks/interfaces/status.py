"""Benchmark of GET /v1/status in a large cluster: latency after a change, event loop stalls, and write latency under polling."""

import contextlib
import multiprocessing
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from pathlib import Path

from scripts.benchmarks.support.harness import WAIT_SECONDS, TimedClient, TimedReply, TraceReader
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow, Statistic, Target
from scripts.cluster.nodes import Node, wait_for

POLLERS = 30
PAUSE_SECONDS = 0.3
QUIET_MS = 1_000
PROBE_SECONDS = 0.001


def status_rows(title: str, node: Node, lun: str, change: Callable[[int], None], rounds: int) -> list[ResultRow]:
    """Return the result rows. `change(number)` changes one cell of another node, and `lun` is a configured WWID."""
    traces = TraceReader([node])
    with contextlib.closing(TimedClient(node.socket)) as wire:

        def after_change(number: int) -> TimedReply:
            time.sleep(PAUSE_SECONDS)
            traces.read_new()
            change(number)
            wait_for("the changed cell has come", lambda: traces.read_new()[node.name], WAIT_SECONDS, every=0.01)
            return require_ok(wire.request("GET", "/v1/status"))

        first = require_ok(wire.request("GET", "/v1/status"))
        changed = tuple(after_change(number).milliseconds for number in range(rounds))
        stalls: list[float] = []
        with polling_clients(node.socket, "/healthz", 1, PROBE_SECONDS) as polling:
            for number in range(rounds):
                with polling(stalls):
                    after_change(number)
        alone, polled = [], []
        waits: list[float] = []
        with polling_clients(node.socket, "/v1/status", POLLERS, 0) as polling:
            for number in range(max(1, rounds // 4)):
                traces.wait_quiet(QUIET_MS)
                alone.append(_write(wire, lun, f"alone {number}"))
                traces.wait_quiet(QUIET_MS)
                with polling(waits):
                    polled.append(_write(wire, lun, f"polled {number}"))
    note = f"{len(first.body) / 1e6:.1f} MB of JSON; the very first took {first.milliseconds:.0f} ms"
    waited = f"the limit is a write without them; a client waited {max(waits):.0f} ms at most"
    return [
        ResultRow(f"{title}: one cell changed", "ms", changed, CPU_TARGET, note=note),
        ResultRow(f"{title}: the loop stands still", "ms", tuple(stalls), CPU_TARGET),
        ResultRow(f"{title}: a write while {POLLERS} poll", "ms", tuple(polled), Target(Statistic.RATIO, 3), tuple(alone), waited),
        _audit_row(title, node, max(1, rounds // 4)),
    ]


def _audit_row(title: str, node: Node, rounds: int) -> ResultRow:
    """Compare the two commands. `--no-refresh` is the default at full size."""

    def milliseconds(*words: str) -> float:
        began = time.perf_counter()
        if not node.run(*words, check=False).stdout:
            raise AssertionError(f"pathmesh {words[0]} printed no report")
        return 1000 * (time.perf_counter() - began)

    if not node.get("/v1/audit?refresh=0")["summary"]["passed"]:
        raise AssertionError("the audit skips nodes, so its time would mean nothing")
    audit, status = zip(*((milliseconds("audit", "--no-refresh"), milliseconds("status")) for _ in range(rounds)), strict=True)
    return ResultRow(f"{title}: pathmesh audit", "ms", audit, Target(Statistic.RATIO, 2), status, "the limit is pathmesh status")


def _write(wire: TimedClient, lun: str, comment: str) -> float:
    digest = wire.request("GET", "/readyz").etag
    edit = {"changes": [{"key": f"wwid/{lun}", "set": {"comment": comment}}]}
    return require_ok(wire.request("POST", "/v1/config/edits", edit, {"if-match": digest})).milliseconds


def require_ok(reply: TimedReply) -> TimedReply:
    """Return the reply. Raises AssertionError unless its status is 200."""
    if reply.status != 200:
        raise AssertionError(f"a request was refused: {reply.status} {reply.body[:300]!r}")
    return reply


@contextlib.contextmanager
def polling_clients(
    socket: Path, path: str, count: int, pause: float
) -> Iterator[Callable[[list[float]], contextlib.AbstractContextManager[None]]]:
    """Start clients in a separate process, and yield a context manager.

    The clients send requests while that context is active. On exit, it appends their highest latency in milliseconds to a list.
    """
    spawn = multiprocessing.get_context("spawn")
    parent_end, child_end = spawn.Pipe()
    process = spawn.Process(target=_run_clients, args=(child_end, socket, path, count, pause), daemon=True)
    process.start()
    child_end.close()  # The pipe then reports EOF when the child exits.

    @contextlib.contextmanager
    def polling(slowest: list[float]) -> Iterator[None]:
        parent_end.send("begin")
        parent_end.recv()
        yield
        parent_end.send("end")
        slowest.append(parent_end.recv())

    try:
        yield polling
    finally:
        process.terminate()
        process.join(10)


def _run_clients(pipe: Connection, socket: Path, path: str, count: int, pause: float) -> None:
    """Run the clients. Signal once each has received a response, and finally send the highest latency."""
    wires, end, served = [TimedClient(socket) for _ in range(count)], threading.Event(), threading.Semaphore(0)

    def ask(wire: TimedClient) -> float:
        try:
            slowest = require_ok(wire.request("GET", path)).milliseconds
        finally:
            served.release()
        while not end.wait(pause):
            slowest = max(slowest, require_ok(wire.request("GET", path)).milliseconds)
        return slowest

    with ThreadPoolExecutor(count) as pool:
        while pipe.recv():
            end.clear()
            times = pool.map(ask, wires)
            try:
                for _ in wires:
                    served.acquire()
                pipe.send("asking")
                pipe.recv()
            finally:
                end.set()
            pipe.send(max(times))
