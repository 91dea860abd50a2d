"""The demo: a loopback cluster with simulated hosts, for exploring or for running the acceptance scenario."""

import argparse
import contextlib
import os
import sys
import time
from functools import partial
from pathlib import Path

from agent.demo.directory import demo_directory
from agent.demo.run import announce, end_with, invalid_option, run_demo, until_interrupted
from agent.demo.setups.catalogue import SETUPS
from agent.demo.stop_signals import is_stop_requested, record_stop_signals
from scripts.cluster.forked import ForkingLauncher
from scripts.cluster.nodes import PATHMESH, Cluster, running
from scripts.cluster.scenario import Scenario, load_sample, write_sample_luns
from store.errors import PathmeshError
from store.shell import shell_command


def main() -> int:
    """Run the demo, or the acceptance scenario with --check, and return the exit status."""
    parser = argparse.ArgumentParser(
        prog="scripts/demo", description="Run Pathmesh agents on loopback, each with its own simulated multipathd."
    )
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--san",
        nargs="?",
        const="",
        metavar="NAME",
        help=f"Simulate a SAN with twelve LUNs and guests: two fabrics and two controllers, or one of these setups: {', '.join(SETUPS)}.",
    )
    mode.add_argument("--check", action="store_true", help="Run the acceptance scenario, print one line per step, and exit with 0 or 1.")
    parser.add_argument("--nodes", type=int, default=3, metavar="N", help="The number of nodes (default: 3).")
    parser.add_argument("--dir", type=Path, metavar="DIR", help="The directory for all files (default: a new temporary directory).")
    parser.add_argument("--guests", action="store_true", help="put simulated virtual machines and a container on the LUNs")
    parser.add_argument("--keep", action="store_true", help="Keep the directory when the demo ends.")
    args = parser.parse_args()
    if args.check and args.nodes < 3:
        parser.error("--check needs at least 3 nodes")
    if message := invalid_option(args.san or "", args.nodes):
        parser.error(message)
    if not args.check:
        record_stop_signals()
    try:
        with demo_directory(args.dir, args.nodes, keep=args.keep) as directory:
            if args.san is not None:
                print(f"In another terminal, first run: {shell_command('source', PATHMESH.with_name('activate'))}", flush=True)
                run_demo(directory, args.nodes, args.san, (str(PATHMESH),))
            else:
                cluster = Cluster(directory, args.nodes, relayed=args.check, web=not args.check)
                for node in cluster.nodes:
                    node.launcher = node.launcher._replace(before_exec=partial(end_with, os.getpid()))
                write_sample_luns(cluster, guests=args.guests)
                (run_acceptance if args.check else run_sample)(cluster)
    except (AssertionError, OSError, PathmeshError) as error:
        print(f"demo: {error}", file=sys.stderr)
        if isinstance(error, PathmeshError) and error.hint:
            print(f"  step: {error.hint}", file=sys.stderr)
        return 1
    return 0


def run_acceptance(cluster: Cluster) -> None:
    """Run the acceptance scenario. Raises AssertionError if it fails."""
    began, directory = time.monotonic(), cluster.nodes[0].directory.parent.resolve()
    for node in cluster.nodes:
        node.launcher = ForkingLauncher(*node.launcher)
    with contextlib.closing(ForkingLauncher.server), running(cluster):
        print(f"   {len(cluster.nodes)} nodes joined into one cluster in {directory}  ({time.monotonic() - began:.1f} s)", flush=True)
        if not Scenario(cluster).play(lambda line: print(line, flush=True)):
            raise AssertionError(f"kept {directory}")


def run_sample(cluster: Cluster) -> None:
    """Run the cluster with the two sample LUNs until Ctrl-C."""
    first, last = cluster.nodes[0], cluster.nodes[-1]
    hints = [
        f"  export PATHMESH_SOCKET={first.socket} PATH={PATHMESH.parent}:$PATH",
        "  pathmesh status; pathmesh lun ls; pathmesh matrix --watch",
        f"  curl --unix-socket {first.socket} http://localhost/v1/status",
        "  # Fail a path on the last node. Use `reinstate` to restore it, `del` to remove it and `add` to add it again.",
        f"  scripts/ask-host {last.host_socket} fail path sda",
    ]
    with until_interrupted(cluster):
        cluster.start()
        load_sample(cluster)
        cluster.report_exits()
        print(first.run("status").stdout)
        print(first.run("matrix").stdout)
        print("Sockets and web pages:")
        for node in cluster.nodes:
            print(f"  {node.name}  {node.socket}  http://127.0.0.1:{node.web_port}/")
        announce(cluster, "\n".join(hints))
        while not is_stop_requested():
            cluster.report_exits()
            time.sleep(0.2)


if __name__ == "__main__":
    sys.exit(main())
