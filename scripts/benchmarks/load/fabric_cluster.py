"""The cluster of the fabric benchmarks. Each LUN has paths through each of two fabrics to each of two controllers."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from scripts.benchmarks.support.harness import TraceReader, log_progress, scratch_directory
from scripts.benchmarks.support.large_cluster import QUERY_TIMEOUT_MS, configure_luns, device_name, is_healthy, wwid
from scripts.benchmarks.support.replayed_peers import replayed_peers
from scripts.cluster.nodes import Cluster, Node, running, wait_for

FABRICS = 2
CONTROLLERS = 2
SETTLE_SECONDS = 600.0
QUIET_MS = 3_000


@dataclass(frozen=True)
class Scenario:
    """A cluster whose first fabric or first controller fails."""

    nodes: int
    luns: int
    replayed: bool = False
    """Whether only the first node is a real agent."""
    poll_ms: int = 10_000
    guests_per_lun: int = 0
    shares_guests: bool = False
    """Whether the LUNs' guests run on the nodes in turn. Otherwise, each host has all of them."""
    paths: int = FABRICS * CONTROLLERS
    controller_fails: bool = False

    @property
    def title(self) -> str:
        return f"fabric {self.nodes} x {self.luns:,}{', replayed' if self.replayed else ''}"

    @property
    def failed_paths(self) -> int:
        return self.nodes * self.luns * self.paths // 2


@contextlib.contextmanager
def healthy_cluster(scenario: Scenario) -> Iterator[list[Node]]:
    """Yield the real agents, once all nodes have applied the LUNs, have learned their paths and report them as healthy."""
    settings = {"multipath": {"poll_interval_ms": scenario.poll_ms, "query_timeout_ms": QUERY_TIMEOUT_MS}}
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        cluster = Cluster(directory, 1 if scenario.replayed else scenario.nodes, settings=settings)
        for host, node in enumerate(cluster.nodes):
            node.luns.write_text(lun_file(scenario, host))
        stack.enter_context(running(cluster))
        first = cluster.nodes[0]
        configure_luns(first, scenario.luns)
        _wait_until_healthy(cluster.nodes, len(cluster.nodes), scenario.luns)
        if scenario.replayed:
            own_prefix, *prefixes = map(wwpn_prefix, range(scenario.nodes))
            stack.enter_context(replayed_peers(first, own_prefix, prefixes))
            _wait_until_healthy(cluster.nodes, scenario.nodes, scenario.luns)
        TraceReader(cluster.nodes).wait_quiet(min(QUIET_MS, scenario.poll_ms))
        log_progress(f"{scenario.title}: all LUNs are healthy")
        yield cluster.nodes


def _wait_until_healthy(agents: list[Node], nodes: int, luns: int) -> None:
    for agent in agents:
        wait_for(f"all LUNs are healthy on {agent.name}", partial(is_healthy, agent, nodes, luns), SETTLE_SECONDS, every=1.0)


def lun_file(scenario: Scenario, host: int = 0, *, failed: bool = False) -> str:
    """Return the text of a host's LUN file, before or after the failure."""
    lines = []
    for lun in range(scenario.luns):
        lines += ["[[lun]]", f'wwid = "{wwid(lun)}"', 'vendor = "PURE"', 'product = "FlashArray"', f"size_bytes = {2**36}"]
        if scenario.guests_per_lun:
            lines.append(f'volume_group = "vg{lun}"')
        has_guests = not scenario.shares_guests or lun % scenario.nodes == host
        for guest in range(scenario.guests_per_lun if has_guests else 0):
            lines += ["[[lun.guest]]", f"id = {100 + lun * scenario.guests_per_lun + guest}"]
        for path in range(scenario.paths):
            port, controller = divmod(path, CONTROLLERS)
            target, fabric = divmod(port, FABRICS)
            is_down = failed and (controller if scenario.controller_fails else fabric) == 0
            lines += [
                "[[lun.path]]",
                f'dev = "{device_name(lun * scenario.paths + path)}"',
                f'state = "{"faulty" if is_down else "ready"}"',
                f'hcil = "{fabric}:0:{target * CONTROLLERS + controller}:{lun}"',
                f'host_wwpn = "0x{wwpn_prefix(host)}{fabric:02x}"',
                f'target_wwpn = "0x524a937a1b2c3d{controller}{port}"',
            ]
    return "\n".join(lines) + "\n"


def stage_failure(scenario: Scenario, node: Node, host: int = 0) -> Path:
    """Write the host's LUN file after the failure under another name, and return its path. Renaming it then fails all paths at once."""
    staged = node.luns.with_suffix(".failed")
    staged.write_text(lun_file(scenario, host, failed=True))
    return staged


def wwpn_prefix(host: int) -> str:
    """Return the digits that the port names of one host share."""
    return f"2100000e1e00{host:02x}"
