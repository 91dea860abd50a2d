"""The grouped status, in which LUNs that have the same status on every node share their cells."""

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from agent.cli.terminal.console import Console

_Json = Mapping[str, Any]
_Result = TypeVar("_Result")


def fetch_status(console: Console) -> Any:
    """Return the status for the selected output format. Only JSON output needs the whole document."""
    return console.get("/v1/status") if console.output == "json" else with_cells(console.get("/v1/status/grouped"))


def with_cells(grouped: _Json) -> _Json:
    """Return a grouped status in which each LUN has `nodes`, as in the whole status. The LUNs of a group share that object."""
    groups = [{node: grouped["cells"][number] for node, number in group.items()} for group in grouped["groups"]]
    return {**grouped, "luns": [{**lun, "nodes": groups[lun["group"]]} for lun in grouped["luns"]]}


def path_name(lun: _Json, path: object) -> str:
    """Return the identity of a path in one of a LUN's cells."""
    return str(path).replace("iqn.*", lun["target"]) if lun.get("target") else str(path)


def once_per_group(function: Callable[[_Json], _Result]) -> Callable[[_Json], _Result]:
    """Return a cached form of a function that reads only the state and the cells of a LUN. Use it for one document only."""
    results: dict[tuple[int, object], _Result] = {}

    def cached(lun: _Json) -> _Result:
        key = (id(lun.get("nodes")), lun.get("state"))
        if key not in results:
            results[key] = function(lun)
        return results[key]

    return cached
