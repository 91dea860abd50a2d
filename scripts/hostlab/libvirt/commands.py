"""The subcommand `libvirt` of `scripts/lab`."""

import argparse
import json
from typing import Any

from scripts.hostlab.booting.commands import find_target
from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import common_directory, found
from scripts.hostlab.libvirt.domain import Domain
from scripts.hostlab.libvirt.lab import LibvirtLab


def add_commands(commands: Any) -> None:
    """Add the subcommand to the result of `add_subparsers`."""
    parser = commands.add_parser("libvirt", help="use libvirt and os-brick in the guests of `up --libvirt`")
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    define = actions.add_parser("define", help="define a domain in guest N that writes to DISK every two seconds")
    define.add_argument("guest", type=int, metavar="N")
    define.add_argument("name", metavar="NAME")
    define.add_argument("disk", metavar="DISK", help="a device or an image file; its first two sectors are overwritten")
    define.add_argument("--error-policy", choices=("stop", "report"), default="stop", help="the reaction to an I/O error (default: stop)")
    define.set_defaults(do=_define)
    migrate = actions.add_parser("migrate", help="migrate a domain live from guest N to guest M")
    migrate.add_argument("guest", type=int, metavar="N")
    migrate.add_argument("destination", type=int, metavar="M")
    migrate.add_argument("name", metavar="NAME")
    migrate.add_argument("options", nargs=argparse.REMAINDER, metavar="OPTION …", help="more options for `virsh migrate`")
    migrate.set_defaults(do=_migrate)
    for verb in ("connect", "extend", "disconnect"):
        volume = actions.add_parser(verb, help=f"let os-brick in guest N {verb} a LUN of a target")
        volume.add_argument("guest", type=int, metavar="N")
        volume.add_argument("name", metavar="TARGET")
        volume.add_argument("lun", type=int, metavar="LUN")
        volume.set_defaults(do=_os_brick)
    grow = actions.add_parser("grow", help="grow a LUN on the array; this also restores all cut storage networks")
    grow.add_argument("name", metavar="TARGET")
    grow.add_argument("lun", type=int, metavar="LUN")
    grow.add_argument("mebibytes", type=int, metavar="MIB")
    grow.set_defaults(do=_grow)
    actions.add_parser("alerts", help="print the alerts that the agents have sent").set_defaults(do=_alerts)


def _lab() -> LibvirtLab:
    lab = found(common_directory(), LibvirtLab) if LibvirtLab.is_in(common_directory()) else None
    if not isinstance(lab, LibvirtLab):
        raise LabError("no guest with libvirt is running", "./scripts/lab up 2 --libvirt")
    return lab


def _define(args: argparse.Namespace) -> int:
    domain = Domain(args.name, args.disk, args.error_policy)
    _lab().host(args.guest).define(domain)
    print(f"{domain.name} is defined; once started, it logs its writes in {domain.serial_log}")
    return 0


def _migrate(args: argparse.Namespace) -> int:
    lab = _lab()
    lab.host(args.guest).migrate(args.name, lab.host(args.destination), *args.options)
    return 0


def _os_brick(args: argparse.Namespace) -> int:
    lab = _lab()
    result = lab.host(args.guest).os_brick(args.action, find_target(lab.array, args.name), args.lun)
    if result is not None:
        print(json.dumps(result))
    return 0


def _grow(args: argparse.Namespace) -> int:
    lab = _lab()
    lab.grow(find_target(lab.array, args.name), args.lun, args.mebibytes, lab.hosts)
    return 0


def _alerts(_args: argparse.Namespace) -> int:
    for alert in _lab().alerts():
        print(f"==== {alert['time']} {alert['subject']}\n{alert['text']}")
    return 0
