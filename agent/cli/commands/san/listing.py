"""The `pathmesh san ls` command."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import Command
from agent.cli.screens.filters import StatusFilter
from agent.cli.screens.san import TSV_FIELDS, san_screen
from agent.cli.selection import lun_option, node_option, select
from agent.cli.terminal.console import Console

if TYPE_CHECKING:
    from agent.responses.san import PartLunsJson, SanJson, SanPartJson


@click.command("ls", cls=Command)
@node_option("Show only the parts that node N uses.")
@lun_option("Show only the parts that this LUN uses.")
@click.pass_obj
def list_parts(console: Console, node: str | None, lun: str | None) -> None:
    """List the ports, controllers, fabrics and arrays.

    Each part is shown with its state and with the numbers of paths, LUNs and nodes that depend on it. The controller of an array port
    comes from a label or from a rule for the array's family. If it is unknown, set it with `pathmesh san label`.

    A part is degraded if some of its paths are down, and unknown if no reachable node can check one. The counts include lost paths until
    you accept their loss. On a narrow terminal, add -v for the columns ID and FABRIC.

    Other commands accept these names and IDs. You can write a WWPN in any usual notation, and omit a portal's TCP port or a port's node.

    \b
    Example:
      pathmesh san ls
    """
    body: SanJson = console.get("/v1/san")
    selection = select(console, node, lun)
    if selection.is_active:
        body["parts"] = [part for part in body["parts"] if _is_selected(console, selection, part)]
        if "offline_sessions" in body:  # such a session has no LUN
            body["offline_sessions"] = [item for item in body["offline_sessions"] if item["node"] == selection.node and not lun]
        console.info("The filter selects only the parts. Their states and counts, and the causes, cover all nodes and LUNs.")
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.table(TSV_FIELDS, [["" if value is None else str(value) for value in map(part.get, TSV_FIELDS)] for part in body["parts"]])
    elif body["parts"] or body.get("offline_sessions"):
        console.lines(san_screen(console, body))
    elif selection.is_active:
        console.info("no part matches the filter")
    else:
        console.info("no node reports a path through a Fibre Channel, iSCSI, SAS or NVMe port")


def _is_selected(console: Console, selection: StatusFilter, part: "SanPartJson") -> bool:
    if part["node"] and selection.luns is None:  # a host port belongs to its node even if it has no path
        return part["node"] == selection.node
    users: PartLunsJson = console.get("/v1/san/luns", {"part": part["id"]})
    return selection.includes(users["nodes"], [*users["luns"], *users["subsystems"]])
