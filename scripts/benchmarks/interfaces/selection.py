"""The options that narrow the benchmark `interfaces` to some rows and sizes."""

import argparse
import re
from typing import NamedTuple


class Size(NamedTuple):
    """The LUNs of a cluster, and the paths of each LUN on each node."""

    luns: int
    paths: int = 4

    def __str__(self) -> str:
        return f"{self.luns:,}" if self == Size(self.luns) else f"{self.luns:,}x{self.paths}"


class Selection(NamedTuple):
    """What to measure. Without `patterns`, that is every row."""

    patterns: tuple[re.Pattern[str], ...] = ()
    sizes: tuple[Size, ...] = (Size(100), Size(1_000))
    nodes: int = 3
    alone: bool = False
    only_list: bool = False

    @classmethod
    def of(cls, arguments: argparse.Namespace) -> "Selection":
        """Return the selection of a command line that has the options of `add_options`."""
        return cls(tuple(arguments.rows), arguments.sizes, arguments.nodes, arguments.alone, arguments.list)

    def includes(self, name: str) -> bool:
        """Return whether the row with this name is selected."""
        return not self.patterns or any(pattern.search(name) for pattern in self.patterns)


def add_options(parser: argparse.ArgumentParser) -> None:
    """Add the options of a `Selection`."""
    group = parser.add_argument_group("options of `interfaces`")
    group.add_argument("--rows", action="append", default=[], type=_pattern, metavar="REGEX", help="only these rows (repeatable)")
    group.add_argument("--sizes", default=Selection().sizes, type=_sizes, metavar="LUNS[xPATHS],…", help="default: 100,1000 with 4 paths")
    group.add_argument("--nodes", default=Selection().nodes, type=int, choices=(1, 2, 3), help="fewer nodes are set up faster")
    group.add_argument("--alone", action="store_true", help="measure no baseline")
    group.add_argument("--list", action="store_true", help="print the names of the rows, and measure nothing")


def _pattern(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is no regular expression: {error}") from None


def _sizes(text: str) -> tuple[Size, ...]:
    sizes = set()
    for word in text.split(","):
        match = re.fullmatch(r"([1-9][0-9]*)(?:x(4|8|16))?", word)
        if match is None:
            raise argparse.ArgumentTypeError(f"{word!r} is no size: specify LUNs with 4, 8 or 16 paths, such as 1000 or 2500x8")
        sizes.add(Size(*(int(number) for number in match.groups() if number)))
    return tuple(sorted(sizes))
