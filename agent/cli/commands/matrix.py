"""The `pathmesh matrix` command, which shows every resource on every node, once or continuously."""

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.client import percent_encode
from agent.cli.screens.filters import StatusFilter
from agent.cli.screens.matrix import NO_RESOURCES_MESSAGE, matrix_screen
from agent.cli.screens.watch import poll_and_show, watch_options
from agent.cli.selection import find_lun, lun_option, with_name
from agent.cli.terminal.console import Console

if TYPE_CHECKING:
    from agent.responses.cells import MatrixJson, RowJson


class _MatrixData(NamedTuple):
    """The API's response, its rows reduced to the selected nodes, and the aliases by WWID."""

    document: "MatrixJson"
    rows: "list[RowJson]"
    aliases: dict[str, str]


@click.command(cls=Command)
@click.argument("name", required=False, metavar="[NODE|LUN]")
@click.option("--kind", metavar="K", help="Show only resources of this kind, for example multipath.map.")
@click.option("--state", metavar="S", help="Show only resources in this state.")
@click.option("--node", metavar="N", help="Show only node N.")
@lun_option("Show only this LUN or NVMe subsystem.")
@click.option("--resource", metavar="R", help="Show only this resource. Specify its ID, or any name of a LUN.")
@watch_options
@click.pass_obj
def matrix(
    console: Console,
    *,
    name: str | None,
    kind: str | None,
    state: str | None,
    node: str | None,
    lun: str | None,
    resource: str | None,
    watch: bool,
    interval: float,
) -> None:
    """Show the status of every LUN on every node.

    The table shows the state and the usable/expected paths of each resource, such as a LUN, on each node. A `!` marks a status that is
    explained below the table.

    The resources and nodes with the worst state come first. Nodes that do not fit on the screen are only counted. Use -v to show all nodes,
    with WWIDs and without abbreviations.

    \b
    Examples:
      pathmesh matrix --state degraded
      pathmesh matrix vm-01 --watch
    """
    if name is not None:
        node, lun = with_name(console, name, node, lun)
    if lun is not None:
        if resource is not None:
            raise CliUsageError("specify either a LUN or --resource")
        resource = find_lun(console, lun).id
    query = {"kind": kind, "state": state, "node": node, "resource": resource}
    poll = partial(_fetch_data, console, query)
    if watch:
        poll_and_show(
            console, interval, poll, partial(_show, console), lambda data, room: matrix_screen(console, data.rows, data.aliases, room)
        )
        return
    data = poll()
    if resource is not None and not data.rows and console.output == "table" and (kind, state, node) == (None, None, None):
        console.get(f"/v1/luns/{percent_encode(resource)}")  # fails with an error that suggests similar names
    _show(console, data)


def _fetch_data(console: Console, query: Mapping[str, str | None]) -> _MatrixData:
    document = fetch_matrix(console, query)
    aliases = {row["id"]: alias for row in document["resources"] if (alias := row["alias"])}
    return _MatrixData(document, list(map(StatusFilter(node=query["node"]).filter_cells, document["resources"])), aliases)


def fetch_matrix(console: Console, query: Mapping[str, str | None]) -> "MatrixJson":
    """Fetch all pages of the matrix and join them."""
    client = console.client()
    document: MatrixJson = client.get("/v1/matrix", query)
    while cursor := document["next"]:
        page: MatrixJson = client.get("/v1/matrix", {**query, "cursor": cursor})
        document["resources"] += page["resources"]
        document["next"] = page["next"]
    return document


def _show(console: Console, data: _MatrixData) -> None:
    if console.output == "json":
        console.json(data.document)
    elif console.output == "tsv":
        header = ("kind", "id", "resource_state", "node", "state", "redundancy", "usable", "expected", "reasons", "flags", "alias")
        console.table(header, _tsv_records(data.rows, data.aliases))
    elif data.rows:
        console.lines(matrix_screen(console, data.rows, data.aliases))
    else:
        console.info(NO_RESOURCES_MESSAGE)


def _tsv_records(resources: "list[RowJson]", aliases: Mapping[str, str]) -> list[tuple[str, ...]]:
    rows: list[tuple[str, ...]] = []
    for resource in resources:
        head = [str(resource.get(field)) for field in ("kind", "id", "state")]
        alias = aliases.get(resource["id"], "") if resource["kind"] == "multipath.map" else ""
        for name, cell in sorted(resource["nodes"].items()):
            paths = cell.get("paths", {})
            numbers = ("" if paths.get(n) is None else str(paths[n]) for n in ("usable", "expected"))
            codes = (",".join(map(str, listed or ())) for listed in (cell["reasons"], cell.get("flags")))
            rows.append((*head, name, cell["state"], str(cell.get("redundancy") or ""), *numbers, *codes, alias))
    return rows
