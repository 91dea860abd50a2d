"""What one edit among 1,000 sections costs another node, whose host has all these LUNs: from taking it to telling that it is in sync."""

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
"""An agent that takes less CPU than this in `REST_SECONDS` is done."""


def measure(quick: bool) -> list[Row]:
    """Two agents that poll only when they have cause. The first round of each kind is not counted."""
    rows = []
    with scratch() as directory:
        cluster = Cluster(directory, 2, settings={"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 2_000}})
        writer, other = cluster.nodes
        for node in cluster.nodes:
            write_luns(node, LUNS)
        with running(cluster):
            allow(writer, LUNS)
            daemon = Daemon(MultipathdClient(str(other.host_socket), other.program, PATIENCE_SECONDS), Timing())
            for name, option in EDITS.items():
                _, *rounds = [(*_edit(writer, other, option, n), asyncio.run(_read_back(daemon))) for n in range(4 if quick else 10)]
                whole, idle, read = map(median, zip(*rounds, strict=True))
                note = (
                    f"{whole:.0f} ms in all: {read:.0f} are one read-back of its host, and {idle:.0f} it takes in that time without an edit"
                )
                beside = tuple(whole - idle - read for whole, idle, read in rounds)
                rows.append(Row(f"follow: CPU for {name} among {LUNS:,}", "ms", beside, Target(Judged.MEDIAN, 50), note=note))
    return rows


def _edit(writer: Node, other: Node, option: str, number: int) -> tuple[float, float]:
    """The milliseconds of CPU that the other node takes with one edit, and in as much time without one. It is asked nothing meanwhile."""
    edit = {"changes": [{"key": f"wwid/{wwid(number * 97)}", "set": {option: str(10 + number)}}]}
    digest, before = writer.ask("GET", "/v1/config").digest, writer.get("/v1/apply")["apply"]["applied"]
    began, start = _at_rest(other), time.monotonic()
    answer = writer.ask("POST", "/v1/config/edits", edit, if_match=digest)
    if answer.status != 200:
        raise AssertionError(f"the edit was refused: {answer.status} {answer.body[:300]!r}")

    def applied() -> bool:
        return all(node["apply"]["state"] == "in-sync" and node["apply"]["applied"] != before for node in writer.get("/v1/nodes")["nodes"])

    wait_for("both hosts have the edit", applied, PATIENCE_SECONDS, every=0.25)
    whole, seconds = _at_rest(other) - began, time.monotonic() - start - REST_SECONDS
    began = _cpu_ms(other)
    time.sleep(seconds)
    return whole, _cpu_ms(other) - began


async def _read_back(daemon: Daemon) -> float:
    """The milliseconds of CPU for asking the host and reading its answers, with the agent's code, which knows those of before."""
    began = time.process_time()
    await daemon.read()
    return (time.process_time() - began) * 1e3


def _at_rest(node: Node) -> float:
    """The agent's CPU time in milliseconds, from when it had nothing more to do."""

    def rested() -> float:
        before = _cpu_ms(node)
        time.sleep(REST_SECONDS)
        return before if _cpu_ms(node) - before < REST_MS else 0.0

    return wait_for(f"{node.name} is at rest", rested, PATIENCE_SECONDS, every=0)


def _cpu_ms(node: Node) -> float:
    assert node.agent is not None
    return cpu_seconds(node.agent.pid) * 1e3
