"""The command line of scripts/faults."""

import argparse
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from scripts.cluster.forked import ForkServer
from scripts.drills.catalogue import DRILLS, sample
from scripts.drills.drill import Drill
from scripts.drills.runner import drill_environment, run_drill


def main() -> int:
    """Run the selected drills and return the exit status."""
    parser = argparse.ArgumentParser(prog="scripts/faults", description="Inject faults into real agents on loopback.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="these faults (default: a sample)")
    parser.add_argument("--all", action="store_true", help="every fault")
    parser.add_argument("--list", action="store_true", help="list every fault with its guarantee, and exit")
    parser.add_argument("--seed", type=int, default=1, metavar="N", help="chooses the sample, and the victims (default 1)")
    parser.add_argument("--jobs", type=int, default=3, choices=range(1, 17), metavar="N", help="how many at a time (default 3)")
    options = parser.parse_args()
    if unknown := [name for name in options.names if name not in DRILLS]:
        parser.error(f"no such fault: {', '.join(unknown)}; see --list")
    if options.list:
        print("\n".join(f"{drill.number:2} {drill.name:20} {drill.promised}" for drill in DRILLS.values()))
        return 0
    selected = [drill for drill in DRILLS.values() if options.all or drill.name in options.names]
    # Only a sample forks its agents. Other runs measure an agent's real start and memory.
    server = None if selected else ForkServer(drill_environment())
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    root, status = Path(tempfile.mkdtemp(prefix="pathmesh-faults-")), 130
    try:
        status = run_drills(selected or sample(options.seed), root, options.seed, options.jobs, server)
    except KeyboardInterrupt:
        print("faults: interrupted", file=sys.stderr)
    finally:
        if server is not None:
            server.close()
    if status == 1:
        print(f"faults: kept {root}", file=sys.stderr)
    else:
        shutil.rmtree(root, ignore_errors=True)
    return status


def run_drills(drills: list[Drill], root: Path, seed: int, jobs: int, server: ForkServer | None = None) -> int:
    """Run the drills, printing a line as each one ends and then a summary. Return 1 if any drill failed."""
    started, stop, pool = time.monotonic(), threading.Event(), ThreadPoolExecutor(jobs)
    try:
        longest_first = sorted(drills, key=lambda drill: not drill.long)
        running = {pool.submit(run_drill, drill, root, seed, stop, server): drill for drill in longest_first}
        for future in as_completed(running):
            print(running[future].format_result(future.result()), flush=True)
    finally:
        stop.set()
        pool.shutdown(cancel_futures=True)
    outcomes = [future.result() for future in running]
    verdicts = ", ".join(f"{count} {verdict}" for verdict, count in Counter(outcome.verdict for outcome in outcomes).most_common())
    lost, counted = (
        sum(outcome.lost or 0 for outcome in outcomes),
        sum(outcome.acknowledged for outcome in outcomes if outcome.lost is not None),
    )
    print(f"{verdicts}; {lost} of {counted} acknowledged edits lost (seed {seed}, {time.monotonic() - started:.0f} s)")
    return int(any(outcome.failed for outcome in outcomes))


if __name__ == "__main__":
    sys.exit(main())
