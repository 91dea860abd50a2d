"""Benchmark of GET /v1/matrix and /v1/status with 1,000 LUNs on 16 nodes, both unchanged and after one cell has changed."""

import contextlib
import json
import multiprocessing
import time
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess

from scripts.benchmarks.interfaces.status import status_rows
from scripts.benchmarks.support.harness import WAIT_SECONDS, TimedClient, TimedReply, log_progress, rss_mb, scratch_directory
from scripts.benchmarks.support.many_engines import run_members
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.ports import free_ports

LUNS = 1_000
NODES = 16
PATHS = 2
NEVER_MS = 3_600_000
WARM_UP = 5
PAUSE_SECONDS = 0.3


def measure(quick: bool) -> list[ResultRow]:
    """Run the benchmark with 16 nodes and 1,000 LUNs."""
    return _rounds(LUNS, NODES, 20 if quick else 80, WARM_UP)


def attempt() -> list[ResultRow]:
    """Run a single round with 3 nodes and 10 LUNs, as a smoke test."""
    return _rounds(10, 3, 1, 0)


def _rounds(luns: int, nodes: int, rounds: int, warm_up: int) -> list[ResultRow]:
    """Measure one real agent with a simulated host. Each other member reports the same number of LUNs over the network."""
    settings = {"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 0}}
    with scratch_directory() as directory:
        cluster = Cluster(directory, 1, settings=settings)
        node = cluster.nodes[0]
        write_many_luns(node, luns)
        with running(cluster):
            allow_luns(node, luns)
            node.get("/v1/audit?refresh=1")  # the other members copy these facts
            with other_members(node, luns, nodes - 1) as change:
                wire = TimedClient(node.socket)
                whole = _wait_for_full_matrix(wire, luns, nodes)
                unchanged, changed, full = [], [], []
                for number in range(warm_up + rounds):
                    change(number % (nodes - 1), number * 7 % luns)
                    fresh = _wait_for_change(wire, whole.etag)
                    again = wire.request("GET", "/v1/matrix", headers={"if-none-match": fresh.etag})
                    while again.status != 304:
                        fresh, again = again, wire.request("GET", "/v1/matrix", headers={"if-none-match": again.etag})
                    body = wire.request("GET", "/v1/matrix")
                    if number >= warm_up:
                        changed.append(fresh.milliseconds)
                        unchanged.append(again.milliseconds)
                        full.append(body.milliseconds)
                    whole = fresh
                    time.sleep(PAUSE_SECONDS)
                assert node.agent is not None
                note = f"{len(whole.body) / 1e6:.1f} MB of JSON; the agent holds it all in {rss_mb(node.agent.pid):.0f} MB"
                wire.close()
                status = status_rows(f"status {luns:,} x {nodes}", node, wwid(0), lambda n: change(n % (nodes - 1), n * 11 % luns), rounds)
    return [
        ResultRow(f"matrix {luns:,} x {nodes}: unchanged since last asked (304)", "ms", tuple(unchanged)),
        ResultRow(f"matrix {luns:,} x {nodes}: changed, whole body", "ms", tuple(changed), CPU_TARGET, note=note),
        ResultRow(f"matrix {luns:,} x {nodes}: unchanged, whole body", "ms", tuple(full)),
        *status,
    ]


def _wait_for_change(wire: TimedClient, etag: str) -> TimedReply:
    """Return the first response that is not 304. That request bears the cost of updating the matrix."""
    end = time.monotonic() + WAIT_SECONDS
    while time.monotonic() < end:
        reply = wire.request("GET", "/v1/matrix", headers={"if-none-match": etag})
        if reply.status == 200:
            return reply
        time.sleep(0.02)
    raise AssertionError("a changed cell did not come to the agent")


def _wait_for_full_matrix(wire: TimedClient, luns: int, nodes: int) -> TimedReply:
    """Wait until the matrix contains all cells of all nodes, and return that response."""

    replies: list[TimedReply] = []

    def complete() -> bool:
        replies[:] = [wire.request("GET", "/v1/matrix")]
        rows = [row for row in json.loads(replies[0].body)["resources"] if row["kind"] == "multipath.map"]
        cells = sum(cell["state"] == "healthy" for row in rows for cell in row["nodes"].values())
        return len(rows) == luns and cells == luns * nodes

    wait_for("the matrix is complete", complete, WAIT_SECONDS, every=1.0)
    return replies[0]


def allow_luns(node: Node, luns: int) -> None:
    """Allow-list all LUNs in one edit, and wait until they are applied and reported as healthy."""
    sections = [{"type": "wwid", "id": wwid(number), "options": {"alias": f"lun-{number:04}"}} for number in range(luns)]
    sections.append({"type": "multipath", "id": "san", "options": {}})
    # The first poll would report LUNs that are already configured as missing, and this node polls too rarely to confirm their recovery.
    wait_for("the first poll has finished", lambda: node.get(f"/v1/nodes/{node.name}")["daemon"] == "running", WAIT_SECONDS)
    digest = node.ask("GET", "/v1/config").digest
    answer = node.ask("PUT", "/v1/config", {"sections": sections}, if_match=digest)
    if answer.status != 200:
        raise AssertionError(f"the LUNs were refused: {answer.status} {answer.body[:300]!r}")
    wait_for("the host is in sync", lambda: node.get("/v1/apply")["apply"]["state"] == "in-sync", WAIT_SECONDS, every=1.0)
    wait_for("all LUNs are healthy", lambda: node.get("/v1/nodes/n1")["cells"].get("healthy") == luns, WAIT_SECONDS, every=1.0)
    log_progress(f"{luns} LUNs on the agent's own host")


@contextlib.contextmanager
def other_members(node: Node, luns: int, members: int) -> Iterator[Callable[[int, int], None]]:
    """Start other members and wait until they have each other's cells. Yield a function that changes one cell of one member."""
    token_json = node.run("token", "create", "--uses", str(members), "--json").stdout
    listens = [f"tcp://127.0.0.1:{port}" for port in free_ports(members)]
    spawn = multiprocessing.get_context("spawn")
    parent_end, child_end = spawn.Pipe()
    process = spawn.Process(target=run_members, args=(child_end, json.loads(token_json)["token"], listens, node.name, luns), daemon=True)
    process.start()
    child_end.close()  # The pipe then reports EOF when the child exits.
    try:
        began = time.monotonic()
        _wait_until_ready(parent_end, process)
        log_progress(f"{members} members hold {luns * (members + 1)} cells after {time.monotonic() - began:.0f} s")
        yield lambda member, index: parent_end.send((member, index))
        parent_end.send(None)
        process.join(10)
    finally:
        if process.is_alive():
            process.terminate()
            process.join(10)


def _wait_until_ready(pipe: Connection, process: BaseProcess) -> None:
    """Wait until the other members are ready, for as long as they make progress."""
    progress: int | str = 0
    while progress != "ready":
        if not pipe.poll(WAIT_SECONDS):
            raise AssertionError(f"the other members do not come together: for {WAIT_SECONDS:.0f} s they have held {progress} cells")
        try:
            progress = pipe.recv()
        except EOFError:
            process.join(10)
            raise AssertionError(f"the other members' process ended with {process.exitcode}; they held {progress} cells") from None


def wwid(number: int) -> str:
    """Return the WWID of a LUN on the agent's host."""
    return f"3600140500000000d{number:016x}"


def write_many_luns(node: Node, luns: int) -> None:
    """Write the LUN file of the agent's host, with two paths per LUN."""
    lines = []
    for number in range(luns):
        lines += ["[[lun]]", f'wwid = "{wwid(number)}"', 'vendor = "PURE"', 'product = "FlashArray"', f"size_bytes = {2**36}"]
        for path in range(PATHS):
            lines += [
                "[[lun.path]]",
                f'dev = "{device_name(number * PATHS + path)}"',
                f'hcil = "{path}:0:0:{number}"',
                f'host_wwpn = "0x2100000e1e0001{path:02x}"',
                f'target_wwpn = "0x50014380242b{path:02x}01"',
            ]
    node.luns.write_text("\n".join(lines) + "\n")


def device_name(number: int) -> str:
    """Return the disk name for an index in the kernel's order: sda … sdz, sdaa …."""
    letters = ""
    number += 1
    while number:
        number, digit = divmod(number - 1, 26)
        letters = chr(ord("a") + digit) + letters
    return "sd" + letters
