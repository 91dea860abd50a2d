"""The subcommand `scripts/lab nvme`, which operates the NVMe/TCP array."""

import argparse
from typing import Any

from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import common_directory, found
from scripts.hostlab.network import STORAGE_NETS
from scripts.hostlab.nvme.array import ADDRESSES, KEY, MAX_NAMESPACE_MIB, NvmeArray, host_nqn
from scripts.hostlab.nvme.lab import NvmeLab
from scripts.hostlab.nvme.target import ANA_STATES, LAB, NvmeTarget


def add_commands(commands: Any) -> None:
    """Add the subcommand to the result of `add_subparsers`."""
    nvme = commands.add_parser("nvme", help="operate the ports and namespaces of the NVMe guests' array")
    nvme.set_defaults(do=_run)
    actions = nvme.add_subparsers(dest="action", required=True, metavar="ACTION")
    subsystem = actions.add_parser("subsystem", help="create a subsystem")
    subsystem.add_argument("name", metavar="NAME")
    subsystem.add_argument("--namespaces", type=int, default=1, metavar="L", help="the number of namespaces (default 1)")
    subsystem.add_argument("--key", action="store_true", help="require DH-HMAC-CHAP, and another host NQN")

    def add_change(verb: str, text: str) -> Any:
        action = actions.add_parser(verb, help=text)
        action.add_argument("--subsystem", default=LAB.name, metavar="NAME", help=f"default: {LAB.name}")
        action.add_argument("--host", action="append", default=[], metavar="NAME", help="only for this host, such as n2; can be repeated")
        return action

    for verb, text in (("stop", "close the port on a storage network"), ("start", "undo `stop`")):
        add_change(verb, text).add_argument("port", choices=STORAGE_NETS)
    ana = add_change("ana", "set the ANA state of all namespaces on a port")
    ana.add_argument("port", choices=STORAGE_NETS)
    ana.add_argument("state", choices=ANA_STATES)
    for verb, text in (("add", "present a namespace, and create it if necessary"), ("remove", "withdraw a namespace; it keeps its data")):
        add_change(verb, text).add_argument("nsid", type=int, metavar="NSID")
    grow = add_change("grow", "enlarge a namespace")
    grow.add_argument("nsid", type=int, metavar="NSID")
    grow.add_argument("mebibytes", type=int, metavar="MIB", help=f"the new size, at most {MAX_NAMESPACE_MIB}")


def create_subsystem(array: NvmeArray, name: str, namespaces: int, *, keyed: bool = False) -> None:
    """Create a subsystem, and print what an admin needs to connect to it and to use its namespaces."""
    subsystem = array.add_subsystem(name, namespaces, keyed=keyed)
    print(f"subsystem {subsystem.nqn} at {' and '.join(ADDRESSES)}, TCP port {subsystem.service} (also for discovery)")
    print(f"  admits {', '.join(host_nqn(host, keyed=keyed) for host in array.hosts)}" + (f" with the key {KEY}" if keyed else ""))
    for nsid in range(1, namespaces + 1):
        print(f"  namespace {nsid}  {subsystem.wwid(nsid)}")


def _run(args: argparse.Namespace) -> int:
    lab = found(common_directory(), NvmeLab) if NvmeLab.is_in(common_directory()) else None
    if not isinstance(lab, NvmeLab):
        raise LabError("no NVMe guest is running", "./scripts/lab up 2 --nvme")
    try:
        if args.action == "subsystem":
            create_subsystem(lab.array, args.name, args.namespaces, keyed=args.key)
        else:
            _change(lab.array, args)
    except OSError as error:
        raise LabError(f"a guest does not answer: {error}", "./scripts/lab down, and start the guests again") from error
    return 0


def _change(array: NvmeArray, args: argparse.Namespace) -> None:
    subsystems = array.subsystems()
    if args.subsystem not in subsystems:
        raise LabError(f"there is no subsystem {args.subsystem!r}", f"the subsystems are: {', '.join(subsystems)}")
    subsystem = subsystems[args.subsystem]

    def work(target: NvmeTarget) -> None:
        if args.action in ("add", "remove"):
            target.set_namespace(args.nsid, enabled=args.action == "add")
        elif args.action == "grow":
            target.grow_namespace(args.nsid, args.mebibytes)
        elif args.action == "ana":
            target.set_ana_state(STORAGE_NETS[args.port], args.state)
        else:
            target.set_port(STORAGE_NETS[args.port], up=args.action == "start")

    array.change(subsystem, work, args.host)
    if args.action == "add":
        print(f"namespace {args.nsid}  {subsystem.wwid(args.nsid)}")
