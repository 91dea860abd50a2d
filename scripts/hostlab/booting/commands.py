"""The subcommands of `scripts/lab` that only booting guests have."""

import argparse
from collections.abc import Callable
from typing import Any

from scripts.hostlab.booting.array import PORTALS, Array, Target
from scripts.hostlab.booting.host import Boot
from scripts.hostlab.booting.lab import BootingLab
from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import Lab, common_directory, found
from scripts.hostlab.network import STORAGE_NETS
from scripts.hostlab.nvme.lab import NvmeLab


def add_commands(commands: Any, kind: Callable[[], type[Lab]]) -> None:
    """Add the subcommands to the result of `add_subparsers`. `kind` returns the class of the running lab."""
    reboot = commands.add_parser("reboot", help="reboot booting guest N; the exit status is 1 if it ends in emergency mode")
    reboot.add_argument("guest", type=int, metavar="N")
    reboot.add_argument("--power-cut", action="store_true", help="skip the shutdown")
    reboot.set_defaults(do=_reboot, kind=kind)
    target = commands.add_parser("target", help="create an iSCSI target for the booting guests")
    target.add_argument("name", metavar="NAME")
    target.add_argument("--luns", type=int, default=1, metavar="L", help="the number of LUNs (default 1)")
    target.add_argument("--chap", nargs=2, metavar=("USER", "SECRET"), help="require these credentials")
    target.add_argument("--initiator", action="append", default=[], metavar="IQN", help="refuse other initiators; can be repeated")
    target.set_defaults(do=_target, kind=kind)
    for verb, text in (("map", "export a LUN of a target"), ("unmap", "stop exporting a LUN of a target")):
        mapping = commands.add_parser(verb, help=text)
        mapping.add_argument("name", metavar="NAME")
        mapping.add_argument("lun", type=int, metavar="LUN")
        mapping.set_defaults(do=_mapping, kind=kind)
    for verb, text in (("cut", "disconnect booting guest N from a storage network"), ("restore", "undo `cut`")):
        link = commands.add_parser(verb, help=text)
        link.add_argument("guest", type=int, metavar="N")
        link.add_argument("net", choices=STORAGE_NETS)
        link.set_defaults(do=_link, kind=kind)


def _lab(args: argparse.Namespace) -> BootingLab | NvmeLab:
    lab = found(common_directory(), args.kind())
    if not isinstance(lab, BootingLab | NvmeLab):
        raise LabError("no booting guest is running", "./scripts/lab up 1 --booting")
    return lab


def _iscsi_array(args: argparse.Namespace) -> Array:
    lab = _lab(args)
    if not isinstance(lab, BootingLab):
        raise LabError("the NVMe guests have no iSCSI array", "./scripts/lab nvme --help")
    return lab.array


def _reboot(args: argparse.Namespace) -> int:
    lab = _lab(args)
    guest = lab.host(args.guest).guest
    try:
        guest.restart(power_cut=args.power_cut)
    except OSError as error:
        raise LabError(f"guest {guest.name} does not answer: {error}", f"./scripts/lab reboot {guest.number} --power-cut") from error
    finally:
        # Another command may have rebooted another guest in the meantime.
        lab = _lab(args)
        lab.guests[guest.number - 1] = guest
        lab.save_state()
    reached = guest.wait_booted()
    print(f"{guest.name} has reached {reached}.target")
    return 0 if reached is Boot.MULTI_USER else 1


def _target(args: argparse.Namespace) -> int:
    chap = (args.chap[0], args.chap[1]) if args.chap else None
    print_target(_iscsi_array(args).add_target(args.name, args.luns, chap=chap, initiators=args.initiator), args.luns)
    return 0


def print_target(target: Target, luns: int) -> None:
    """Print what an admin needs to log in to a target and to use its LUNs."""
    print(f"target {target.iqn} at {' and '.join(PORTALS)}")
    for lun in range(1, luns + 1):
        print(f"  LUN {lun}  {target.wwid(lun)}")


def find_target(array: Array, name: str) -> Target:
    """Return the target with this name. Raises LabError if there is none."""
    targets = array.targets()
    if name not in targets:
        raise LabError(f"there is no target {name!r}", f"the targets are: {', '.join(targets) or 'none'}")
    return targets[name]


def _mapping(args: argparse.Namespace) -> int:
    array = _iscsi_array(args)
    change = array.map if args.command == "map" else array.unmap
    change(find_target(array, args.name), args.lun)
    return 0


def _link(args: argparse.Namespace) -> int:
    host = _lab(args).host(args.guest)
    change = host.cut if args.command == "cut" else host.restore
    change(STORAGE_NETS[args.net])
    return 0
