"""The grouped status, in which LUNs that have the same status on every node share their cells."""

from collections.abc import Callable
from typing import TYPE_CHECKING, TypeVar, cast

from agent.cli.terminal.console import Console

if TYPE_CHECKING:
    from agent.cli.screens.documents import ShownLun, ShownStatus
    from agent.responses.status import GroupedStatusJson


_Result = TypeVar("_Result")


def fetch_status(console: Console) -> "ShownStatus":
    """Return the status for the selected output format. Only JSON output needs the whole document."""
    if console.output != "json":
        return with_cells(console.get("/v1/status/grouped"))
    whole: ShownStatus = console.get("/v1/status")
    return whole


def with_cells(grouped: "GroupedStatusJson") -> "ShownStatus":
    """Return a grouped status in which each LUN has `nodes`, as in the whole status. The LUNs of a group share that object."""
    groups = [{node: grouped["cells"][number] for node, number in group.items()} for group in grouped["groups"]]
    luns = [{**lun, "nodes": groups[lun["group"]]} for lun in grouped["luns"]]
    return cast("ShownStatus", {**grouped, "luns": luns})


def path_name(lun: "ShownLun", path: str) -> str:
    """Return the identity of a path in one of a LUN's cells."""
    return path.replace("iqn.*", target) if (target := lun.get("target")) else path


def once_per_group(function: "Callable[[ShownLun], _Result]") -> "Callable[[ShownLun], _Result]":
    """Return a cached form of a function that reads only the state and the cells of a LUN. Use it for one document only."""
    results: dict[tuple[int, str], _Result] = {}

    def cached(lun: "ShownLun") -> _Result:
        key = (id(lun["nodes"]), lun["state"])
        if key not in results:
            results[key] = function(lun)
        return results[key]

    return cached
