"""Follower CPU benchmark: the cost of applying one remote edit on a host with 1,000 LUNs, from receipt to the in-sync report."""

import asyncio
import time
from statistics import median

from apply.multipathd.client import MultipathdClient
from apply.multipathd.control import Daemon, Timing
from scripts.benchmarks.interfaces.matrix import NEVER_MS, allow, write_luns, wwid
from scripts.benchmarks.support.harness import PATIENCE_SECONDS, cpu_seconds, scratch
from scripts.benchmarks.support.table import Judged, Row, Target
from scripts.cluster.nodes import Cluster, Node, running, wait_for

LUNS = 1_000
EDITS = {"a comment": "comment", "an option for the host": "no-path-retry"}
REST_SECONDS = 0.7
REST_MS = 10.0
"""An agent counts as idle if it uses less CPU time than this within `REST_SECONDS`."""


def measure(quick: bool) -> list[Row]:
    """Measure two agents with periodic polling effectively disabled. The first round of each kind of edit is discarded."""
    rows = []
    with scratch() as directory:
        cluster = Cluster(directory, 2, settings={"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 2_000}})
        writer, follower = cluster.nodes
        for node in cluster.nodes:
            write_luns(node, LUNS)
        with running(cluster):
            allow(writer, LUNS)
            daemon = Daemon(MultipathdClient(str(follower.host_socket), follower.program, PATIENCE_SECONDS), Timing())
            for name, option in EDITS.items():
                _, *rounds = [(*_edit(writer, follower, option, n), asyncio.run(_read_back(daemon))) for n in range(4 if quick else 10)]
                whole, idle, read = map(median, zip(*rounds, strict=True))
                note = (
                    f"{whole:.0f} ms in all: {read:.0f} are one read-back of its host, and {idle:.0f} it takes in that time without an edit"
                )
                net_ms = tuple(whole - idle - read for whole, idle, read in rounds)
                rows.append(Row(f"follow: CPU for {name} among {LUNS:,}", "ms", net_ms, Target(Judged.MEDIAN, 50), note=note))
    return rows


def _edit(writer: Node, other: Node, option: str, number: int) -> tuple[float, float]:
    """Return the follower's CPU milliseconds for one edit, and for an idle period of the same length.

    The follower receives no API requests during the measurement.
    """
    edit = {"changes": [{"key": f"wwid/{wwid(number * 97)}", "set": {option: str(10 + number)}}]}
    digest, before = writer.ask("GET", "/v1/config").digest, writer.get("/v1/apply")["apply"]["applied"]
    began, start = _at_rest(other), time.monotonic()
    answer = writer.ask("POST", "/v1/config/edits", edit, if_match=digest)
    if answer.status != 200:
        raise AssertionError(f"the edit was refused: {answer.status} {answer.body[:300]!r}")

    def applied() -> bool:
        return all(node["apply"]["state"] == "in-sync" and node["apply"]["applied"] != before for node in writer.get("/v1/nodes")["nodes"])

    wait_for("both hosts have the edit", applied, PATIENCE_SECONDS, every=0.25)
    total_ms, seconds = _at_rest(other) - began, time.monotonic() - start - REST_SECONDS
    began = _cpu_ms(other)
    time.sleep(seconds)
    return total_ms, _cpu_ms(other) - began


async def _read_back(daemon: Daemon) -> float:
    """Return the CPU milliseconds needed to query multipathd and parse its replies, using the agent's code and reply cache."""
    began = time.process_time()
    await daemon.read()
    return (time.process_time() - began) * 1e3


def _at_rest(node: Node) -> float:
    """Wait until the agent is idle, then return its total CPU time in milliseconds."""

    def rested() -> float:
        before = _cpu_ms(node)
        time.sleep(REST_SECONDS)
        return before if _cpu_ms(node) - before < REST_MS else 0.0

    return wait_for(f"{node.name} is at rest", rested, PATIENCE_SECONDS, every=0)


def _cpu_ms(node: Node) -> float:
    assert node.agent is not None
    return cpu_seconds(node.agent.pid) * 1e3
