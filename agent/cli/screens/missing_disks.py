"""The lines that say why a node has no map for a LUN, or does not see it."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from store.errors import abbreviate_list
from store.wording import with_full_stop

if TYPE_CHECKING:
    from agent.responses.luns import AbsenceJson, NoMapJson, PortGapJson

_MAX_LISTED = 4


def no_map_lines(console: Console, entries: "Sequence[NoMapJson]", *, with_wwids: bool = False) -> list[str]:
    """Return a section with each explanation once. For several LUNs, a step has the placeholder WWID."""
    alike: dict[tuple[tuple[str, ...], str, str], list[NoMapJson]] = {}
    for entry in entries:
        alike.setdefault((tuple(entry["nodes"]), entry["message"], entry["general_hint"]), []).append(entry)
    lines: list[str] = []
    for (nodes, message, general_hint), luns in alike.items():
        subject = f"{abbreviate_list([lun['wwid'] for lun in luns], _MAX_LISTED)} on " if with_wwids else ""
        lines += _explanation(subject + ", ".join(nodes), message, luns[0]["hint"] if len(luns) == 1 else general_hint)
    return _section(console, "NO MAP", lines)


def absence_lines(console: Console, entries: "Sequence[AbsenceJson]", *, with_wwids: bool = False) -> list[str]:
    """Return a section with one explanation for each node."""
    lines: list[str] = []
    for entry in entries:
        subject = f"{abbreviate_list(entry['wwids'], _MAX_LISTED)} on " if with_wwids else ""
        lines += _explanation(subject + entry["node"], entry["message"], entry["hint"])
    return _section(console, "NOT VISIBLE", lines)


def port_gap_lines(console: Console, gaps: "Sequence[PortGapJson]") -> list[str]:
    """Return a section with the ports of the nodes that see no SAN LUN."""
    return _section(console, "NO SAN LUN", [line for gap in gaps for line in _explanation(gap["node"], gap["message"], gap["hint"])])


def _explanation(subject: str, message: str, hint: str) -> Iterator[str]:
    yield f"  {printable_line(f'{subject}: {message}')}."
    if hint:
        yield f"    {with_full_stop(printable_line(hint))}"


def _section(console: Console, title: str, lines: Sequence[str]) -> list[str]:
    return ["", console.paint(title, "bold"), *wrap_lines(console, lines)] if lines else []
