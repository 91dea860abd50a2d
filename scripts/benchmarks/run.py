"""Benchmark runner: python -m scripts.benchmarks.run [--quick | --try] [--against REV] [--json FILE] [NAME …]."""

import argparse
import importlib
import json
import os
import platform
import signal
import subprocess
import sys
import tempfile
import time
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from scripts.benchmarks.support.baseline import DEFAULT_REVISION, FABRIC_REVISION, RECENT_REVISION, Baseline
from scripts.benchmarks.support.harness import log_progress
from scripts.benchmarks.support.table import ResultRow, rows_json, table
from scripts.revisions import CHECKOUT, compile_packages


class Comparison(Enum):
    """How a benchmark gets its baseline."""

    OWN_BENCHMARK = auto()
    """The revision's own version of the benchmark runs afterwards."""
    ON_REQUEST = auto()
    """The same, but only with `--against`."""
    AGENTS = auto()
    """The benchmark receives the `Baseline`, and runs the revision's agents itself."""
    NONE = auto()


class Benchmark(NamedTuple):
    """A benchmark's function and its baseline."""

    module: str
    comparison: Comparison = Comparison.OWN_BENCHMARK
    revision: str = DEFAULT_REVISION
    function: str = "measure"


BENCHMARKS = {
    "edit": Benchmark("edit", Comparison.AGENTS),
    "follow": Benchmark("follower_cpu"),
    "health": Benchmark("health"),
    "idle": Benchmark("idle", Comparison.AGENTS, RECENT_REVISION),
    "offline": Benchmark("offline"),
    "catchup": Benchmark("catchup"),
    "matrix": Benchmark("interfaces.matrix"),
    "cli": Benchmark("interfaces.cli", Comparison.AGENTS, RECENT_REVISION),
    "incidents": Benchmark("interfaces.incidents", Comparison.NONE),
    "fault": Benchmark("fault"),
    "fabric": Benchmark("load.fabric", Comparison.AGENTS, FABRIC_REVISION),
    "fabric-16": Benchmark("load.fabric", Comparison.AGENTS, FABRIC_REVISION, "measure_16"),
    "fabric-64": Benchmark("load.fabric", Comparison.NONE, function="measure_64"),
    "replay": Benchmark("load.replay", Comparison.AGENTS, RECENT_REVISION),
    "spread": Benchmark("spread", Comparison.ON_REQUEST),
    "memory": Benchmark("memory", Comparison.ON_REQUEST),
    "growth": Benchmark("load.growth", Comparison.NONE),
    "parse": Benchmark("parse"),
    "web": Benchmark("interfaces.web"),
    "churn": Benchmark("interfaces.web_churn", Comparison.ON_REQUEST),
    "lab": Benchmark("lab", Comparison.ON_REQUEST),
}
OPT_IN = ("lab",)
"""Benchmarks that need extra setup and run only on request."""
NAMES = tuple(name for name in BENCHMARKS if name not in OPT_IN)
SMOKE_TESTED = ("edit", "matrix", "fabric", "replay", "growth")
"""Benchmarks that `--try` runs."""


def main() -> int:
    """Return 0 if all targets are met, or 1 if a target is missed or a benchmark fails to run. `--try` ignores the targets."""
    parser = argparse.ArgumentParser(prog="scripts/bench", description="Speed, size and traffic of real agents on loopback.")
    parser.add_argument("--quick", action="store_true", help="fewer rounds")
    parser.add_argument(
        "--try",
        dest="tried",
        action="store_true",
        help=f"{', '.join(SMOKE_TESTED)} at their smallest: whether they run, not how fast",
    )
    parser.add_argument("--against", metavar="REV", help="compare with this git revision (default: each benchmark's own baseline)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the figures there too")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"which: {', '.join(NAMES)} (default: all); {', '.join(OPT_IN)} if named")
    arguments = parser.parse_args()
    unknown = [name for name in arguments.names if name not in (*NAMES, *OPT_IN)]
    if unknown:
        parser.error(f"no benchmark named {unknown[0]!r}: choose from {', '.join((*NAMES, *OPT_IN))}")
    if arguments.tried and (arguments.quick or arguments.names or arguments.against):
        parser.error("--try cannot be combined with names, --quick or --against")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # Unwind the stack, so that child processes are stopped too.
    compile_packages(CHECKOUT)
    with tempfile.TemporaryDirectory(prefix="pathmesh-baseline-") as directory:
        rows, failed = _run_benchmarks(arguments, Path(directory))
    if rows:
        print(table(rows), end="")
    if arguments.json:
        machine = {"cpus": os.cpu_count(), "python": platform.python_version(), "kernel": platform.release()}
        document = {"quick": arguments.quick, "machine": machine, "failed": failed, "rows": rows_json(rows)}
        arguments.json.write_text(json.dumps(document, indent=2) + "\n")
    return 1 if failed or (not arguments.tried and any(row.meets_target is False for row in rows)) else 0


def _run_benchmarks(arguments: argparse.Namespace, directory: Path) -> tuple[list[ResultRow], list[str]]:
    """Return the rows of the chosen benchmarks, and the names of the benchmarks that could not be measured."""
    rows: list[ResultRow] = []
    failed = []
    for name in SMOKE_TESTED if arguments.tried else [n for n in (*NAMES, *OPT_IN) if n in (arguments.names or NAMES)]:
        began = time.monotonic()
        log_progress(f"{name} …")
        measured: list[ResultRow] = []
        benchmark = BENCHMARKS[name]
        revision = arguments.against or benchmark.revision
        baseline = Baseline(revision, directory / quote(revision, safe=""))
        try:
            module = importlib.import_module(f"scripts.benchmarks.{benchmark.module}")
            measure = getattr(module, benchmark.function)
            if arguments.tried:
                measured = module.attempt()
            elif benchmark.comparison is Comparison.AGENTS:
                measured = measure(arguments.quick, baseline)
            else:
                measured = measure(arguments.quick)
                is_requested = benchmark.comparison is Comparison.ON_REQUEST and arguments.against
                if benchmark.comparison is Comparison.OWN_BENCHMARK or is_requested:
                    log_progress(f"{name} at {revision} …")
                    measured = baseline.add_to(measured, name, arguments.quick)
        except (AssertionError, OSError, subprocess.SubprocessError) as error:
            failed.append(name)
            log_progress(f"{name} could not be measured: {error}")
        else:
            log_progress(f"{name}: {time.monotonic() - began:.0f} s")
        rows += measured
    return rows, failed


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
