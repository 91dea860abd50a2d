"""The benchmark's side of `stepped_agent.py`: one real agent on a simulated host, whose polls and passes wait for `step`."""

import contextlib
import json
import socket
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from scripts.benchmarks.support.harness import WAIT_SECONDS, scratch_directory
from scripts.benchmarks.support.large_cluster import NEVER_MS, QUERY_TIMEOUT_MS, configure_luns, is_healthy
from scripts.cluster.nodes import Cluster, Node, wait_for

_STEPPED_AGENT = Path(__file__).with_name("stepped_agent.py")
_SETTINGS: dict[str, dict[str, Any]] = {
    "multipath": {"poll_interval_ms": NEVER_MS, "query_timeout_ms": QUERY_TIMEOUT_MS},
    "alerts": {"program": "/bin/true"},
}


@contextlib.contextmanager
def stepped_node(lun_file: str, luns: int) -> Iterator[Node]:
    """Yield a node that reports the `luns` LUNs of this file's text as healthy."""
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        cluster = Cluster(directory, 1, settings=_SETTINGS)
        stack.callback(cluster.stop)
        node = cluster.nodes[0]
        node.luns.write_text(lun_file)
        node.start_host()
        node.run("init", "--manage", "--cluster", "demo")
        node.start_agent(prefix=(sys.executable, "-P", str(_STEPPED_AGENT), str(_step_socket(node))))
        configure_luns(node, luns)
        poll_until_healthy(node, 1, luns)
        yield node


def poll_until_healthy(node: Node, nodes: int, luns: int) -> None:
    """Poll the host until the agent shows this many healthy LUNs on this many nodes."""

    def is_healthy_after_poll() -> bool:
        step(node, "poll")
        return is_healthy(node, nodes, luns)

    wait_for(f"all LUNs are healthy on {nodes} nodes", is_healthy_after_poll, 5 * WAIT_SECONDS, every=1.0)


def stop_audit(node: Node) -> None:
    """Stop the audit's readers, whose timers would add work at random moments."""
    if not step(node, "stop_audit"):
        raise AssertionError("the tasks of the audit's readers were not found")


def step(node: Node, name: str, argument: object = None) -> Any:
    """Run a method of `stepped_agent.Steps` in the agent, and return its result."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(WAIT_SECONDS)
        connection.connect(str(_step_socket(node)))
        connection.sendall(json.dumps([name, argument]).encode() + b"\n")
        with connection.makefile("rb") as reader:
            reply = reader.read()
    if not reply:
        raise AssertionError(f"the step {name} has failed: {node.log('agent')[-1500:]}")
    return json.loads(reply)


def _step_socket(node: Node) -> Path:
    return node.directory / "steps.sock"
