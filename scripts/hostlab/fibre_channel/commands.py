"""The subcommand `scripts/lab fc`, which operates the Fibre Channel SAN."""

import argparse
from typing import Any

from scripts.hostlab.errors import LabError
from scripts.hostlab.fibre_channel.lab import FcLab
from scripts.hostlab.fibre_channel.san import ALUA_STATES, FABRICS, LUN_MIB, FcSan, lun_wwid
from scripts.hostlab.lab import common_directory, found

_SWITCHES = {
    "stop": (FcSan.stop, "log array ports out, or take the links of host ports down"),
    "start": (FcSan.start, "undo `stop`"),
    "cut": (FcSan.cut, "drop all frames of ports, without a logout or a loss of link"),
    "mend": (FcSan.mend, "undo `cut`"),
}


def add_commands(commands: Any) -> None:
    """Add the subcommand to the result of `add_subparsers`."""
    fc = commands.add_parser("fc", help="operate the ports and LUNs of the Fibre Channel guests")
    fc.set_defaults(do=_run)
    actions = fc.add_subparsers(required=True, metavar="ACTION")
    actions.add_parser("ports", help="list the ports and their WWPNs").set_defaults(act=lambda san, _args: print_ports(san))
    for verb, (switch, text) in _SWITCHES.items():
        action = actions.add_parser(verb, help=text)
        action.add_argument("parts", nargs="+", metavar="PART", help="a port (c0a, n1b), a controller (c0), a host (n1) or a fabric (a)")
        action.set_defaults(switch=switch, act=lambda san, args: args.switch(san, *args.parts))
    mapping = actions.add_parser("map", help="export a LUN to all hosts, and create it if necessary")
    mapping.add_argument("lun", type=int, metavar="LUN")
    mapping.add_argument("size", type=int, nargs="?", default=LUN_MIB, metavar="MIB", help=f"the size of a new LUN (default {LUN_MIB})")
    mapping.set_defaults(act=_map)
    unmap = actions.add_parser("unmap", help="stop exporting a LUN")
    unmap.add_argument("lun", type=int, metavar="LUN")
    unmap.set_defaults(act=lambda san, args: san.unmap(args.lun))
    grow = actions.add_parser("grow", help="grow a LUN")
    grow.add_argument("lun", type=int, metavar="LUN")
    grow.add_argument("size", type=int, metavar="MIB")
    grow.set_defaults(act=lambda san, args: san.grow(args.lun, args.size))
    alua = actions.add_parser("alua", help="set the ALUA state of all LUNs on a controller")
    alua.add_argument("controller", choices=("c0", "c1"))
    alua.add_argument("state", choices=ALUA_STATES)
    alua.set_defaults(act=lambda san, args: san.set_alua_state(args.controller, args.state))


def print_ports(san: FcSan) -> None:
    """Print each port with its WWPN."""
    for port in sorted(san.ports(*FABRICS)):
        print(f"port {port}  {san.wwpn(port)}")


def print_lun(number: int) -> None:
    """Print a LUN with its WWID."""
    print(f"LUN {number}  {lun_wwid(number)}")


def _map(san: FcSan, args: argparse.Namespace) -> None:
    san.map(args.lun, args.size)
    print_lun(args.lun)


def _run(args: argparse.Namespace) -> int:
    lab = found(common_directory(), FcLab) if FcLab.is_in(common_directory()) else None
    if not isinstance(lab, FcLab):
        raise LabError("no Fibre Channel guest is running", "./scripts/lab up 2 --fc")
    try:
        args.act(lab.san, args)
    except OSError as error:
        raise LabError(f"a guest does not answer: {error}", "./scripts/lab down, and start the guests again") from error
    return 0
