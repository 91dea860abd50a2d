"""One real agent with many simulated LUNs, and peers that report the same LUNs."""

import contextlib
import json
import multiprocessing
import time
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess

from scripts.benchmarks.support.harness import WAIT_SECONDS, log_progress, scratch_directory
from scripts.benchmarks.support.many_engines import run_members
from scripts.cluster.nodes import Cluster, Node, running, wait_for
from scripts.cluster.ports import free_ports

PATHS = 2
NEVER_MS = 3_600_000
QUERY_TIMEOUT_MS = 60_000
"""A simulated host needs seconds to read a changed file of 4,000 paths. That must not count as a timeout of multipathd."""

ChangeCell = Callable[[int, int], None]
"""A function that changes the state of one LUN on one peer, given the numbers of the peer and the LUN."""


@contextlib.contextmanager
def agent_with_peers(luns: int, nodes: int, *, web: bool = False) -> Iterator[tuple[Node, ChangeCell]]:
    """Yield an agent that polls only on request, once it has received the healthy LUNs of all other nodes over the network."""
    with scratch_directory() as directory:
        cluster = Cluster(directory, 1, web=web, settings={"multipath": {"poll_interval_ms": NEVER_MS, "debounce_ms": 0}})
        node = cluster.nodes[0]
        write_many_luns(node, luns)
        with running(cluster):
            allow_luns(node, luns)
            node.get("/v1/audit?refresh=1")  # the other members copy these facts
            with _other_members(node, luns, nodes - 1) as change:
                wait_for("the agent has all cells", lambda: is_healthy(node, nodes, luns), WAIT_SECONDS, every=1.0)
                yield node, change


def configure_luns(node: Node, luns: int) -> None:
    """Add the LUNs to the configuration, with no learning window."""
    sections = [{"type": "wwid", "id": wwid(number), "options": {"alias": f"lun-{number:04}"}} for number in range(luns)]
    sections.append({"type": "multipath", "id": "san", "options": {}})
    node.run("defaults", "set", "learn-window=0")
    config = node.ask("GET", "/v1/config")
    answer = node.ask("PUT", "/v1/config", {"sections": sections + config.json["sections"]}, if_match=config.digest)
    if answer.status != 200:
        raise AssertionError(f"the LUNs were refused: {answer.status} {answer.body[:300]!r}")


def is_healthy(agent: Node, nodes: int, luns: int) -> bool:
    """Return whether the agent has applied the configuration, and shows this many healthy LUNs on this many nodes."""
    if not agent.alive() or agent.get("/v1/apply")["apply"]["state"] != "in-sync":
        return False
    return [peer["cells"].get("healthy") for peer in agent.get("/v1/nodes")["nodes"]] == [luns] * nodes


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
def _other_members(node: Node, luns: int, members: int) -> Iterator[ChangeCell]:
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
