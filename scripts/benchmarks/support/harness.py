"""Shared benchmark tools: temporary clusters, a low-overhead HTTP client, trace readers and process resource meters."""

import contextlib
import ctypes
import json
import os
import select
import shutil
import socket
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from agent.demo.nodes import Launcher
from scripts.cluster.nodes import PATHMESH, Cluster, Node, running, wait_for

WAIT_SECONDS = 120.0
"""The timeout of all waits. It is generous so that other load on the machine does not abort a measurement."""
BenchTraceEntry = tuple[str, str, int]
"""One entry of a node's trace: kind, name and CLOCK_MONOTONIC time in nanoseconds."""


def log_progress(text: str) -> None:
    """Print a progress message to stderr."""
    print(f"bench: {text}", file=sys.stderr, flush=True)


@contextlib.contextmanager
def scratch_directory() -> Iterator[Path]:
    """Yield a temporary directory and remove it afterwards. The path is short because Unix socket paths are limited to 107 bytes."""
    directory = Path(tempfile.mkdtemp(prefix="pathmesh-bench-"))
    try:
        yield directory
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@contextlib.contextmanager
def hostless_cluster(count: int, *, relayed: bool = False, program: Path = PATHMESH) -> Iterator[Cluster]:
    """Yield a running cluster of agents that have no multipathd and use the default intervals."""
    own = {"multipath": {"poll_interval_ms": 10_000, "debounce_ms": 2_000}}
    with scratch_directory() as directory:
        cluster = Cluster(directory, count, relayed=relayed, settings=own)
        for node in cluster.nodes:
            node.launcher = Launcher((str(program),))
        with running(cluster, hosts=False):
            yield cluster


# -- requests ---------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class TimedReply:
    """An HTTP response, with the times at which the request was sent and the last byte was read (CLOCK_MONOTONIC nanoseconds)."""

    status: int
    etag: str
    body: bytes
    began_ns: int
    ended_ns: int

    @property
    def milliseconds(self) -> float:
        return (self.ended_ns - self.began_ns) / 1e6


def require_ok(reply: TimedReply) -> TimedReply:
    """Return the reply. Raises AssertionError unless its status is 200."""
    if reply.status != 200:
        raise AssertionError(f"a request was refused: {reply.status} {reply.body[:300]!r}")
    return reply


