"""The `--node` and `--lun` options of the lists.

An unknown name is always an error, because an empty list would suggest that all is well.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

import click

from agent.cli.base import CliUsageError
from agent.cli.client import LUNS_ROUTE, WWIDS_ROUTE, percent_encode, section_path
from agent.cli.errors import ApiError
from agent.cli.param_types import single_value
from agent.cli.screens.filters import StatusFilter
from agent.cli.terminal.console import Console
from store.codes.advice import Advice
from store.errors import PathmeshError

if TYPE_CHECKING:
    from agent.responses.luns import ScanJson
    from agent.responses.status import LunDetailsJson, SubsystemDetailsJson


_Command = TypeVar("_Command", bound=Callable[..., Any])


class FoundLun(NamedTuple):
    """A LUN's WWID or an NVMe subsystem's NQN, the WWIDs of the selected namespaces, and the nodes that have or expect it."""

    id: str
    namespaces: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()


def node_option(help_text: str) -> Callable[[_Command], _Command]:
    """Return a decorator that adds --node."""
    return click.option("--node", metavar="N", multiple=True, callback=single_value, help=help_text)


def lun_option(help_text: str) -> Callable[[_Command], _Command]:
    """Return a decorator that adds --lun."""
    return click.option("--lun", metavar="LUN", multiple=True, callback=single_value, help=help_text)


def select(console: Console, node: str | None, lun: str | None) -> StatusFilter:
    """Return the filter for both options. Raises `PathmeshError` for an unknown name."""
    selection = StatusFilter(node=node, luns=lun_ids(console, lun))
    if node is not None:
        selection.require_known_node(console.get("/v1/nodes")["nodes"])
    return selection


def lun_ids(console: Console, name: str | None) -> frozenset[str] | None:
    """Return the IDs under which responses list the named LUN, or None without a name."""
    if name is None:
        return None
    lun = find_lun(console, name)
    return frozenset((lun.id, *lun.namespaces))


def find_lun(console: Console, name: str) -> FoundLun:
    """Look up any name that `lun show` accepts. Raises the agent's error, which suggests similar names."""
    try:
        health: LunDetailsJson | SubsystemDetailsJson | ScanJson = console.get(f"{LUNS_ROUTE}/{percent_encode(name)}")
    except ApiError as error:
        if error.status != 404:
            raise
        try:  # a disabled LUN has a section, but may have no status
            return FoundLun(_configured_wwid(console, name))
        except ApiError:
            raise error from None
    if "wwid" not in health:  # `/v1/luns/scan` is a different endpoint, but `scan` may still be an alias
        wwid = _configured_wwid(console, name)
        return FoundLun(wwid) if wwid == name else find_lun(console, wwid)
    namespaces = []
    if "nqn" in health:
        namespaces = [health["namespace"]] if health["namespace"] else [entry["wwid"] for entry in health["namespaces"]]
    nodes = tuple(node for node, cell in health["nodes"].items() if cell["state"] != "absent")
    return FoundLun(health["wwid"], tuple(namespaces), nodes)


def _configured_wwid(console: Console, name: str) -> str:
    return str(console.get(section_path(WWIDS_ROUTE, name))["wwid"])


def is_node(console: Console, name: str) -> bool:
    """Return whether the cluster has a node of this name."""
    return any(entry["node"] == name for entry in console.get("/v1/nodes")["nodes"])


def with_name(console: Console, name: str, node: str | None, lun: str | None) -> tuple[str | None, str | None]:
    """Return the values of --node and --lun, with a bare `name` as one of them. A node takes precedence over a LUN."""
    if is_node(console, name):
        if node is not None:
            raise CliUsageError("specify either a name or --node")
        return name, lun
    if lun is not None:
        raise CliUsageError(f"no node is named {name!r}, and --lun already selects a LUN")
    try:
        find_lun(console, name)
    except ApiError as error:
        raise unknown_name_error(error, name, "node or LUN") from None
    return node, name


def unknown_name_error(lun_error: PathmeshError, name: str, kinds: str) -> PathmeshError:
    """Return the error for a name that is none of `kinds`. The LUN's error is kept if the agent knows something about the name."""
    if "unknown_lun" not in lun_error.parameters:
        return lun_error
    hint = Advice.of("Run `pathmesh node ls` to list the nodes", lun_error.advice)
    return PathmeshError(f"no {kinds} is named {name[:140]!r}", code=lun_error.code, hint=hint)
