"""`pathmesh lun show --users`, which lists the users of a LUN on each node."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from agent.cli.client import LUNS_ROUTE, percent_encode
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line

if TYPE_CHECKING:
    from agent.responses.luns import LunUsersJson

_TIMEOUT_SECONDS = 60.0
"""The agent waits for the nodes for half of this time."""
_STATES = {"in-use": "in use", "unknown": "users unknown", "no-users": "no users"}


def show_users(console: Console, lun: str) -> None:
    """Ask all nodes for the users of a LUN, and print them."""
    body: LunUsersJson = console.client(_TIMEOUT_SECONDS).request("POST", f"{LUNS_ROUTE}/{percent_encode(lun)}/users").json()
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.table(("node", "kind", "value"), list(_records(body)))
    else:
        console.lines(wrap_lines(console, _lines(body)))


def _lines(body: "LunUsersJson") -> Iterator[str]:
    """Yield the verdict, and then the nodes that have details."""
    verdicts = []
    for state, words in _STATES.items():
        if names := [name for name, node in body["nodes"].items() if node["state"] == state]:
            verdicts.append(f"{words} on {', '.join(names)}")
    yield printable_line(f"{body['alias'] or body['wwid']}: {'; '.join(verdicts)}")
    for name, node in body["nodes"].items():
        if details := [*node["users"], *node["references"], *(f"unknown: {reason}" for reason in node["unknown"])]:
            yield from ("", printable_line(name))
            yield from (f"  {printable_line(detail)}" for detail in details)


def _records(body: "LunUsersJson") -> Iterator[tuple[str, str, str]]:
    for name, node in body["nodes"].items():
        yield name, "state", node["state"]
        for kind, values in (("user", node["users"]), ("reference", node["references"]), ("unknown", node["unknown"])):
            yield from ((name, kind, value) for value in values)
