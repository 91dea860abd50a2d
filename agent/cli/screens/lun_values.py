"""The options in `pathmesh lun show`: the value that each has now, its source, and the nodes on which it differs."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePath
from typing import TYPE_CHECKING

from agent.base.value_sources import VALUE_SOURCES
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import ColouredCell, TableCell, printable_line
from store.errors import abbreviate_list
from store.grouping import group_by

if TYPE_CHECKING:
    from agent.responses.status import LunValueJson

_UNKNOWN = ColouredCell("unknown", "unknown")
_NODES_SHOWN = 4


def value_lines(console: Console, options: Mapping[str, str], values: "Sequence[LunValueJson] | None") -> list[str]:
    """Return the table of values after an empty line. `options` are the LUN's own. Without `values`, only those are listed."""
    if values is None:
        return ["", *console.wrapped_table(("OPTION", "VALUE"), sorted(_without_key(options).items()))] if options else []
    lines = ["", *_table(console, values)] if values else []
    if unconfirmed := _unconfirmed(options, values):
        lines += wrap_lines(console, ["", printable_line(f"configured, but not known to be in effect: {unconfirmed}")])
    return lines


def value_summary(options: Mapping[str, str], values: "Sequence[LunValueJson]") -> str:
    """Return one line for the screen of a LUN with problems: `no-path-retry` and the LUN's own options, except for its alias."""
    own = {name: value for name, value in options.items() if name != "alias"}
    parts = []
    for name in sorted({*own, "no-path-retry"}):
        nodes_by_value: dict[str, list[str]] = defaultdict(list)
        for entry in values:
            if entry["option"] == name:
                nodes_by_value[entry["value"] or "unknown"] += entry["nodes"]
        texts = [f"{value} on {abbreviate_list(sorted(nodes), _NODES_SHOWN)}" for value, nodes in nodes_by_value.items()]
        parts.append(f"{name}={' and '.join(texts) if len(texts) > 1 else next(iter(nodes_by_value), 'unknown')}")
    return f"{'; '.join(parts)} (-v lists all)"


def value_records(values: "Sequence[LunValueJson]") -> Iterator[tuple[str, str, str, str]]:
    """Yield the TSV records of the value and the source of each option on each node. An unknown value is empty."""
    for entry in values:
        for node in entry["nodes"] or [""]:
            yield "value", node, entry["option"], entry["value"] or ""
            yield "source", node, entry["option"], entry["file"] or entry["source"]


def _table(console: Console, values: "Sequence[LunValueJson]") -> list[str]:
    all_nodes = {node for entry in values for node in entry["nodes"]}
    known_nodes = {node for entry in values if entry["value"] is not None for node in entry["nodes"]}
    # An option such as a comment has no nodes, because no host applies it. It is known for a silent node too.
    unknown_options = "every option" if all(entry["nodes"] for entry in values) else "other options"
    rows: list[list[TableCell]] = []
    silent_rows: list[list[TableCell]] = []
    for entries in _equal_entries(values):
        first = entries[0]
        nodes = sorted(node for entry in entries for node in entry["nodes"])
        where = "all" if len(nodes) in (0, len(all_nodes)) else abbreviate_list(nodes, len(nodes) if console.verbose else _NODES_SHOWN)
        cells = [_UNKNOWN if first["value"] is None else first["value"], _source(entries), where]
        # A node that reports nothing would otherwise double the table.
        if first["value"] is None and known_nodes and known_nodes.isdisjoint(nodes):
            if [unknown_options, *cells] not in silent_rows:
                silent_rows.append([unknown_options, *cells])
        else:
            rows.append([first["option"], *cells])
    rows += silent_rows
    columns = 3 if all(row[-1] == "all" for row in rows) else 4
    return console.wrapped_table(("OPTION", "VALUE", "SOURCE", "NODES")[:columns], [row[:columns] for row in rows])


def _equal_entries(values: "Sequence[LunValueJson]") -> "list[list[LunValueJson]]":
    """Group the entries that differ only in the directory of their file."""
    groups = group_by(values, lambda entry: (entry["option"], entry["value"], entry["source"], PurePath(entry["file"] or "").name))
    return list(groups.values())


def _source(entries: "Sequence[LunValueJson]") -> str:
    file = entries[0]["file"]
    if file is None:
        return VALUE_SOURCES.get(entries[0]["source"], entries[0]["source"])
    return file if len(entries) == 1 else f"each host's {PurePath(file).name}"


def _unconfirmed(options: Mapping[str, str], values: "Sequence[LunValueJson]") -> str:
    """Return the LUN's own options that the table would otherwise hide."""
    confirmed = {entry["option"] for entry in values if entry["source"] == "lun"}
    return _assignments({name: value for name, value in options.items() if name not in confirmed})


def _assignments(options: Mapping[str, str]) -> str:
    return " ".join(f"{name}={value}" for name, value in sorted(_without_key(options).items()))


def _without_key(options: Mapping[str, str]) -> dict[str, str]:
    return {name: "(hidden)" if name == "reservation-key" else value for name, value in options.items()}
