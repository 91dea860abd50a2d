"""Health gossip benchmark: delivery rate, latency and CPU cost when ten agents each publish 5 kB of changes per second.

Each agent polls its own simulated host once per second. The paths of every LUN fail in turn, so every poll finds every map changed.
"""

import sqlite3
import time
from bisect import bisect_left
from statistics import median

import msgspec

from scripts.benchmarks.limit import Limit
from scripts.benchmarks.support.harness import WAIT_SECONDS, BenchTraceEntry, CpuMeter, TraceReader, log_progress, scratch_directory
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from store.database.sqlite import DATABASE_FILE_NAME
from store.health.storage_format import decode_stream
from store.health.streams import HealthStream

NODES = 10
CHANGING_WWIDS = tuple(f"3600140500000000c00000000000000{number:02x}" for number in range(3))
PATHS = 5
UPDATE_BYTES = 5_000
POLL_MS = 1_000
SETTLE_MS = 3_000
TICK_SECONDS = 0.9
"""Shorter than the poll interval, so that no two consecutive polls see the same state."""

Position = tuple[int, int]
"""The epoch and sequence number of a health stream."""


def measure(quick: bool) -> list[ResultRow]:
    """Measure the time from a local change to its arrival on the last peer. A superseded update arrives with its successor."""
    ticks = 20 if quick else 60
    with scratch_directory() as directory, Limit(n=NODES, size=UPDATE_BYTES, durable="none") as limit:
        cluster = Cluster(directory, NODES, settings={"multipath": {"poll_interval_ms": POLL_MS}})
        for node in cluster.nodes:
            _write_luns(node, 0)
        with running(cluster):
            for wwid in CHANGING_WWIDS:
                cluster.nodes[0].run("lun", "add", wwid)
            wait_for("all nodes are in sync", lambda: _in_sync(cluster), WAIT_SECONDS)
            traces = TraceReader(cluster.nodes)
            traces.wait_quiet(SETTLE_MS)
            steady = CpuMeter(cluster.nodes)
            time.sleep(ticks * TICK_SECONDS / 2)
            polling = steady.per_minute()
            log_progress(f"health: polling alone takes {median(polling.values()):.2f} CPU s/min of an agent")
            traces.read_new()
            agents, hosts = CpuMeter(cluster.nodes), CpuMeter(cluster.nodes, "host")
            limit_ms = _change(cluster, limit, ticks)
            cpu, simulated = agents.per_minute(), hosts.per_minute()
            new_entries = traces.wait_quiet(SETTLE_MS)
            size = _changed_bytes(cluster, _positions(new_entries["n2"])["n1"][-1][0])
    times, superseded, delivered = _delivery_stats(new_entries)
    log_progress(f"health: {len(times)} changes, {size} bytes each, the hosts took {median(simulated.values()):.2f} CPU s/min")
    arrivals = len(times) * (NODES - 1)
    note = f"{len(times)} changes of {size} bytes in {ticks * TICK_SECONDS:.0f} s; {superseded} of {arrivals} arrivals as a newer one"
    extra = tuple(cpu[name] - polling[name] for name in cpu)
    return [
        ResultRow("health: 5 kB/s -> the last of 9 others", "ms", tuple(times), Target(Statistic.RATIO, 8), tuple(limit_ms)),
        ResultRow("health: delivered", "%", (delivered,), Target(Statistic.SHARE, 100), note=note),
        ResultRow(
            "health: CPU of an agent",
            "s/min",
            tuple(cpu.values()),
            CPU_TARGET,
            note="the simulated hosts' own CPU is left out",
        ),
        ResultRow("health:   of it polling an unchanged host each second", "s/min", tuple(polling.values()), CPU_TARGET),
        ResultRow("health:   of it the changes", "s/min", extra),
    ]


