"""Benchmark runner: python -m scripts.benchmarks.run [--quick | --try] [--against REV] [--json FILE] [OPTION …] [NAME …]."""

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
from functools import partial
from pathlib import Path
from typing import NamedTuple

from scripts.benchmarks.interfaces.selection import Selection, add_options
from scripts.benchmarks.support.baseline import DEFAULT_REVISION, Baseline
from scripts.benchmarks.support.harness import log_progress
from scripts.benchmarks.support.table import ResultRow, rows_json, table
from scripts.hostlab.errors import LabError
from scripts.revisions import CHECKOUT, compile_packages


class Benchmark(NamedTuple):
    """A benchmark's function. For `--try`, its module has the function `attempt`."""

    module: str
    alternates: bool = False
    """Whether it receives the `Baseline`, and runs both versions. Otherwise, `--against` runs the revision's own benchmark afterwards."""
    function: str = "measure"
    selects: bool = False
    """Whether it receives the `Selection` of rows and sizes."""


BENCHMARKS = {
    "edit": Benchmark("edit", alternates=True),
    "host": Benchmark("host.cost", alternates=True),
    "scans": Benchmark("host.scans"),
    "poll": Benchmark("host.poll", alternates=True),
    "idle": Benchmark("idle", alternates=True),
    "health": Benchmark("health", alternates=True),
    "status": Benchmark("interfaces.status", alternates=True),
    "cli": Benchmark("interfaces.cli", alternates=True),
    "web": Benchmark("interfaces.web", alternates=True),
    "interfaces": Benchmark("interfaces.sweep", alternates=True, selects=True),
    "replay": Benchmark("load.replay", alternates=True),
    "growth": Benchmark("load.growth"),
    "offline": Benchmark("offline"),
    "lab": Benchmark("lab"),
    "fabric": Benchmark("load.fabric"),
    "fabric-64": Benchmark("load.fabric", alternates=True, function="measure_64"),
    "spread": Benchmark("spread"),
    "memory": Benchmark("memory"),
    "standalone": Benchmark("standalone"),
}
OPT_IN = ("host", "lab")
"""Benchmarks that need the lab's guests and run only on request."""
NAMES = tuple(name for name in BENCHMARKS if name not in OPT_IN)
SMOKE_TESTED = ("edit", "scans", "status", "interfaces", "fabric", "replay", "growth")
"""Benchmarks that `--try` runs."""
WITHOUT_COMPARISON = ("scans", "standalone")
"""Benchmarks that `--against` leaves alone, because earlier revisions have other readers, or no such build."""


def main() -> int:
    """Return 0 if all targets are met, or 1 if a target is missed or a benchmark fails to run. `--try` ignores the targets."""
    parser = argparse.ArgumentParser(prog="scripts/bench", description="Speed, size and traffic of real agents.")
    parser.add_argument("--quick", action="store_true", help="fewer rounds")
    parser.add_argument(
        "--try",
        dest="tried",
        action="store_true",
        help=f"{', '.join(SMOKE_TESTED)} at their smallest: whether they run, not how fast",
    )
    parser.add_argument("--against", metavar="REV", help=f"compare with this git revision (default: {DEFAULT_REVISION})")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the figures there too")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"which: {', '.join(NAMES)} (default: all); {', '.join(OPT_IN)} if named")
    add_options(parser)
    arguments = parser.parse_intermixed_args()
    unknown = [name for name in arguments.names if name not in (*NAMES, *OPT_IN)]
    if unknown:
        parser.error(f"no benchmark named {unknown[0]!r}: choose from {', '.join((*NAMES, *OPT_IN))}")
    if arguments.tried and (arguments.quick or arguments.names or arguments.against):
        parser.error("--try cannot be combined with names, --quick or --against")
    if Selection.of(arguments) != Selection() and arguments.names != ["interfaces"]:
        parser.error("the options of `interfaces` need that name, and no other")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # Unwind the stack, so that child processes are stopped too.
    compile_packages(CHECKOUT)
    with tempfile.TemporaryDirectory(prefix="pathmesh-baseline-") as directory:
        baseline = Baseline(arguments.against or DEFAULT_REVISION, Path(directory) / "code")
        # A smoke test must not need the git history, so it compares this tree with itself.
        rows, failed = _run_benchmarks(arguments, Baseline("this tree", CHECKOUT) if arguments.tried else baseline)
    if rows:
        print(table(rows), end="")
    if arguments.json:
        machine = {"cpus": os.cpu_count(), "python": platform.python_version(), "kernel": platform.release()}
        document = {"quick": arguments.quick, "machine": machine, "failed": failed, "rows": rows_json(rows)}
        arguments.json.write_text(json.dumps(document, indent=2) + "\n")
    return 1 if failed or (not arguments.tried and any(row.meets_target is False for row in rows)) else 0


def _run_benchmarks(arguments: argparse.Namespace, baseline: Baseline) -> tuple[list[ResultRow], list[str]]:
    """Return the rows of the chosen benchmarks, and the names of the benchmarks that could not be measured."""
    rows: list[ResultRow] = []
    failed = []
    for name in SMOKE_TESTED if arguments.tried else [n for n in BENCHMARKS if n in (arguments.names or NAMES)]:
        began = time.monotonic()
        log_progress(f"{name} …")
        measured: list[ResultRow] = []
        benchmark = BENCHMARKS[name]
        try:
            module = importlib.import_module(f"scripts.benchmarks.{benchmark.module}")
            measure = module.attempt if arguments.tried else partial(getattr(module, benchmark.function), arguments.quick)
            if benchmark.selects and not arguments.tried:
                measure = partial(measure, selection=Selection.of(arguments))
            measured = measure(baseline) if benchmark.alternates else measure()
            if arguments.against and not benchmark.alternates and name not in WITHOUT_COMPARISON:
                log_progress(f"{name} at {baseline.revision} …")
                measured = baseline.add_to(measured, name, arguments.quick)
        except (AssertionError, LabError, OSError, subprocess.SubprocessError) as error:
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
