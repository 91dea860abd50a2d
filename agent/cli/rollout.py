"""Waiting for the rollout of a change, and printing it. A write without a trial does not wait."""

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from agent.cli.client import section_path
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    MISSING,
    ColouredCell,
    TableCell,
    format_age,
    format_edit,
    format_edit_author,
    format_reason,
    format_value,
    printable_line,
)
from agent.cli.terminal.streams import flush_or_stop

if TYPE_CHECKING:
    from agent.responses.history import NodeRolloutJson, RolloutJson

ROLLOUT_ROUTE = "/v1/rollout"
ROLLOUT_WAIT_SECONDS = 60.0
ROLLOUT_POLL_SECONDS = 0.5
_ROLLOUT_ROLES = {
    "applied": "healthy",
    "committed": "pending",
    "waiting": "pending",
    "held": "pending",
    "unknown": "unknown",
    "failed": "failed",
    "not-applicable": "dim",
}


def wait_for_rollout(console: Console, body: "RolloutJson", seconds: float, *, watch: bool) -> "RolloutJson":
    """Poll until the rollout is done, an apply fails, or the time is up. A failure ends the wait although the node will retry."""
    deadline = time.monotonic() + seconds
    while not body["done"] and not body["counts"].get("failed") and time.monotonic() < deadline:
        time.sleep(min(ROLLOUT_POLL_SECONDS, max(0.0, deadline - time.monotonic())))
        before, body = body, console.get(section_path(ROLLOUT_ROUTE, body["edit"]))
        if watch and body["counts"] != before["counts"]:
            show_rollout(console, before)
            flush_or_stop()
    return body


def report_unfinished(console: Console, body: "RolloutJson") -> None:
    """Print how many nodes lack the change."""
    remaining = sum(count for state, count in body["counts"].items() if state not in ("applied", "not-applicable"))
    console.info(f"{remaining} of {len(body['nodes'])} nodes have not {'applied' if body['hosts'] else 'committed'} the change")


def show_rollout(console: Console, body: "RolloutJson") -> None:
    """Print the state of each node."""
    if console.output == "json":
        console.json(body)
        return
    if console.output == "tsv":
        header = ("edit", "node", "state", "code", "message", "reporter", "age_seconds")
        console.table(header, [(body["edit"], *(format_value(node.get(name)) for name in header[1:])) for node in body["nodes"]])
        return
    author = f"  {format_edit_author(body)}, {body['wall']}" if body["author"] else ""
    console.lines(wrap_lines(console, [f"change {format_edit(body['edit'])}{author}{format_reason(body)}"]))
    console.lines(console.wrapped_table(("NODE", "STATE", "REPORT", "AGE", "DETAILS"), [_rollout_row(node) for node in body["nodes"]]))
    hints = dict.fromkeys(node["hint"] for node in body["nodes"] if node.get("hint"))
    console.lines(wrap_lines(console, (f"step: {printable_line(hint)}" for hint in hints)))


def _rollout_row(node: "NodeRolloutJson") -> Sequence[TableCell]:
    state = node["state"]
    reason = ": ".join(printable_line(str(node[name])) for name in ("code", "message") if node.get(name))
    return (
        node["node"],
        ColouredCell(state, _ROLLOUT_ROLES.get(state, "")),
        str(node["reporter"] or MISSING),
        format_age(node["age_seconds"]),
        reason or MISSING,
    )
