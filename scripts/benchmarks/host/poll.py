"""Poll benchmark: an agent's CPU time for one health poll of a simulated host on which nothing has changed."""

from functools import partial

from scripts.benchmarks.load.fabric_cluster import Scenario, lun_file
from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline
from scripts.benchmarks.support.harness import agent_cpu_seconds
from scripts.benchmarks.support.steps import step, stepped_node, stop_audit
from scripts.benchmarks.support.table import ResultRow
from scripts.cluster.nodes import Node

LUNS = 100
WARM_UP = 5


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Let an agent of each version poll in turn."""
    with baseline.both(partial(stepped_node, lun_file(Scenario(1, LUNS)), LUNS)) as nodes:
        for node in nodes:
            stop_audit(node)
        baseline.alternate(nodes, _poll_ms, WARM_UP)
        current, earlier = baseline.alternate(nodes, _poll_ms, 50 if quick else 200)
    return [ResultRow(f"poll: CPU for an unchanged poll of {LUNS} x 4", "ms", current, NO_REGRESSION).against(earlier)]


def _poll_ms(node: Node) -> float:
    before = agent_cpu_seconds(node)
    step(node, "poll")
    return 1000 * (agent_cpu_seconds(node) - before)
