"""The output of `pathmesh node maps`: the maps of one node, each with a table of its path groups and paths."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.status_luns import format_cell_state
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import ColouredCell, TableCell, format_age, format_array, format_size, format_value, printable
from agent.cluster.diagnosis.path_text import Labeller, labeller_of

if TYPE_CHECKING:
    from agent.responses.cells import MapListJson, NodeMapJson, PathIoJson, PathJson

_PATH_ROLES = {
    "active": "healthy",
    "standby": "healthy",
    "transient": "unknown",
    "suspect": "degraded",
    "marginal": "degraded",
    "failed": "failed",
}
_HEADER = ("GROUP", "PRIO", "DEVICE", "STATE", "CHECKER", "DM")
_IO_HEADER = ("IO/S", "LATENCY", "ERRORS", "TIMEOUTS")


def maps_screen(console: Console, body: "MapListJson") -> Iterator[str]:
    """Yield the lines for a node's maps."""
    if body["maps"]:
        age = "" if body["age_seconds"] is None else f", reported {format_age(body['age_seconds'])} ago"
        yield f"Maps on {printable(body['node'])}{age}"
    label = labeller_of(body)
    for entry in body["maps"]:
        yield from wrap_lines(console, ["", _title(console, entry)])
        rows = list(_path_rows(entry, label))
        if rows:
            io_header = _IO_HEADER if _has_io(entry) else ()
            header = (*_HEADER, *io_header, "PATH", *(["DISK"] if any(row[-1] for row in rows) else []))
            rows = [row[: len(header)] for row in rows]
            yield from console.wrapped_table(header, rows, optional=_optional_columns(header, rows), indent="  ")
        for kind, paths in (("slow path", entry.get("slow_paths")), ("erring path", entry.get("erring_paths"))):
            yield from (f"  {console.paint(kind, 'degraded')} {printable(label(str(path)))}" for path in paths or ())
        for path in entry["missing_paths"]:
            yield f"  {console.paint('lost path', 'failed')} {printable(label(str(path)))}"


def _optional_columns(header: Sequence[str], rows: Sequence[Sequence[TableCell]]) -> list[str]:
    """Return the columns that may be left out, most important first. Alerts about slow and erring paths refer to the I/O figures."""
    counters = [title for title in ("ERRORS", "TIMEOUTS") if title in header]
    nonzero = [title for title in counters if any(row[header.index(title)] not in ("0", "-") for row in rows)]
    titles = dict.fromkeys([*nonzero, "LATENCY", "PRIO", "CHECKER", "DM", "IO/S", *counters])
    return [title for title in titles if title in header]


def _title(console: Console, entry: "NodeMapJson") -> str:
    array = format_array(entry)
    words = [
        console.paint(printable(str(entry["alias"] or entry["wwid"])), "bold"),
        console.paint(printable(format_cell_state(entry)), entry["state"]),
        *([printable(entry["wwid"])] if entry["alias"] else []),
        *([printable(array)] if array else []),
        *([format_size(entry["size_bytes"])] if entry["size_bytes"] else []),
    ]
    return "  ".join(words)


def _path_rows(entry: "NodeMapJson", label: Labeller) -> Iterator[list[TableCell]]:
    has_io = _has_io(entry)
    for group in entry["path_groups"]:
        for path in group["paths"]:
            # The agent passes on these fields from a peer's report, which may lack them.
            state = "blocked" if path.get("dev_state") == "blocked" else path.get("access_state") or path.get("class")
            yield [
                f"{group['group']}{' (active)' if group.get('active') else ''}",
                format_value(path.get("priority")),
                format_value(path["dev"]),
                ColouredCell(format_value(state), _PATH_ROLES.get(str(state), "unknown")),
                format_value(path.get("chk")),
                format_value(path.get("dm")),
                *(_io_cells(path.get("io")) if has_io else ()),
                label(format_value(path.get("id"))),
                _describe_disk(path),
            ]


def _has_io(entry: "NodeMapJson") -> bool:
    """Return whether a map has I/O figures and is not idle. Only the agent's own node has figures."""
    paths = (path for group in entry["path_groups"] for path in group["paths"])
    return any(path["io"]["requests_per_second"] for path in paths if "io" in path)


def _io_cells(io: "PathIoJson | None") -> list[str]:
    if io is None:
        return ["-"] * len(_IO_HEADER)
    latency = io["latency_seconds"]
    return [
        f"{io['requests_per_second']:.1f}",
        "-" if latency is None else f"{latency * 1000:.1f} ms",
        format_value(io.get("errors")),
        format_value(io.get("timeouts")),
    ]


def _describe_disk(path: "PathJson") -> str:
    """Describe the disk behind a path. The agent reports these fields only if the paths of a map disagree."""
    number, size = path.get("lun_number"), path.get("size_bytes")
    words = [f"LUN {number}" if number is not None else "", f"serial number {path['serial']}" if path.get("serial") else ""]
    return printable(", ".join(filter(None, [*words, str(path.get("product") or ""), format_size(size) if size else ""])))
