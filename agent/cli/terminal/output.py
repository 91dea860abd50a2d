"""Formatting of results: aligned tables, TSV and CSV, colours, sizes and ages. This module does no I/O."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from store.durations import format_duration
from store.errors import amount, format_author, redact_tokens
from store.text_decoding import escape_undecoded_bytes, is_visible_char

if TYPE_CHECKING:
    from agent.responses.config import SiblingJson
    from agent.responses.history import EditJson, RolloutJson
    from agent.responses.tasks import TaskJson


class ColouredCell(NamedTuple):
    """A table cell with the state or role that determines its colour."""

    text: str
    role: str


TableCell = str | ColouredCell


def state_cell(state: str) -> ColouredCell:
    """Return a table cell that shows a state in that state's colour."""
    return ColouredCell(state, state)


class FormattedValue(str):
    """A value formatted for people. TSV output uses `raw` instead."""

    raw: str

    def __new__(cls, text: str, raw: object) -> "FormattedValue":
        value = super().__new__(cls, text)
        value.raw = str(raw)
        return value


MISSING = FormattedValue("-", "")
"""The table cell for a value that is unknown or not set."""

_GREEN, _YELLOW, _RED, _DIM, _BOLD = "32", "33", "31", "2", "1"
_COLORS: Mapping[str, str] = {
    **dict.fromkeys(("healthy", "online", "in-sync", "held", "monitor", "full", "info"), _GREEN),
    **dict.fromkeys(("degraded", "pending", "unknown", "suspect", "reduced", "teardown", "warning"), _YELLOW),
    **dict.fromkeys(("failed", "missing", "partial", "offline", "single", "none", "error"), _RED),
    **dict.fromkeys(("absent", "unused", "unexpected", "left", "retired", "not-applicable", "dim"), _DIM),
    "bold": _BOLD,
}

LUN_SEVERITY = ("failed", "partial", "degraded", "unknown", "pending", "healthy", "unused")
"""LUN and cluster states, worst first."""

CELL_SEVERITY = ("failed", "missing", "degraded", "unknown", "pending", "unexpected", "healthy", "absent")
"""Cell states, worst first."""


def paint(text: str, role: str) -> str:
    """Return `text` in the colour of `role`, or unchanged if the role has no colour."""
    code = _COLORS.get(role)
    return f"\x1b[{code}m{text}\x1b[0m" if code and text else text


def clip_line(line: str, width: int) -> str:
    """Truncate a line, which may contain colour codes, to `width` columns. `>` marks the cut."""
    characters = [match for match in re.finditer(r"\x1b\[\d+m|(.)", line) if match[1]]
    if len(characters) <= width:
        return line
    head = line[: characters[width - 1].start()]
    return head + ("\x1b[0m>" if "\x1b" in head else ">")


def printable(text: str) -> str:
    """Escape all characters that could move the cursor or hide text (control characters and bidi marks).

    Vendor names, aliases and reasons come from other nodes and from arrays, so they must not be able to control the terminal.
    """
    if text.isprintable():
        return text
    return "".join(c if is_visible_char(c) else c.encode("unicode_escape", "surrogatepass").decode() for c in escape_undecoded_bytes(text))


def printable_line(text: str) -> str:
    """Return `text` as one printable line, with the secrets of join tokens masked.

    Spaces within a line are preserved, because they may be part of a name.
    """
    # The lookbehind keeps the search from starting again at every space of a long run.
    return printable(re.sub(r"(?<!\s)\s*[\r\n]\s*", " ", redact_tokens(text.strip())))


def format_table(header: Sequence[str], rows: Iterable[Sequence[TableCell]], *, color: bool, indent: str = "") -> list[str]:
    """Return the lines of a table. Columns are as wide as their widest cell and two spaces apart, with no trailing spaces."""
    rows = list(rows)
    plain = [[printable(_cell_text(cell)) for cell in row] for row in rows]
    roles = [[cell.role if isinstance(cell, ColouredCell) else "" for cell in row] for row in rows]
    widths = [len(title) for title in header]
    for row in plain:
        widths = [max(width, len(text)) for width, text in zip(widths, row, strict=True)]
    titles = indent + "  ".join(title.ljust(width) for title, width in zip(header, widths, strict=True)).rstrip()
    lines = [paint(titles, "bold") if color else titles] if any(header) else []
    for row, row_roles in zip(plain, roles, strict=True):
        padded = [text.ljust(width) for text, width in zip(row, widths, strict=True)]
        last = max((i for i, text in enumerate(row) if text), default=0)
        cells = [
            paint(text.rstrip(" "), role) + " " * (len(text) - len(text.rstrip(" "))) if color else text
            for text, role in zip(padded[: last + 1], row_roles, strict=False)
        ]
        lines.append(indent + "  ".join(cells).rstrip())
    return lines


