"""The screen of `pathmesh san ls`: the causes, one table for each kind of part, and the proposed controllers."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import ColouredCell, TableCell, printable_line

if TYPE_CHECKING:
    from agent.responses.san import SanJson, SanPartJson

TSV_FIELDS = (
    *("id", "kind", "name", "state", "node", "port"),
    *("paths", "paths_down", "luns", "nodes", "controller", "controller_source", "fabric"),
)
_ROLES = {"up": "healthy", "down": "failed"}
_TABLES = {
    "array": ("ARRAY", "STATE", "PATHS", "LUNS", "NODES"),
    "controller": ("CONTROLLER", "STATE", "PATHS", "LUNS", "NODES", "SOURCE"),
    "fabric": ("FABRIC", "STATE", "PATHS", "LUNS", "NODES"),
    "array-port": ("ARRAY PORT", "STATE", "PATHS", "LUNS", "NODES", "CONTROLLER", "FABRIC", "ID"),
    "adapter": ("ADAPTER", "STATE", "PATHS", "LUNS"),
    "host-port": ("HOST PORT", "STATE", "PATHS", "LUNS", "FABRIC", "ID"),
}
_OPTIONAL = ("ID", "FABRIC")
"""The last columns, which are omitted from a table that would be wider than the terminal."""


def san_screen(console: Console, body: "SanJson") -> Iterator[str]:
    """Yield the lines of the screen."""
    width = console.size.columns
    blocks = [list(wrap_lines(console, (printable_line(cause["message"]) for cause in body["causes"]), indent=0))]
    for kind, header in _TABLES.items():
        if parts := [part for part in body["parts"] if part["kind"] == kind]:
            blocks.append(_table(console, header, sorted(parts, key=_name), width))
    blocks.append(list(_offline_sessions(console, body)))
    blocks.append(list(_controller_advice(console, body)))
    if confirmations := [[entry["id"], entry["message"]] for entry in body.get("confirmations", ())]:
        blocks.append(console.table_lines(("CONFIRMATION", "FACT"), confirmations))
    for number, block in enumerate(filter(None, blocks)):
        yield from ["", *block] if number else block


def _name(part: "SanPartJson") -> str:
    """Return the name in the form that other commands accept."""
    return f"{part['node']}/{part['name']}" if part["node"] else part["name"]


def _table(console: Console, header: Sequence[str], parts: "Sequence[SanPartJson]", width: int) -> list[str]:
    titles, rows = list(header), [[_name(part), *(_cell(part, title) for title in header[1:])] for part in parts]
    while titles[-1] in _OPTIONAL:
        columns = [[cell.text if isinstance(cell, ColouredCell) else cell for cell in column] for column in zip(titles, *rows, strict=True)]
        fits = sum(max(map(len, column)) + 2 for column in columns) - 2 <= width
        if (fits or console.verbose) and any(row[-1] for row in rows):
            break
        titles, rows = titles[:-1], [row[:-1] for row in rows]
    return console.table_lines(titles, rows)


def _cell(part: "SanPartJson", title: str) -> TableCell:
    match title:
        case "STATE":
            state = part["state"]
            return ColouredCell(f"{state} (maintenance)" if part["maintenance"] else state, _ROLES.get(state, state))
        case "PATHS":
            return f"{part['paths'] - part['paths_down']}/{part['paths']}" if part["paths_down"] else str(part["paths"])
        case "CONTROLLER":
            return f"{part['controller']} ({part['controller_source']})" if part["controller"] else "unknown"
        case "SOURCE":
            return str(part["controller_source"])
        case "FABRIC":
            return str(part["fabric"] or "-")
        case "ID":
            port = part["port"] or ""
            return "" if port.endswith(f":{part['name']}") else port
    return str(part.get(title.lower()))


def _offline_sessions(console: Console, body: "SanJson") -> Iterator[str]:
    rows = [[session["node"], session["portal"], session["target"]] for session in body.get("offline_sessions", ())]
    if not rows:
        return
    yield "iSCSI sessions that are not logged in and have no disk:"
    yield from console.table_lines(("NODE", "PORTAL", "TARGET"), rows)
    if omitted := body.get("omitted_sessions"):
        yield f"and {omitted} more"


def _controller_advice(console: Console, body: "SanJson") -> Iterator[str]:
    """Yield the proposals, each with its command, or else how to label the ports whose controller is unknown."""
    if body["proposals"]:
        yield from wrap_lines(console, ["Proposed controllers. Check them on the array before you confirm them:"], indent=0)
        for proposal in body["proposals"]:
            yield from wrap_lines(console, ["  " + printable_line(f"{proposal['controller']}: {proposal['basis']}")], indent=2)
            yield f"    {printable_line(proposal['command'])}"
    elif any(part["kind"] == "array-port" and not part["controller"] for part in body["parts"]):
        yield "To set the controller of array ports, run:"
        yield "  pathmesh san label PORT... --controller NAME"
