"""CLI benchmark: the cost of `pathmesh status` on a healthy cluster, from process start to exit."""

import contextlib
import resource
import subprocess
import time
from collections.abc import Iterator

from scripts.benchmarks.support.baseline import NO_REGRESSION, Baseline
from scripts.benchmarks.support.harness import agent_cpu_seconds, scratch_directory
from scripts.benchmarks.support.table import ResultRow
from scripts.cluster.nodes import PATHMESH, Cluster, Node, running
from scripts.cluster.sample import write_luns
from scripts.cluster.scenario import load_sample

NODES = 3
WARM_UP = 3


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run each version's command against its own sample cluster, in alternating rounds."""
    with baseline.both(_demo_node) as nodes:
        baseline.alternate(nodes, _round, WARM_UP)
        current, earlier = baseline.alternate(nodes, _round, 30 if quick else 100)
    (cpu, whole), (earlier_cpu, earlier_whole) = zip(*current, strict=True), zip(*earlier, strict=True)
    return [
        ResultRow("cli: pathmesh status, CPU of command and agent", "ms", cpu, NO_REGRESSION).against(earlier_cpu),
        ResultRow("cli: pathmesh status, whole process", "ms", whole).against(earlier_whole),
    ]


def _round(node: Node) -> tuple[float, float]:
    """Run the command, and return the CPU time of the command and the agent, and the run time, in milliseconds."""

    def cpu_seconds() -> float:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return children.ru_utime + children.ru_stime + agent_cpu_seconds(node)

    before, began = cpu_seconds(), time.monotonic()
    done = subprocess.run([PATHMESH, "--socket", node.socket, "status"], capture_output=True, text=True, check=False)
    ended = time.monotonic()
    if done.returncode:
        raise AssertionError(f"pathmesh status: exit {done.returncode}: {(done.stderr or done.stdout)[-300:]}")
    return 1000 * (cpu_seconds() - before), 1000 * (ended - began)


@contextlib.contextmanager
def _demo_node() -> Iterator[Node]:
    """Start the sample cluster of `scripts/demo`, and yield its first node."""
    with scratch_directory() as directory:
        cluster = Cluster(directory, NODES)
        for node in cluster.nodes:
            write_luns(node)
        with running(cluster):
            load_sample(cluster)
            yield cluster.nodes[0]