class TimedClient:
    """A persistent HTTP connection to a node's local socket, opened by the first request.

    Each request is a single `sendall`, to minimize client overhead. Send a request before timing starts, because connecting takes time too.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._socket: socket.socket | None = None
        self._buffer = bytearray(1 << 20)

    def request(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> TimedReply:
        """Send one request and return the response. The request is encoded before the clock starts."""
        data = json.dumps(body).encode() if body is not None else b""
        lines = [f"{method} {path} HTTP/1.1", "host: localhost", *(f"{k}: {v}" for k, v in (headers or {}).items())]
        if data:
            lines += ["content-type: application/json", f"content-length: {len(data)}"]
        request = "\r\n".join([*lines, "", ""]).encode() + data
        view = memoryview(self._buffer)
        connection = self._connected()
        began = time.monotonic_ns()
        connection.sendall(request)
        chunks: list[bytes] = []
        head, length, received = b"", 0, 0
        while not head or received < length:
            count = connection.recv_into(view)
            if not count:
                raise ConnectionResetError("the agent closed the connection")
            chunk = bytes(view[:count])
            if not head:
                chunk = b"".join((*chunks, chunk))
                head, separator, chunk = chunk.partition(b"\r\n\r\n")
                if not separator:
                    chunks, head = [head], b""
                    continue
                chunks, length = [], _content_length(head)
            chunks.append(chunk)
            received += len(chunk)
        ended = time.monotonic_ns()
        fields = dict(line.split(": ", 1) for line in head.decode().lower().split("\r\n")[1:])
        return TimedReply(int(head[9:12]), fields.get("etag", ""), b"".join(chunks), began, ended)

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _connected(self) -> socket.socket:
        """Return the connection, reconnecting if the agent has closed it. The agent closes connections that are idle for a minute."""
        if self._socket is not None and _is_closed(self._socket):
            self.close()
        if self._socket is None:
            self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            self._socket.settimeout(WAIT_SECONDS)
            self._socket.connect(str(self._path))
        return self._socket


def _is_closed(connection: socket.socket) -> bool:
    """Return whether the peer has closed the connection. Between requests, only EOF can make the socket readable."""
    return bool(select.select([connection], [], [], 0)[0])


def _content_length(head: bytes) -> int:
    for line in head.split(b"\r\n"):
        if line[:15].lower() == b"content-length:":
            return int(line[15:])
    return 0


class TraceReader:
    """An incremental reader of the nodes' traces. Use it only between measurements."""

    def __init__(self, nodes: list[Node]) -> None:
        self._nodes = nodes
        self._cursors = dict.fromkeys((n.name for n in nodes), 0)

    def read_new(self) -> dict[str, list[BenchTraceEntry]]:
        """Return the new entries of each node, oldest first."""
        new_entries = {}
        for node in self._nodes:
            entries = node.get(f"/v1/trace?after={self._cursors[node.name]}")["entries"]
            if entries:
                self._cursors[node.name] = entries[-1]["cursor"]
            new_entries[node.name] = [(e["what"], e["name"], e["monotonic_ns"]) for e in entries]
        return new_entries

    def wait_quiet(self, milliseconds: int) -> dict[str, list[BenchTraceEntry]]:
        """Wait until no trace has grown for `milliseconds`, and return the entries read until then."""
        collected: dict[str, list[BenchTraceEntry]] = {node.name: [] for node in self._nodes}

        def quiet() -> bool:
            self._add(collected)
            time.sleep(milliseconds / 1000)
            return not self._add(collected)

        wait_for("the cluster is quiet", quiet, WAIT_SECONDS, every=0)
        return collected

    def wait_stamps(self, what: str, name: str) -> dict[str, int]:
        """Wait until all nodes have traced the entry, and return each node's timestamp in nanoseconds."""
        collected: dict[str, list[BenchTraceEntry]] = {node.name: [] for node in self._nodes}

        def stamps() -> dict[str, int]:
            self._add(collected)
            return {node: at for node, entries in collected.items() for kind, entry, at in entries if (kind, entry) == (what, name)}

        wait_for(f"{what} {name} is on all nodes", lambda: len(stamps()) == len(collected), WAIT_SECONDS)
        return stamps()

    def _add(self, collected: dict[str, list[BenchTraceEntry]]) -> bool:
        """Append the new entries to the given lists, and return whether there were any."""
        new_entries = self.read_new()
        for node, entries in new_entries.items():
            collected[node] += entries
        return any(new_entries.values())


# -- cost -------------------------------------------------------------------------------------------------------------


def cpu_seconds(pid: int) -> float:
    """Return the process's user and system time, including threads that have exited (see clock_getcpuclockid(3))."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"no CPU clock of process {pid}: {os.strerror(error)}")
    return time.clock_gettime(clock.value)


def agent_cpu_seconds(node: Node) -> float:
    """Return the CPU time of a node's running agent."""
    assert node.agent is not None
    return cpu_seconds(node.agent.pid)


def family_cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process and all its descendants. Only the time of those that have exited is rounded, to a clock tick."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    seconds = cpu_seconds(pid) + (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")  # cutime and cstime
    for listing in Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):  # the thread or the child has just ended
            seconds += sum(family_cpu_seconds(int(child)) for child in listing.read_text().split())
    return seconds


def rss_mb(pid: int) -> float:
    """Return the resident memory in MB (proc_pid_status(5), VmRSS)."""
    line = next(line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("VmRSS:"))
    return int(line.split()[1]) * 1024 / 1e6


class CpuMeter:
    """A meter of the CPU time that the nodes' agents have used since its creation."""

    def __init__(self, nodes: list[Node]) -> None:
        self._start = [(node, agent_cpu_seconds(node)) for node in nodes]
        self._began = time.monotonic()

    def per_minute(self) -> dict[str, float]:
        """Return the CPU seconds per minute for each node."""
        minutes = (time.monotonic() - self._began) / 60
        return {node.name: (agent_cpu_seconds(node) - start) / minutes for node, start in self._start}
