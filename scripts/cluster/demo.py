"""The demo: a loopback cluster with simulated hosts, for exploring or for running the acceptance scenario."""

import argparse
import contextlib
import shutil
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

from scripts.cluster.nodes import Cluster, running
from scripts.cluster.san import SimulatedSan
from scripts.cluster.san_sample import add_luns, label_ports
from scripts.cluster.scenario import Scenario, load_sample, write_sample_luns
from scripts.cluster.setups.catalogue import SAS_PORTS_PER_CONTROLLER, SETUPS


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
    min_nodes = 3 if args.check else 1
    max_nodes = SAS_PORTS_PER_CONTROLLER if args.san == "direct-sas" else 32
    if not min_nodes <= args.nodes <= max_nodes:
        parser.error(f"--nodes must be between {min_nodes} and {max_nodes}")
    if args.san and args.san not in SETUPS:
        setups = "".join(f"\n  {name:14} {setup.__doc__}" for name, setup in SETUPS.items())
        parser.error(f"--san: unknown setup {args.san!r}. Use one of these:{setups}")
    directory = args.dir.absolute() if args.dir else Path(tempfile.mkdtemp(prefix="pathmesh-demo-"))
    directory.mkdir(parents=True, exist_ok=True)
    if any(directory.iterdir()):
        parser.error(f"--dir: {directory} is not empty")
    try:
        cluster = Cluster(directory, args.nodes, relayed=args.check, web=not args.check)
        if args.san is not None:
            passed = run_demo(cluster, SimulatedSan(directory, args.nodes, guests=True, setup=args.san))
        else:
            write_sample_luns(cluster, guests=args.guests)
            passed = run_acceptance(cluster) if args.check else run_demo(cluster)
    except (AssertionError, OSError) as error:
        print(f"demo: {error}", file=sys.stderr)
        passed = False
    if args.keep or not passed:
        print(f"demo: kept {directory}", file=sys.stderr)
    else:
        shutil.rmtree(directory, ignore_errors=True)
    return 0 if passed else 1


def run_acceptance(cluster: Cluster) -> bool:
    """Run the acceptance scenario and return whether it passed."""
    began = time.monotonic()
    with running(cluster):
        print(f"   {len(cluster.nodes)} nodes joined into one cluster  ({time.monotonic() - began:.1f} s)", flush=True)
        return Scenario(cluster).play(lambda line: print(line, flush=True))


def run_demo(cluster: Cluster, san: SimulatedSan | None = None) -> bool:
    """Start the cluster, load the sample configuration, print usage hints, and run until Ctrl-C."""
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stop.set())
    print(f"starting {len(cluster.nodes)} nodes …", file=sys.stderr, flush=True)
    if san:
        san.write()
    with running(cluster):
        if san:
            add_luns(cluster, san)
            label_ports(cluster, san)
        else:
            load_sample(cluster)
        first = cluster.nodes[0]
        print(first.run("status").stdout)
        print(first.run(*(("san", "ls") if san else ("matrix",))).stdout)
        print("Sockets and web pages:")
        for node in cluster.nodes:
            print(f"  {node.name}  {node.socket}  http://127.0.0.1:{node.web_port}/")
        print("\nOpen the first node's web page with this one-time link (`pathmesh web-login` creates another):")
        print(f"  {first.run('web-login', '--quiet').stdout.strip()}")
        print("\nRead the status as JSON, as a script would:")
        print(f"  curl --unix-socket {first.socket} http://localhost/v1/status")
        print("\nTry these commands in another terminal:")
        print(f"  export PATHMESH_SOCKET={first.socket} PATH={Path(sys.executable).parent}:$PATH")
        if san and san.setup:
            _print_setup_hints(san)
        elif san:
            print("  scripts/san fail CT0.FC0        # an array port. Also try a controller (CT0), a fabric (A) or a host port (n1-hba0).")
            print("  pathmesh status                 # names the cause")
            print("  pathmesh san ok-to-stop CT1     # is it safe to take the other controller down? Paths count after a minute.")
            print("  scripts/san restore")
            print("  scripts/san grow vm-01; pathmesh lun resize vm-01")
            print("  scripts/san export; pathmesh lun rescan")
        else:
            print("  pathmesh status; pathmesh lun ls; pathmesh matrix --watch")
            print("  # Fail a path on the last node. Use `reinstate` to restore it, `del` to remove it and `add` to add it again.")
            print(f"  scripts/ask-host {cluster.nodes[-1].host_socket} fail path sda")
        print("\nThe demo is running. Ctrl-C ends it.", flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            stop.wait()
    return True


def _print_setup_hints(san: SimulatedSan) -> None:
    """Print commands to try, and the wiring that an admin would look up on the array."""
    wiring = san.wiring
    print(f"  pathmesh san audit; pathmesh san ok-to-stop {san.array_ports[0].address}   # Paths count after a minute.")
    print(f"  scripts/san fail {wiring.controllers[0]}; pathmesh status; scripts/san restore")
    print("\nThe true wiring, with the names that scripts/san accepts:")
    for port in san.array_ports:
        facts = {
            "array": wiring.array_of(port.owner),
            "controller": port.owner,
            "fabric": port.fabric,
            "cabled to": port.cabled_to,
            "physical port": port.physical,
            "moves to": port.moves_to,
        }
        print(f"  {port.name}  {port.address}  " + ", ".join(f"{fact} {value}" for fact, value in facts.items() if value))
    print(f"  Host ports of n1: {', '.join(port.name for port in san.host_ports('n1'))}")


if __name__ == "__main__":
    sys.exit(main())