def _change(cluster: Cluster, limit: Limit, ticks: int) -> list[float]:
    """Change each host once per tick, interleaved with rounds of the raw limit. Return the limit's times in milliseconds."""
    limit_ms = []
    step = TICK_SECONDS / (NODES + 1)
    began = time.monotonic()
    for tick in range(1, ticks + 1):
        for index, node in enumerate(cluster.nodes):
            _write_luns(node, tick)
            if index == tick % NODES:
                limit_ms.append(limit.round() * 1e3)
            time.sleep(max(0.0, began + (tick - 1) * TICK_SECONDS + (index + 1) * step - time.monotonic()))
        time.sleep(max(0.0, began + tick * TICK_SECONDS - time.monotonic()))
    return limit_ms


def _delivery_stats(new_entries: dict[str, list[BenchTraceEntry]]) -> tuple[list[float], int, float]:
    """Return each change's latency to the last peer in milliseconds, the count of superseded arrivals, and the percentage delivered."""
    arrivals = {node: _positions(entries) for node, entries in new_entries.items()}
    times, superseded, arrived, expected = [], 0, 0, 0
    for name in new_entries:
        for position, own_ns in arrivals[name].get(name, []):
            last, everywhere = 0, True
            for other in new_entries:
                if other == name:
                    continue
                expected += 1
                received = arrivals[other].get(name, [])
                index = bisect_left(received, (position, 0))
                if index == len(received):
                    everywhere = False
                    continue
                arrived += 1
                superseded += received[index][0] != position
                last = max(last, received[index][1])
            if everywhere:
                times.append((last - own_ns) / 1e6)
    return times, superseded, 100 * arrived / expected


def _positions(entries: list[BenchTraceEntry]) -> dict[str, list[tuple[Position, int]]]:
    """Return the received stream positions and their arrival times, in order, for each reporting node."""
    positions: dict[str, list[tuple[Position, int]]] = {}
    for kind, name, at in entries:
        if kind == "health":
            node, _, position = name.rpartition(":")
            epoch, _, seq = position.partition(".")
            positions.setdefault(node, []).append(((int(epoch), int(seq)), at))
    return positions


def _changed_bytes(cluster: Cluster, position: Position) -> int:
    """Return the size of the first node's most recently changed cells, once the second node has stored `position`."""
    stream = wait_for("the second node has kept the first one's health", lambda: _stored_stream(cluster, position), WAIT_SECONDS)
    return sum(len(msgspec.msgpack.encode(entry.entry())) for entry in stream.entries.values() if entry.seq == stream.head.seq)


def _stored_stream(cluster: Cluster, position: Position) -> HealthStream | None:
    path = cluster.nodes[1].directory / "state" / DATABASE_FILE_NAME
    with sqlite3.connect(f"file:{path}?mode=ro", uri=True) as database:
        (blob,) = database.execute("SELECT stream FROM health WHERE node = ?", (cluster.nodes[0].name,)).fetchone()
    database.close()
    stream = decode_stream(blob, 0)
    return stream if stream.head.content >= position else None


def _in_sync(cluster: Cluster) -> bool:
    return all(node["apply"]["state"] == "in-sync" for viewer in cluster.nodes for node in viewer.get("/v1/nodes")["nodes"])


def _write_luns(node: Node, tick: int) -> None:
    """Write the simulated host's LUN file, with one failed path per LUN that rotates with `tick`."""
    number = int(node.name.removeprefix("n"))
    lines = []
    for index, wwid in enumerate(CHANGING_WWIDS):
        lines += ["[[lun]]", f'wwid = "{wwid}"', 'vendor = "PURE"', 'product = "FlashArray"', f"size_bytes = {(index + 1) * 2**36}"]
        for path in range(PATHS):
            lines += [
                "[[lun.path]]",
                f'dev = "sd{chr(ord("a") + index * PATHS + path)}"',
                f'host_wwpn = "0x2100000e1e00{number:02x}{path:02x}"',
                f'target_wwpn = "0x50014380242b{path:02x}01"',
                f'state = "{"failed" if tick and path == tick % PATHS else "ready"}"',
            ]
    written = node.luns.with_suffix(".new")
    written.write_text("\n".join(lines) + "\n")
    written.replace(node.luns)
