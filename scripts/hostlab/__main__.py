"""The command behind `scripts/lab`."""

import argparse
import functools
import shlex
import subprocess
import sys

from scripts.hostlab import capture, image, qemu
from scripts.hostlab.booting import commands as booting_commands
from scripts.hostlab.booting import disk
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.checks.acceptance import run_lab_scenario
from scripts.hostlab.errors import LabError
from scripts.hostlab.fibre_channel import commands as fc_commands
from scripts.hostlab.fibre_channel.lab import FcLab
from scripts.hostlab.lab import MAX_GUESTS, NAMESPACE, Lab, common_directory, found
from scripts.hostlab.libvirt import commands as libvirt_commands
from scripts.hostlab.libvirt import disk as libvirt_disk
from scripts.hostlab.libvirt.lab import LibvirtLab
from scripts.hostlab.mutation import commands as mutation_commands
from scripts.hostlab.mutation import disks as mutation_disks
from scripts.hostlab.mutation.lab import MutantLab
from scripts.hostlab.node import Node, each, make_cluster
from scripts.hostlab.nvme import commands as nvme_commands
from scripts.hostlab.nvme.lab import NvmeLab


def main() -> int:
    """Run the subcommand and return the exit status."""
    parser = argparse.ArgumentParser(prog="scripts/lab", description="The real host in guests. See scripts/hostlab/README.md.")
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    build = commands.add_parser("build", help="build the images, if they are not there")
    only = build.add_mutually_exclusive_group()
    only.add_argument("--release", choices=image.RELEASES, help="only the one with the tools of this release of Debian")
    only.add_argument("--qemu", "--nvme", action="store_true", help="build the QEMU image for Fibre Channel and NVMe instead")
    build.add_argument("--booting", action="store_true", help="also build the guests that boot like real hosts")
    build.add_argument("--mutants", action="store_true", help="build the booting guests for mutation testing instead")
    build.add_argument("--libvirt", action="store_true", help="build the booting guest with libvirt, QEMU and os-brick instead")
    build.set_defaults(do=_build)
    up = commands.add_parser("up", help="boot guests 1 to N")
    up.add_argument("guests", type=int, metavar="N")
    up.add_argument("--luns", type=int, default=2, metavar="L", help="the number of LUNs that every guest sees (default 2)")
    up.add_argument("--release", choices=image.RELEASES, default="", help="whose tools they have (default: this machine's)")
    kind = up.add_mutually_exclusive_group()
    kind.add_argument("--fc", action="store_true", help="boot Debian 13 under QEMU; the LUNs are on a Fibre Channel array in guest N+1")
    kind.add_argument("--booting", action="store_true", help="boot like real hosts; the LUNs are on an iSCSI target outside the guests")
    kind.add_argument("--nvme", action="store_true", help="boot like real hosts under QEMU, with namespaces on an NVMe/TCP array")
    kind.add_argument("--libvirt", action="store_true", help="like --booting, with Debian 13, libvirt, QEMU and os-brick")
    up.set_defaults(do=_up)
    run = commands.add_parser("run", help="run a command in guest N; its output and exit status are passed on")
    run.add_argument("--timeout", type=float, default=120.0, metavar="SECONDS")
    run.add_argument("guest", type=int, metavar="N")
    run.add_argument("words", nargs=argparse.REMAINDER, metavar="COMMAND …", help="several words, or one word with a line of shell")
    run.set_defaults(do=_run)
    client = commands.add_parser("pathmesh", help="run a pathmesh command on this machine, connected to the agent of guest N")
    client.add_argument("guest", type=int, metavar="N")
    client.add_argument("words", nargs=argparse.REMAINDER, metavar="ARGUMENT …")
    client.set_defaults(do=_pathmesh)
    cluster = commands.add_parser("cluster", help="start the agent in every guest and join them into one cluster")
    cluster.add_argument("--mode", choices=("manage", "monitor"), default="manage", help="the mode of all nodes (default: manage)")
    cluster.set_defaults(do=_cluster)
    commands.add_parser("reinstall", help="upgrade booting or QEMU guests to the current code").set_defaults(do=_reinstall)
    booting_commands.add_commands(commands, _kind)
    fc_commands.add_commands(commands)
    nvme_commands.add_commands(commands)
    libvirt_commands.add_commands(commands)
    mutation_commands.add_commands(commands)
    commands.add_parser("status", help="which guests run").set_defaults(do=_status)
    commands.add_parser("down", help="end the guests and remove their networks and disks").set_defaults(do=_down)
    commands.add_parser("scenario", help="the acceptance scenario on three guests of its own").set_defaults(do=_scenario)
    captures = commands.add_parser("capture", help="record the sysfs trees in tests/data/sysfs again, in guests of its own")
    captures.add_argument("transport", choices=capture.TRANSPORTS)
    captures.set_defaults(do=_capture)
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
    if args.qemu:
        qemu.build(say)
    if args.mutants:
        mutation_disks.build(say)
    if args.libvirt:
        libvirt_disk.build(say)
    if args.booting:
        disk.build(releases, say)
    elif not (args.qemu or args.mutants or args.libvirt):
        image.build(releases, say)
    return 0


