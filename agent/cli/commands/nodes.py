"""The `pathmesh node` commands, which list the nodes and show their maps."""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

import click

from agent.cli.base import CommandGroup
from agent.cli.client import percent_encode
from agent.cli.screens.filters import NODE_STATES, StatusFilter
from agent.cli.screens.node_maps import maps_screen
from agent.cli.screens.watch import show_list, watch_options
from agent.cli.selection import find_lun, lun_option
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import ColouredCell, FormattedValue, TableCell, format_age, format_value, state_cell

if TYPE_CHECKING:
    from agent.responses.cells import MapListJson
    from agent.responses.status import NodesJson

_DAILY_COMMANDS = ("ls", "maps", "maintenance", "members", "reach", "retire")
_IMPORT_PATHS = {
    "maintenance": "agent.cli.commands.node_maintenance:maintenance",
    "members": "agent.cli.commands.membership:list_members",
    "reach": "agent.cli.commands.membership:reach",
    "retire": "agent.cli.commands.membership:retire",
    "evict": "agent.cli.commands.member_recovery:evict",
    "find": "agent.cli.commands.member_recovery:find",
    "promote": "agent.cli.commands.member_recovery:promote",
    "revoked": "agent.cli.commands.member_recovery:list_revoked",
    "split": "agent.cli.commands.member_recovery:split",
    "take-over": "agent.cli.commands.member_recovery:take_over",
    "vote": "agent.cli.commands.member_recovery:vote",
}


class _NodeGroup(CommandGroup):
    """The `node` group, whose help lists the daily commands first."""

    def help_sections(self, ctx: click.Context) -> Mapping[str, Sequence[str]]:
        return {"Commands": _DAILY_COMMANDS, "Recovery": [name for name in self.list_commands(ctx) if name not in _DAILY_COMMANDS]}


@click.group(cls=_NodeGroup, import_paths=_IMPORT_PATHS)
def node() -> None:
    """Inspect nodes, start maintenance, and remove nodes."""


@node.command("ls")
@click.option(
    "--state", type=click.Choice(NODE_STATES), metavar="S", help="Show only nodes whose own state, apply state or state of any map is S."
)
@click.option("--node", metavar="N", help="Show only node N.")
@lun_option("Show only the nodes that have or expect this LUN. For its state on them, use `matrix`.")
@watch_options
@click.pass_obj
def list_nodes(console: Console, state: str | None, node: str | None, lun: str | None, watch: bool, interval: float) -> None:
    """List the nodes and their state.

    The output shows the state of each node's agent and multipathd, and whether the node has applied the configuration. For addresses and
    membership details, use `pathmesh node members`.

    \b
    Example:
      pathmesh node ls --state offline
    """
    selection = StatusFilter(state, node)

    def fetch() -> "NodesJson":
        body: NodesJson = console.get("/v1/nodes")
        selection.require_known_node(body["nodes"])
        nodes = list(filter(selection.matches_node, body["nodes"]))
        if lun is not None:
            with_lun = find_lun(console, lun).nodes
            nodes = [entry for entry in nodes if entry["node"] in with_lun]
        return {**body, "nodes": nodes}

    header = ("NODE", "STATE", "ROLE", "APPLY", "MULTIPATHD", "TOOLS", "AGE")
    empty = "no node matches the filter" if selection.is_active or lun else "the cluster has no nodes"

    def screen(body: "NodesJson") -> list[str]:
        return console.table_lines((*header[:-1], "LAST REPORT"), _list_rows(body)) if body["nodes"] else []

    show_list(console, interval if watch else None, fetch, header, _list_rows, empty=empty, screen=screen)


def _list_rows(body: "NodesJson") -> list[list[TableCell]]:
    rows: list[list[TableCell]] = []
    for entry in body["nodes"]:
        state = entry["state"]
        rows.append(
            [
                entry["node"],
                ColouredCell(FormattedValue(f"{state} (maintenance)", state) if entry["maintenance"] else state, state),
                format_value(entry["role"]),
                state_cell(entry["apply"]["state"]),
                format_value(entry["daemon"]),
                format_value(entry["tools_version"]),
                format_age(entry["age_seconds"]),
            ]
        )
    return rows


@node.command("maps")
@click.argument("name", metavar="[NODE]", required=False)
@click.pass_obj
def maps(console: Console, name: str | None) -> None:
    """Show a node's maps, path groups and paths.

    The default is this node. Each path is shown with its priority. The path group that is marked `active` carries the I/O.
    For this node's busy maps, each path also shows its request rate, latency, errors and timeouts.

    Columns that do not fit the terminal are left out. Use -v to show all columns.
    """
    node_name = name or str(console.get("/v1/status")["node"])
    query = {"priorities": "true" if console.output == "table" else None}
    body: MapListJson = console.get(f"/v1/nodes/{percent_encode(node_name)}/maps", query)
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.table(("node", "wwid", "alias", "state", "group", "path", "dev", "class", "checker", "dm"), list(_tsv_records(body)))
    else:
        console.lines(maps_screen(console, body))
        if not body["maps"]:
            console.info(f"{node_name} reports no maps")


def _tsv_records(body: "MapListJson") -> Iterator[tuple[str, ...]]:
    for entry in body["maps"]:
        head = (body["node"], entry["wwid"], str(entry["alias"] or ""), entry["state"])
        for group in entry["path_groups"]:
            for path in group["paths"]:
                fields = (str(path.get(name) or "") for name in ("id", "dev", "class", "chk", "dm"))
                yield (*head, str(group["group"]), *fields)
