"""The command behind `scripts/lab`."""

import argparse
import functools
import shlex
import sys

from scripts.hostlab import image, qemu
from scripts.hostlab.booting import commands as booting_commands
from scripts.hostlab.booting import disk
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.checks.acceptance import run_lab_scenario
from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import MAX_GUESTS, Lab, common_directory, found
from scripts.hostlab.node import Node, each, make_cluster

NAMESPACE = "pathmesh-lab"


def main() -> int:
    """Run the subcommand and return the exit status."""
    parser = argparse.ArgumentParser(
        prog="scripts/lab", description="The real host in User-Mode Linux guests. See docs/internals/testing.md."
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    build = commands.add_parser("build", help="build the images, if they are not there")
    only = build.add_mutually_exclusive_group()
    only.add_argument("--release", choices=image.RELEASES, help="only the one with the tools of this release of Debian")
    only.add_argument("--nvme", action="store_true", help="build the QEMU image for the NVMe test instead")
    build.add_argument("--booting", action="store_true", help="also build the guests that boot like real hosts")
    build.set_defaults(do=_build)
    up = commands.add_parser("up", help="boot guests 1 to N")
    up.add_argument("guests", type=int, metavar="N")
    up.add_argument("--luns", type=int, default=2, metavar="L", help="LUNs with two ALUA paths each in every guest (default 2)")
    up.add_argument("--release", choices=image.RELEASES, default="", help="whose tools they have (default: this machine's)")
    up.add_argument("--booting", action="store_true", help="boot like real hosts; the LUNs are on an iSCSI target outside the guests")
    up.set_defaults(do=_up)
    run = commands.add_parser("run", help="run a command in guest N; its output and exit status are passed on")
    run.add_argument("--timeout", type=float, default=120.0, metavar="SECONDS")
    run.add_argument("guest", type=int, metavar="N")
    run.add_argument("words", nargs=argparse.REMAINDER, metavar="COMMAND …", help="several words, or one word with a line of shell")
    run.set_defaults(do=_run)
    cluster = commands.add_parser("cluster", help="start the agent in every guest and join them into one cluster")
    cluster.add_argument("--mode", choices=("manage", "monitor"), default="manage", help="the mode of all nodes (default: manage)")
    cluster.set_defaults(do=_cluster)
    booting_commands.add_commands(commands)
    commands.add_parser("status", help="which guests run").set_defaults(do=_status)
    commands.add_parser("down", help="end the guests and remove their networks and disks").set_defaults(do=_down)
    commands.add_parser("scenario", help="the acceptance scenario on three guests of its own").set_defaults(do=_scenario)
    args = parser.parse_args()
    try:
        return int(args.do(args))
    except LabError as error:
        print(f"lab: {error}", file=sys.stderr)
        return 1
    except AssertionError as error:
        print(f"lab: {error}", file=sys.stderr)
        return 1


def _build(args: argparse.Namespace) -> int:
    say = functools.partial(print, flush=True)
    releases = [args.release] if args.release else image.RELEASES
    if args.nvme:
        qemu.build(say)
    if args.booting:
        disk.build(releases, say)
    elif not args.nvme:
        image.build(releases, say)
    return 0


def _up(args: argparse.Namespace) -> int:
    if not 1 <= args.guests <= MAX_GUESTS:
        raise LabError(f"{args.guests} guests: from 1 to {MAX_GUESTS}")
    if found(common_directory()) is not None:
        raise LabError("the lab is up already", "./scripts/lab down")
    lab = (BootingLab if args.booting else Lab)(common_directory(), NAMESPACE, args.release)
    lab.up([f"n{number}" for number in range(1, args.guests + 1)])
    if isinstance(lab, BootingLab):
        booting_commands.print_target(lab.array.add_target("lab", args.luns), args.luns)
    elif args.luns:
        each([Node(guest) for guest in lab.guests], lambda node: node.san.up(args.luns))
    print(f"{len(lab.guests)} guests run; try: ./scripts/lab run 1 multipathd show paths")
    return 0


def _run(args: argparse.Namespace) -> int:
    if not args.words:
        raise LabError("no command", "./scripts/lab run 1 multipath -ll")
    guest = _running_lab().guest(args.guest)
    try:
        result = guest.run(args.words if len(args.words) > 1 else args.words[0], check=False, seconds=args.timeout)
    except OSError as error:
        raise LabError(f"guest {guest.name} does not answer: {error}") from error
    sys.stdout.write(result.out)
    sys.stderr.write(result.err)
    return result.code if result.code >= 0 else 128 - result.code


def _cluster(args: argparse.Namespace) -> int:
    lab = _running_lab()
    make_cluster([*lab.hosts] if isinstance(lab, BootingLab) else [Node(guest) for guest in lab.guests], mode=args.mode)
    print(lab.guests[0].run(["pathmesh", "status"]).out, end="")
    return 0


def _status(_args: argparse.Namespace) -> int:
    lab = found(common_directory())
    if lab is None:
        print("the lab is down")
        return 3
    for guest in lab.guests:
        state = f"pid {guest.pid}" if guest.alive() else "ended"
        print(f"{guest.number}  {guest.name}  {state}  {shlex.quote(str(guest.directory))}")
    return 0


def _down(_args: argparse.Namespace) -> int:
    lab = found(common_directory(), _kind())
    if lab is None:
        lab = _kind()(common_directory(), NAMESPACE)
    lab.down()
    return 0


def _scenario(_args: argparse.Namespace) -> int:
    return 0 if run_lab_scenario(lambda line: print(line, flush=True)) else 1


def _kind() -> type[Lab]:
    return BootingLab if BootingLab.is_in(common_directory()) else Lab


def _running_lab() -> Lab:
    lab = found(common_directory(), _kind())
    if lab is None:
        raise LabError("the lab is down", "./scripts/lab up 3")
    return lab


if __name__ == "__main__":
    sys.exit(main())
