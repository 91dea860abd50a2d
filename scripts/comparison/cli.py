"""The command line of scripts/compare."""

import argparse
import signal
import sys
import tempfile
import time
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from scripts.comparison.report import SHOWN_DIFFERENCES, Comparison
from scripts.comparison.rewording import without_words, write_reworded_copy
from scripts.comparison.scenarios.catalogue import SCENARIOS
from scripts.comparison.trees import playing
from scripts.revisions import CHECKOUT, extract_revision

REWORDED = "reworded"


def main(arguments: Sequence[str] | None = None) -> int:
    """Compare a revision with the work tree, and return the exit status."""
    parser = argparse.ArgumentParser(
        prog="scripts/compare",
        description="Play the same scenarios on a commit and on the work tree, in virtual time, and print how their answers differ.",
        epilog="Exit status: 0 no differences, 1 differences or a scenario that could not be compared, 2 usage error.",
    )
    parser.add_argument(
        "revision", nargs="?", metavar="REV", help=f"a commit, branch or tag; or {REWORDED}, for a copy with other words in all messages"
    )
    parser.add_argument("patterns", nargs="*", metavar="SCENARIO", help="a name, or a pattern such as 'nvme-*' (default: all scenarios)")
    parser.add_argument("--list", action="store_true", help="list the scenarios, and exit")
    parser.add_argument("--all", action="store_true", help=f"show all differences in full, instead of the first {SHOWN_DIFFERENCES}")
    options = parser.parse_intermixed_args(arguments)
    if options.list:
        print("\n".join(f"{scenario.name:20} {scenario.description}" for scenario in SCENARIOS.values()))
        return 0
    if options.revision is None:
        parser.error("name the commit to compare with, for example HEAD")
    for pattern in options.patterns:
        if not any(fnmatchcase(name, pattern) for name in SCENARIOS):
            parser.error(f"no scenario matches {pattern!r}. Run scripts/compare --list")
    names = [name for name in SCENARIOS if any(fnmatchcase(name, pattern) for pattern in options.patterns or ["*"])]

    # The name is short, because the directory contains sockets.
    with tempfile.TemporaryDirectory(prefix="cmp-") as directory:
        tree = Path(directory, "tree")
        try:
            if options.revision == REWORDED:
                write_reworded_copy(tree)
            else:
                extract_revision(options.revision, tree)
        except OSError as error:
            parser.error(str(error))
        comparison = compare({options.revision: tree, "the work tree": CHECKOUT}, names, Path(directory))
    print("\n".join(comparison.lines(show_all=options.all)))
    return 0 if comparison.is_equal else 1


def compare(trees: dict[str, Path], names: Sequence[str], directory: Path) -> Comparison:
    """Play the scenarios on two trees, the older one first in `trees`. The progress goes to standard error."""
    comparison, started = Comparison(*trees), time.monotonic()
    old_tree, new_tree = trees.values()
    print(f"Playing {len(names)} of {len(SCENARIOS)} scenarios on {' and '.join(trees)}.", file=sys.stderr)
    with playing(old_tree, names, directory / "old", directory) as old, playing(new_tree, names, directory / "new", directory) as new:
        for number, name in enumerate(names, start=1):
            recordings = [old.recording(name), new.recording(name)]
            result = comparison.add(name, *(map(without_words, recordings) if REWORDED in trees else recordings))
            print(f"{number:2}/{len(names)} {time.monotonic() - started:4.0f} s  {name:20} {result}", file=sys.stderr)
    return comparison


if __name__ == "__main__":
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        print("scripts/compare: interrupted", file=sys.stderr)
        sys.exit(130)
