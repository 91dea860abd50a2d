"""Follower CPU benchmark: the cost of applying one remote edit on a host with 1,000 LUNs, from receipt to the in-sync report."""

import asyncio
import time
from statistics import median

from apply.multipathd.client import MultipathdClient
from apply.multipathd.control import DaemonControl, DaemonTiming
from scripts.benchmarks.interfaces.matrix import NEVER_MS, allow_luns, write_many_luns, wwid
from scripts.benchmarks.support.harness import WAIT_SECONDS, cpu_seconds, scratch_directory
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow
from scripts.cluster.nodes import Cluster, Node, running, wait_for

LUNS = 1_000
EDITED_OPTIONS = {"a comment": "comment", "an option for the host": "no-path-retry"}
REST_SECONDS = 0.7
IDLE_CPU_MS = 10.0
"""An agent counts as idle if it uses less CPU time than this within `REST_SECONDS`."""


def measure(quick: bool) -> list[ResultRow]:
    """Measure two agents with periodic polling effectively disabled. The first round of each kind of edit is discarded."""
    rows = []
    with scratch_directory() as directory:
        cluster = Cluster(directory, 2, settings={"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 2_000}})
        writer, follower = cluster.nodes
        for node in cluster.nodes:
            write_many_luns(node, LUNS)
        with running(cluster):
            allow_luns(writer, LUNS)
            daemon = DaemonControl(MultipathdClient(str(follower.host_socket), follower.program, WAIT_SECONDS), DaemonTiming())
            for name, option in EDITED_OPTIONS.items():
                _, *rounds = [(*_edit(writer, follower, option, n), asyncio.run(_read_back(daemon))) for n in range(4 if quick else 10)]
                whole, idle, read = map(median, zip(*rounds, strict=True))
                note = (
                    f"{whole:.0f} ms in all: {read:.0f} are one read-back of its host, and {idle:.0f} it takes in that time without an edit"
                )
                net_ms = tuple(whole - idle - read for whole, idle, read in rounds)
                rows.append(ResultRow(f"follow: CPU for {name} among {LUNS:,}", "ms", net_ms, CPU_TARGET, note=note))
    return rows


def _edit(writer: Node, follower: Node, option: str, number: int) -> tuple[float, float]:
    """Return the follower's CPU milliseconds for one edit, and for an idle period of the same length.

    The follower receives no API requests during the measurement.
    """
    edit = {"changes": [{"key": f"wwid/{wwid(number * 97)}", "set": {option: str(10 + number)}}]}
    digest, before = writer.ask("GET", "/v1/config").digest, writer.get("/v1/apply")["apply"]["applied"]
    began, start = _cpu_ms_when_idle(follower), time.monotonic()
    answer = writer.ask("POST", "/v1/config/edits", edit, if_match=digest)
    if answer.status != 200:
        raise AssertionError(f"the edit was refused: {answer.status} {answer.body[:300]!r}")

    def applied() -> bool:
        return all(node["apply"]["state"] == "in-sync" and node["apply"]["applied"] != before for node in writer.get("/v1/nodes")["nodes"])

    wait_for("both hosts have the edit", applied, WAIT_SECONDS, every=0.25)
    total_ms, seconds = _cpu_ms_when_idle(follower) - began, time.monotonic() - start - REST_SECONDS
    began = _cpu_ms(follower)
    time.sleep(seconds)
    return total_ms, _cpu_ms(follower) - began


async def _read_back(daemon: DaemonControl) -> float:
    """Return the CPU milliseconds needed to query multipathd and parse its replies, using the agent's code and reply cache."""
    began = time.process_time()
    await daemon.read()
    return (time.process_time() - began) * 1e3


def _cpu_ms_when_idle(node: Node) -> float:
    """Wait until the agent is idle, then return its total CPU time in milliseconds."""

    def rested() -> float:
        before = _cpu_ms(node)
        time.sleep(REST_SECONDS)
        return before if _cpu_ms(node) - before < IDLE_CPU_MS else 0.0

    return wait_for(f"{node.name} is at rest", rested, WAIT_SECONDS, every=0)


def _cpu_ms(node: Node) -> float:
    assert node.agent is not None
    return cpu_seconds(node.agent.pid) * 1e3
