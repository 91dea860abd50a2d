"""Catch-up benchmark: the time a new node needs to receive 1,000 keys, and a byte-identical configuration of 4 MiB."""

import time

from scripts.benchmarks.support.harness import WAIT_SECONDS, hostless_cluster, log_progress
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow
from scripts.cluster.nodes import Cluster, Node, wait_for

SMALL_KEYS = 1_000
LARGE_KEYS = 4_050
"""The number of sections that nearly fills the 4 MiB configuration limit."""
SECTION_BYTES = 980
SECTIONS_PER_EDIT = 500


def measure(quick: bool) -> list[ResultRow]:
    """Measure the time from the joining agent's first response until its digest matches the cluster's."""
    rounds = 2 if quick else 5
    small, large = [], []
    with hostless_cluster(2) as cluster:
        first = cluster.nodes[0]
        _write(first, range(SMALL_KEYS))
        for number in range(rounds):
            small.append(_join(cluster, number))
        log_progress(f"catchup: {SMALL_KEYS:,} keys in {max(small):.3f} s at most")
        _write(first, range(SMALL_KEYS, LARGE_KEYS))
        for number in range(rounds):
            large.append(_join(cluster, rounds + number))
        log_progress(f"catchup: 4 MiB in {max(large):.3f} s at most")
    return [
        ResultRow(f"join: agent up -> {SMALL_KEYS:,} keys of 1 kB", "s", tuple(small), CPU_TARGET),
        ResultRow(f"join: agent up -> {LARGE_KEYS:,} keys, 4 MB of document, byte-equal", "s", tuple(large), note="shown only"),
    ]


def _write(node: Node, sections: range) -> None:
    """Write LUN sections of about 1 kB each, in batches because the size of an edit is limited."""
    digest = node.ask("GET", "/v1/config").digest
    for start in range(sections.start, sections.stop, SECTIONS_PER_EDIT):
        numbers = range(start, min(start + SECTIONS_PER_EDIT, sections.stop))
        changes = [{"key": f"wwid/36{number:030x}", "set": {"comment": "c" * SECTION_BYTES}} for number in numbers]
        answer = node.ask("POST", "/v1/config/edits", {"changes": changes, "reason": "bench"}, if_match=digest)
        if answer.status != 200:
            raise AssertionError(f"{node.name}: {answer.status}: {answer.body[:300]!r}")
        digest = answer.digest


def _join(cluster: Cluster, number: int) -> float:
    """Join a new node and return its catch-up time in seconds. The node is retired afterwards."""
    first = cluster.nodes[0]
    joiner = Cluster(first.directory.parent / f"late{number}", 1, settings=first.settings).nodes[0]
    token = first.ask("POST", "/v1/members/tokens", {"role": "admin"}).json["token"]
    joiner.run("join", token, "--name", f"late{number}")
    expected_digest = first.get("/v1/status")["config"]["digest"]
    joiner.start_agent(wait=False)
    wait_for(
        "the agent's socket answers", lambda: joiner.alive() and joiner.ask("GET", "/healthz").status == 200, WAIT_SECONDS, every=0.002
    )
    began = time.monotonic()
    try:
        # Poll /readyz, because fetching the status of thousands of LUNs every few milliseconds would dominate the measurement.
        wait_for("the digest is there", lambda: joiner.ask("GET", "/readyz").digest.strip('"') == expected_digest, WAIT_SECONDS, every=0.01)
        elapsed = time.monotonic() - began
        if joiner.run("config", "export").stdout != first.run("config", "export").stdout:
            raise AssertionError("the document is not what was written")
    finally:
        joiner.stop()
    first.ask("DELETE", f"/v1/members/late{number}")
    return elapsed