def format_records(header: Sequence[str], rows: Iterable[Sequence[TableCell]], *, csv: bool = False) -> Iterator[str]:
    """Yield the lines of a TSV or CSV document: the header, then raw values. Tabs and newlines are escaped, and missing values are empty.

    A title that is a FormattedValue keeps its raw name here, so that a column can be renamed for people without breaking scripts.
    """

    def line(values: Iterable[str]) -> str:
        return ",".join(map(_csv_field, values)) if csv else "\t".join(values)

    yield line((title.raw if isinstance(title, FormattedValue) else title).lower().replace(" ", "_") for title in header)
    for row in rows:
        yield line(printable(text.raw if isinstance(text, FormattedValue) else text) for text in map(_cell_text, row))


def _csv_field(text: str) -> str:
    """Return a printable text as a field of RFC 4180, with an apostrophe wherever a spreadsheet could see the start of a formula."""
    if re.fullmatch(r"-?[0-9]+(\.[0-9]+)?", text):
        return text
    # In many locales, a spreadsheet starts a new cell at each semicolon, even within these quotes.
    text = re.sub(r"""(?:^|(?<=;))(?=[\s"]*[-=+@\uff0d\uff1d\uff0b\uff20])""", "'", text)
    if re.search(r'[",; ]', text):
        return '"' + text.replace('"', '""') + '"'
    return text


def format_size(size: int | None) -> str:
    """Format a size in bytes with a binary unit and at most one decimal, or as `-` if it is unknown."""
    if size is None or size <= 0:
        return MISSING
    value = float(size)
    for unit in ("B", "KiB", "MiB", "GiB", "TiB"):
        if value < 1024:
            return FormattedValue(f"{value:.1f}".removesuffix(".0") + f" {unit}", size)
        value /= 1024
    return FormattedValue(f"{value:.1f}".removesuffix(".0") + " PiB", size)


def format_array(entry: Mapping[str, object]) -> str:
    """Return the vendor and product of a LUN, or an empty string if both are unknown."""
    return " ".join(str(entry[name]).strip() for name in ("vendor", "product") if entry.get(name))


def format_reason(edit: "EditJson | RolloutJson | SiblingJson | TaskJson") -> str:
    """Return `: "reason"` for an edit, or an empty string if it has no reason."""
    return f': "{printable_line(edit["reason"])}"' if edit["reason"] else ""


def format_edit_author(edit: "EditJson | RolloutJson | SiblingJson") -> str:
    """Return the node and the user who made an edit."""
    return printable(format_author(edit["author"] or "?", edit["person"]))


def format_age(seconds: float | None) -> str:
    """Format an age in seconds with a suitable unit, or as `-` if it is unknown."""
    if seconds is None:
        return MISSING
    if seconds < 10:
        return FormattedValue(f"{seconds:.1f} s", seconds)
    return FormattedValue(format_duration(seconds), seconds)


def severity_rank(state: str, order: Sequence[str]) -> int:
    """Return the rank of a state in `order`. An unknown state from a newer agent ranks first, because it might be serious."""
    return order.index(state) if state in order else -1


def format_counts(counts: Mapping[str, int], order: Sequence[str]) -> str:
    """Format counts by state as `1 degraded, 3 healthy`: worst first, without zeros."""
    nonzero = sorted(((state, n) for state, n in counts.items() if n), key=lambda item: severity_rank(item[0], order))
    text = ", ".join(f"{n} {'down on some nodes' if state == 'partial' else state}" for state, n in nonzero)
    return FormattedValue(text or MISSING, ",".join(f"{state}={n}" for state, n in nonzero))


def more_nodes_line(count: int, unhealthy: int) -> str:
    """Return the summary line for the nodes that do not fit on the screen."""
    return f"and {amount(count, 'more node')}" + (f", {unhealthy} with problems" if unhealthy else "")


def short_digest(digest: str | None, length: int = 12) -> str:
    """Return the first characters of a digest or key, or `-` if there is none."""
    return FormattedValue(digest[:length], digest) if digest else MISSING


def format_value(value: object) -> str:
    """Format a JSON value for a table cell. An empty value becomes `-`, and lists are joined with commas."""
    if value is None or value == "":
        return MISSING
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, list | tuple):
        return ",".join(str(item) for item in value) or MISSING
    return str(value)


def _cell_text(cell: TableCell) -> str:
    return cell.text if isinstance(cell, ColouredCell) else cell


def format_edit(edit: object) -> str:
    """Format an edit's dot with an abbreviated actor."""
    actor, colon, counter = str(edit).partition(":")
    return f"{actor[:8]}{colon}{counter}"
