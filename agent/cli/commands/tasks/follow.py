"""Waiting for a task while its progress is shown on standard error: in place on a terminal, and otherwise as one line per change."""

import os
import sys
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

import click

from agent.cli.commands.tasks.screens import node_detail, progress_lines
from agent.cli.errors import AgentUnreachable, ApiError
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import clip_line
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.tasks import TaskJson

POLL_SECONDS = 0.25
GRACE_SECONDS = 10.0
"""How long the command keeps waiting for a node that is unreachable, or for nodes that may be waiting for such a node."""
RECONNECT_SECONDS = 60.0
"""How long the command waits for the local agent to restart."""

_ENDED = frozenset({"done", "cancelled", "expired", "conflict", "invalid"})
_WORKING = frozenset({"pending", "running"})
_STUCK = frozenset({"unknown", "manual", "failed", "skipped"})


class Display(Protocol):
    """A display of a task's progress."""

    def update(self, task: "TaskJson") -> None:
        """Show the latest report."""

    def close(self) -> None:
        """Prepare for the result to be printed."""


class _ChangeLog:
    """Prints a line whenever the state or the step of a node changes."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._shown: dict[str, str] = {}

    def update(self, task: "TaskJson") -> None:
        for node in task["nodes"]:
            detail = "" if node["state"] == "manual" else node_detail(node)  # the result gives the reason, together with the commands
            line = ": ".join(filter(None, (node["node"], node["state"], detail)))
            if self._shown.get(node["node"]) != line and (node["state"] != "pending" or node["code"]):
                self._shown[node["node"]] = line
                self._console.info(line)

    def close(self) -> None:
        pass


class _LiveTable:
    """Redraws a table below the earlier output, so that the plan stays visible."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._lines: list[str] = []

    def update(self, task: "TaskJson") -> None:
        width, height = self._console.size
        working_first = sorted(task["nodes"], key=lambda node: node["state"] == "done")
        room = max(height - 4, 1)
        lines = progress_lines(self._console, task["nodes"] if len(working_first) <= room else working_first[:room])
        lines += [f"and {len(working_first) - room} more nodes"] if len(working_first) > room else []
        self._draw([clip_line(line, max(width - 1, 2)) for line in (*lines, "Press Ctrl-C to stop waiting. The task continues.")])

    def close(self) -> None:
        self._draw([])

    def _draw(self, lines: list[str]) -> None:
        if lines != self._lines:
            erase = f"\r\x1b[{len(self._lines)}A\x1b[0J" if self._lines else ""
            click.echo(erase + "".join(f"{line}\n" for line in lines), nl=False, err=True, color=True)
            self._lines = lines


def display_for(console: Console) -> Display:
    """Return the display that suits standard error."""
    in_place = sys.stdout.isatty() and sys.stderr.isatty() and os.environ.get("TERM") != "dumb" and not console.quiet
    return _LiveTable(console) if in_place else _ChangeLog(console)


def succeeded(task: "TaskJson") -> bool:
    """Return whether every node that the command waits for is done, and the task has reached its goal.

    A finished resize or retirement has a hint only if it has not, for example because the LUN was added again and must not be unmapped.
    """
    if task["state"] == "done" and task["hint"] and task["operation"] != "rescan":
        return False
    awaited = [node for node in task["nodes"] if not node["ignored"]]
    return task["state"] in ("done", "running", "waiting") and bool(awaited) and all(node["state"] == "done" for node in awaited)


def follow(
    task: "TaskJson",
    fetch: "Callable[[], TaskJson]",
    display: Display,
    max_seconds: float,
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
) -> "TaskJson":
    """Poll the task until waiting longer is useless or `max_seconds` have passed, and return its last report."""
    started = progressing = answered = clock()
    while True:
        display.update(task)
        now, states = clock(), {node["state"] for node in task["nodes"] if not node["ignored"]}
        if states & _WORKING or not states & _STUCK:
            progressing = now
        may_continue = bool(states & {*_WORKING, "waiting", "unknown"}) and task["state"] not in _ENDED
        if not may_continue or now - progressing >= GRACE_SECONDS or now - started >= max_seconds:
            return task
        sleep(POLL_SECONDS)
        try:
            task, answered = fetch(), clock()
        except (AgentUnreachable, ApiError) as error:
            if (isinstance(error, ApiError) and error.status < 500) or clock() - answered >= RECONNECT_SECONDS:
                show = shell_command("pathmesh", "task", "show", task["id"])
                error.hint = f"The task was created. Run `{show}` on any node to see its state"
                raise
