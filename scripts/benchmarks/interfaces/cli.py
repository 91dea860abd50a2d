"""CLI benchmark: the cost of `pathmesh status`, from process start to exit."""

import contextlib
import resource
import subprocess
import time
from collections.abc import Iterator

from scripts.benchmarks.support.baseline import Baseline, with_baseline
from scripts.benchmarks.support.harness import cpu_seconds, scratch_directory
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import PATHMESH, Cluster, Node, running
from scripts.cluster.sample import write_luns
from scripts.cluster.scenario import load_sample

NODES = 3
WARM_UP = 3
RUNS = 20
STATUS_TARGET = Target(Statistic.BASELINE, 1.3)


def measure(quick: bool, baseline: Baseline) -> list[ResultRow]:
    """Run each version's command against its own sample cluster, in alternating rounds."""
    current, earlier = [], []
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(demo_node())
        with baseline.activated():
            earlier_node = stack.enter_context(demo_node())
        for _ in range(WARM_UP + (RUNS // 2 if quick else RUNS)):
            current.append(_round(node))
            with baseline.activated():
                earlier.append(_round(earlier_node))
    medians = {row.name: row.median for row in _rows(earlier)}
    return with_baseline(_rows(current), medians)


def _round(node: Node) -> tuple[float, float, float, float]:
    """Return one value for each of `_rows`. `python -c pass` shows the interpreter's startup cost."""
    assert node.agent is not None
    before = cpu_seconds(node.agent.pid)
    status_cpu = cpu_of_command(status_command(node)) + 1000 * (cpu_seconds(node.agent.pid) - before)
    with_file = [str(PATHMESH), "--config", str(node.directory / "pathmesh.toml"), "status"]
    bare = [str(PATHMESH.with_name("python")), "-c", "pass"]
    return status_cpu, time_command(status_command(node)), time_command(with_file), time_command(bare)


def _rows(rounds: list[tuple[float, float, float, float]]) -> list[ResultRow]:
    status_cpu, status, with_file, bare = zip(*rounds[WARM_UP:], strict=True)
    return [
        ResultRow("cli: pathmesh status, CPU of command and agent", "ms", status_cpu, STATUS_TARGET),
        ResultRow("cli: pathmesh status, whole process", "ms", status),
        ResultRow("cli: the same, with the socket from a settings file", "ms", with_file),
        ResultRow("cli: python -c pass", "ms", bare),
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


def cpu_of_command(command: list[str]) -> float:
    """Run a command and return its user and system time in milliseconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    time_command(command)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)


def time_command(command: list[str]) -> float:
    """Run a command and return its run time in milliseconds."""
    began = time.monotonic_ns()
    done = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False)
    ended = time.monotonic_ns()
    # Exit status 4 indicates a problem in the cluster. The output is still complete.
    if done.returncode not in (0, 4):
        raise AssertionError(f"{command}: exit {done.returncode}: {done.stderr.decode()[-300:]}")
    return (ended - began) / 1e6