def _up(args: argparse.Namespace) -> int:
    if not 1 <= args.guests <= MAX_GUESTS:
        raise LabError(f"{args.guests} guests: from 1 to {MAX_GUESTS}")
    if found(common_directory()) is not None:
        raise LabError("the lab is up already", "./scripts/lab down")
    if (args.fc or args.nvme) and args.release not in ("", qemu.RELEASE):
        raise LabError(f"the QEMU guests have only the release {qemu.RELEASE}")
    options = {FcLab: args.fc, NvmeLab: args.nvme, LibvirtLab: args.libvirt, BootingLab: args.booting}
    kind = next((kind for kind, is_chosen in options.items() if is_chosen), Lab)
    lab = kind(common_directory(), NAMESPACE, args.release)
    lab.up([f"n{number}" for number in range(1, args.guests + 1)], systemd=args.fc)
    if isinstance(lab, FcLab):
        lab.connect(args.luns)
        fc_commands.print_ports(lab.san)
        for number in range(args.luns):
            fc_commands.print_lun(number)
    elif isinstance(lab, NvmeLab):
        nvme_commands.create_subsystem(lab.array, "lab", args.luns)
    elif isinstance(lab, BootingLab):
        booting_commands.print_target(lab.array.add_target("lab", args.luns), args.luns)
    elif args.luns:
        each([Node(guest) for guest in lab.guests], lambda node: node.san.up(args.luns))
    example = "nvme list-subsys" if args.nvme else "multipathd show paths"
    print(f"{len(lab.guests)} guests run; try: ./scripts/lab run 1 {example}")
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


def _pathmesh(args: argparse.Namespace) -> int:
    lab = _running_lab()
    if isinstance(lab, BootingLab):
        raise LabError("a booting guest runs its own client", f"./scripts/lab run {args.guest} pathmesh status")
    with qemu.outside_client(lab.guest(args.guest)) as client:
        return subprocess.run([*client, *args.words], check=False).returncode


def _reinstall(_args: argparse.Namespace) -> int:
    lab = _running_lab()
    if not isinstance(lab, BootingLab | qemu.QemuLab):
        raise LabError("these guests keep the code that they were started with", "./scripts/lab down, and start them again")
    lab.reinstall()
    return 0


def _cluster(args: argparse.Namespace) -> int:
    lab = _running_lab()
    nodes: list[Node] = [*lab.hosts] if isinstance(lab, BootingLab | qemu.QemuLab) else [Node(guest) for guest in lab.guests]
    make_cluster(nodes, mode=args.mode)
    print(nodes[0].run("status").out, end="")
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


def _capture(args: argparse.Namespace) -> int:
    capture.capture(args.transport, functools.partial(print, flush=True))
    return 0


def _kind() -> type[Lab]:
    return next((kind for kind in (FcLab, NvmeLab, MutantLab, LibvirtLab, BootingLab) if kind.is_in(common_directory())), Lab)


def _running_lab() -> Lab:
    lab = found(common_directory(), _kind())
    if lab is None:
        raise LabError("the lab is down", "./scripts/lab up 3")
    return lab


if __name__ == "__main__":
    sys.exit(main())
