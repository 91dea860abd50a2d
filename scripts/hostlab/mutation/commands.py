"""The subcommands of `scripts/lab` for mutation testing."""

import argparse
import functools
import signal
import tempfile
from pathlib import Path
from typing import Any

from scripts.hostlab.cache import TREE
from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import NAMESPACE, common_directory, copy_guest_scripts, found
from scripts.hostlab.mutation import disks, prepared, runner, table
from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.lab import MutantLab
from scripts.hostlab.mutation.results import Missing
from scripts.hostlab.mutation.rounds import Round
from scripts.hostlab.mutation.scoring import Score
from scripts.hostlab.mutation.setups import HOSTS


def add_commands(commands: Any) -> None:
    """Add the subcommands to the result of `add_subparsers`."""
    mutants = commands.add_parser("mutants", help="compare the audit of mutated hosts with real reboots, in guests of its own")
    mutants.add_argument("--seed", type=int, default=1, help="selects the mutants (default 1)")
    mutants.add_argument("--count", type=_at_least(0), default=10, help="the number of mutants (default 10)")
    mutants.add_argument("--guests", type=_at_least(1), default=2, help="the number of guests at a time (default 2)")
    mode = mutants.add_mutually_exclusive_group()
    again = "repeat the audits that other code has made, but no reboot: all, or those of these mutants and network managers"
    mode.add_argument("--again", nargs="*", type=_mutant_or_manager, metavar="N|MANAGER", help=again)
    mode.add_argument("--recorded", action="store_true", help="only print the results that are recorded")
    mutants.add_argument("--results", type=Path, default=TREE / "build/mutants", metavar="DIR", help="default: build/mutants")
    mutants.set_defaults(do=_mutants)
    host = commands.add_parser("mutant-host", help="boot a host with the setups of `mutants` as booting guest 1")
    which = host.add_mutually_exclusive_group(required=True)
    which.add_argument("--network", choices=[manager.value for manager in Manager], help="the unchanged host with this network manager")
    which.add_argument("--mutant", type=_at_least(1), metavar="N", help="the host with only this mutant, before its reboot")
    host.add_argument("--seed", type=int, default=1, help="the seed of the mutant's run (default 1)")
    host.set_defaults(do=_host)


def _at_least(lowest: int) -> Any:
    def number(text: str) -> int:
        if int(text) < lowest:
            raise argparse.ArgumentTypeError(f"{text} is less than {lowest}")
        return int(text)

    return number


def _mutant_or_manager(text: str) -> int | Manager:
    if text.isdecimal():
        return int(text)
    if text not in list(Manager):
        raise argparse.ArgumentTypeError(f"{text} is neither the number of a mutant nor one of {', '.join(Manager)}")
    return Manager(text)


def _recorded(args: argparse.Namespace) -> int:
    reviewed = runner.review_run(args.seed, args.count, args.results)
    scores, missing = [item for item in reviewed if isinstance(item, Score)], [item for item in reviewed if isinstance(item, Missing)]
    print("\n".join([table.render(scores), *(f"- not played: {item.round.name}" for item in missing)]))
    return 1 if missing or table.faults(scores) else 0


def _mutants(args: argparse.Namespace) -> int:
    if args.recorded:
        return _recorded(args)
    say = functools.partial(print, flush=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The running rounds then end, and remove their guests.
    scores = runner.run_mutants(args.seed, args.count, args.results, say, guests=args.guests, again=args.again)
    print(f"\n{table.render(scores)}")
    return 1 if table.faults(scores) else 0


def _host(args: argparse.Namespace) -> int:
    if found(common_directory()) is not None:
        raise LabError("the lab is up already", "./scripts/lab down")
    with tempfile.TemporaryDirectory(prefix="pathmesh-mutants-") as temporary:
        work, share = Path(temporary), Path(temporary) / "share"
        copy_guest_scripts(share)
        of = runner.find_mutant(args.seed, args.mutant, work, share) if args.mutant else Round(Manager(args.network))
        prepared.prepare(of.manager, work / of.manager, share)
    lab = MutantLab(common_directory(), NAMESPACE, disks.RELEASE)
    lab.start(HOSTS[of.manager], prepared.directory_of(of.manager))
    lab.machine.run("install /lab/guest/pathmesh /usr/bin/")  # `reinstall` replaces it with the package.
    runner.set_up(lab, of)
    for mutant in of.mutants:
        print(f"mutant {mutant.number}: {mutant.change}")
    print(f"the host has {of.manager} and the setups {', '.join(of.setups)}; try: ./scripts/lab run 1 pathmesh audit --local --strict")
    return 0
