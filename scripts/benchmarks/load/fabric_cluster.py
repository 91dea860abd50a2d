"""The cluster of the fabric benchmarks. Each LUN has one path through each of two fabrics to each of two controllers."""

import contextlib
import random
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from scripts.benchmarks.interfaces.matrix import device_name, wwid
from scripts.benchmarks.support.harness import TraceReader, log_progress, scratch_directory
from scripts.benchmarks.support.replayed_peers import replayed_peers
from scripts.cluster.nodes import Cluster, Node, running, wait_for

FABRICS = 2
CONTROLLERS = 2
QUERY_TIMEOUT_MS = 60_000
"""A simulated host needs seconds to read a changed file of 4,000 paths. That must not count as a timeout of multipathd."""
SETTLE_SECONDS = 600.0
QUIET_MS = 3_000


@dataclass(frozen=True)
class Scenario:
    """A cluster, and the way in which its first fabric fails."""

    nodes: int
    luns: int
    steps: int = 1
    """The number of polls over which the paths fail, in another order on each node."""
    target_per_lun: bool = False
    """Whether the array has one iSCSI target for each LUN. Otherwise it uses Fibre Channel."""
    replayed: bool = False
    """Whether only the first node is a real agent."""
    poll_ms: int = 10_000
    awaits_event: bool = True
    """Whether the measurement lasts until the cause is logged. 79bceb6 can postpone that for minutes, which would add idle polls."""

    @property
    def title(self) -> str:
        variants = {f", over {self.steps} polls": self.steps > 1, ", a target per LUN": self.target_per_lun, ", replayed": self.replayed}
        return f"fabric {self.nodes} x {self.luns:,}" + "".join(text for text, applies in variants.items() if applies)

    @property
    def failed_paths(self) -> int:
        return self.nodes * self.luns * CONTROLLERS


@contextlib.contextmanager
def healthy_cluster(scenario: Scenario) -> Iterator[list[Node]]:
    """Yield the real agents, once all nodes have applied the LUNs, have learned their paths and report them as healthy."""
    settings = {"multipath": {"poll_interval_ms": scenario.poll_ms, "query_timeout_ms": QUERY_TIMEOUT_MS}}
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        cluster = Cluster(directory, 1 if scenario.replayed else scenario.nodes, settings=settings)
        for host, node in enumerate(cluster.nodes):
            stage_luns(scenario, node, host, step=0).replace(node.luns)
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


def configure_luns(node: Node, luns: int) -> None:
    """Add the LUNs to the configuration, with no learning window."""
    sections = [{"type": "wwid", "id": wwid(number), "options": {"alias": f"lun-{number:04}"}} for number in range(luns)]
    sections.append({"type": "multipath", "id": "san", "options": {}})
    node.run("defaults", "set", "learn-window=0")
    config = node.ask("GET", "/v1/config")
    answer = node.ask("PUT", "/v1/config", {"sections": sections + config.json["sections"]}, if_match=config.digest)
    if answer.status != 200:
        raise AssertionError(f"the LUNs were refused: {answer.status} {answer.body[:300]!r}")


def _wait_until_healthy(agents: list[Node], nodes: int, luns: int) -> None:
    for agent in agents:
        wait_for(f"all LUNs are healthy on {agent.name}", partial(is_healthy, agent, nodes, luns), SETTLE_SECONDS, every=1.0)


def is_healthy(agent: Node, nodes: int, luns: int) -> bool:
    """Return whether the agent has applied the configuration, and shows this many healthy LUNs on this many nodes."""
    if not agent.alive() or agent.get("/v1/apply")["apply"]["state"] != "in-sync":
        return False
    return [peer["cells"].get("healthy") for peer in agent.get("/v1/nodes")["nodes"]] == [luns] * nodes


def stage_luns(scenario: Scenario, node: Node, host: int, step: int) -> Path:
    """Write the host's LUN file for a step of the failure, under another name, and return its path. No path has failed at step 0."""
    order = [(lun, 0, controller) for lun in range(scenario.luns) for controller in range(CONTROLLERS)]
    random.Random(host).shuffle(order)
    failed = set(order[: len(order) * step // scenario.steps])
    describe_path = _iscsi_path if scenario.target_per_lun else _fc_path
    lines = []
    for lun in range(scenario.luns):
        lines += ["[[lun]]", f'wwid = "{wwid(lun)}"', 'vendor = "PURE"', 'product = "FlashArray"', f"size_bytes = {2**36}"]
        for path in range(FABRICS * CONTROLLERS):
            fabric, controller = divmod(path, CONTROLLERS)
            state = "faulty" if (lun, fabric, controller) in failed else "ready"
            lines += ["[[lun.path]]", f'dev = "{device_name(lun * FABRICS * CONTROLLERS + path)}"', f'state = "{state}"']
            lines += describe_path(host, lun, fabric, controller)
    staged = node.luns.with_suffix(f".{step}")
    staged.write_text("\n".join(lines) + "\n")
    return staged


def _fc_path(host: int, lun: int, fabric: int, controller: int) -> list[str]:
    return [
        f'hcil = "{fabric}:0:{controller}:{lun}"',
        f'host_wwpn = "0x{wwpn_prefix(host)}{fabric:02x}"',
        f'target_wwpn = "0x524a937a1b2c3d{controller}{fabric}"',
    ]


def _iscsi_path(host: int, lun: int, fabric: int, controller: int) -> list[str]:
    session = (lun * FABRICS + fabric) * CONTROLLERS + controller  # Each session is a SCSI host.
    return [
        f'hcil = "{session}:0:0:0"',
        f'host_adapter = "10.0.{fabric + 1}.{host + 1}"',
        f'target_wwnn = "iqn.2004-04.com.example:lun-{lun:04}"',
        f'portal = "10.0.{fabric + 1}.{200 + controller}:3260"',
    ]


def wwpn_prefix(host: int) -> str:
    """Return the digits that the port names of one host share."""
    return f"2100000e1e00{host:02x}"
