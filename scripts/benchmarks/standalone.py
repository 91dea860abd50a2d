"""Standalone benchmark: the sizes of the single file and the archive, and the CPU time of their commands beside pip's installation."""

import resource
import subprocess
from pathlib import Path

from scripts.benchmarks.support.harness import scratch_directory
from scripts.benchmarks.support.plain_install import install_with_pip
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.cluster.nodes import Cluster, running
from scripts.cluster.sample import write_luns
from scripts.cluster.scenario import load_sample
from scripts.debian.build import build_wheel
from scripts.hostlab.cache import run
from scripts.standalone.outputs import Outputs, build

MAX_MEGABYTES = 40
_MAX_RATIOS = {("archive", "audit --local"): 1.2, ("archive", "status"): 1.2, ("file", "audit --local"): 2.0}
"""The goals for the CPU time, as multiples of pip's."""


def measure(quick: bool) -> list[ResultRow]:
    """Build both, and measure them."""
    with scratch_directory() as directory:
        return measure_outputs(build(directory / "dist"), directory, 5 if quick else 15)


def measure_outputs(outputs: Outputs, work: Path, rounds: int) -> list[ResultRow]:
    """Run the commands of the three installations in turn, on the sample cluster. The column `limit` shows pip's time."""
    rows = [
        ResultRow(f"standalone: size of the {name}", "MB", (file.stat().st_size / 1e6,), goal=Target(Statistic.MEDIAN, MAX_MEGABYTES))
        for name, file in (("file", outputs.file), ("archive", outputs.archive))
    ]
    run("tar", "-xzf", outputs.archive, "--one-top-level=archive", "--strip-components=1", cwd=work)
    programs = {"pip": install_with_pip(work, build_wheel(work)), "archive": work / "archive/bin/pathmesh", "file": outputs.file}
    cluster = Cluster(work, 3)
    for node in cluster.nodes:
        write_luns(node)
    with running(cluster):
        load_sample(cluster)
        settings = cluster.nodes[0].directory / "pathmesh.toml"
        for command in ("audit --local", "status"):
            times: dict[str, list[float]] = {name: [] for name in programs}
            for _ in range(1 + rounds):  # the first round warms up the caches
                for name, program in programs.items():
                    times[name].append(_cpu_milliseconds(program, "--config", settings, *command.split()))
            pip = ResultRow(f"standalone: {command}, CPU with pip", "ms", tuple(times.pop("pip")[1:]))
            rows.append(pip)
            for name, values in times.items():
                ratio = _MAX_RATIOS.get((name, command))
                goal = Target(Statistic.MEDIAN, ratio * pip.median) if ratio else Target()
                rows.append(ResultRow(f"standalone: {command}, CPU of the {name}", "ms", tuple(values[1:]), limit=pip.values, goal=goal))
    return rows


def _cpu_milliseconds(*command: str | Path) -> float:
    def children() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    before = children()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 1) or not done.stdout:  # an audit with a warning has the status 1
        raise AssertionError(f"{command[0]}: exit {done.returncode}: {done.stderr[-300:]}")
    return 1000 * (children() - before)
