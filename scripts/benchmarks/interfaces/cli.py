"""CLI benchmark: the run time of `pathmesh status`, from process start to exit."""

import contextlib
import subprocess
import time
from collections.abc import Iterator

from scripts.benchmarks.support.harness import scratch_directory
from scripts.benchmarks.support.table import CPU_TARGET, ResultRow
from scripts.cluster.nodes import PATHMESH, Cluster, Node, running
from scripts.cluster.sample import write_luns
from scripts.cluster.scenario import load_sample

NODES = 3
WARM_UP = 3
RUNS = 20


def measure(quick: bool) -> list[ResultRow]:
    """Measure against the sample cluster. `python -c pass` is timed too, to show the interpreter's startup cost."""
    runs = RUNS if not quick else RUNS // 2
    with demo_node() as node:
        bare = [str(PATHMESH.with_name("python")), "-c", "pass"]
        with_file = [str(PATHMESH), "--config", str(node.directory / "pathmesh.toml"), "status"]
        status_times, python_times, with_file_times = [], [], []
        for number in range(WARM_UP + runs):
            python_ms, status_ms = time_command(bare), time_command(status_command(node))
            if number >= WARM_UP:
                status_times.append(status_ms)
                python_times.append(python_ms)
                with_file_times.append(time_command(with_file))
    return [
        ResultRow("cli: pathmesh status, whole process", "ms", tuple(status_times), CPU_TARGET),
        ResultRow("cli: the same, with the socket from a settings file", "ms", tuple(with_file_times)),
        ResultRow("cli: python -c pass", "ms", tuple(python_times)),
    ]


@contextlib.contextmanager
def demo_node() -> Iterator[Node]:
    """Start the sample cluster of `scripts/demo`, and yield its first node."""
    with scratch_directory() as directory:
        cluster = Cluster(directory, NODES)
        for node in cluster.nodes:
            write_luns(node)
        with running(cluster):
            load_sample(cluster)
            yield cluster.nodes[0]


def status_command(node: Node) -> list[str]:
    return [str(PATHMESH), "--socket", str(node.socket), "status"]


def time_command(command: list[str]) -> float:
    """Run a command and return its run time in milliseconds."""
    began = time.monotonic_ns()
    done = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False)
    ended = time.monotonic_ns()
    # Exit status 4 indicates a problem in the cluster. The output is still complete.
    if done.returncode not in (0, 4):
        raise AssertionError(f"{command}: exit {done.returncode}: {done.stderr.decode()[-300:]}")
    return (ended - began) / 1e6
