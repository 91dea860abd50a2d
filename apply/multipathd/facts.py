"""The state and version of this node's multipathd, and the cell (health report) that sends them to other nodes."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from msgspec import UNSET

from apply.cells.node_facts import DaemonMeasures, NodeFacts, VisibleLun
from apply.host.kernel.files import read_or_empty
from apply.host.kernel.system import lacks_module
from apply.multipathd.client import DaemonTimeout, MalformedReply, MultipathdError, NotInstalled
from apply.multipathd.releases import VERSION_COMMAND, parse_version
from store.codes.entry import Code
from store.codes.host import DAEMON_DOWN, DISABLED_CMDLINE, MODULE_MISSING
from store.health.cells import NODE_FACTS, Cell
from store.series import SERIES

FACTS_ID = "node"
_PID = re.compile(r"pid ([0-9]{1,10})(?![0-9])\s*(.*)")

DaemonVersion = tuple[int, int, int]


class CommandClient(Protocol):
    """An object that executes multipathd commands. `ask` raises MultipathdError."""

    async def ask(self, command: str) -> str: ...


@dataclass(frozen=True)
class DaemonFacts:
    """The state of multipathd.

    `state` is running, busy, down, not-installed, timeout, garbage or unknown. `doing` is the daemon's own status, such as `idle`
    or `configure`. `answered` is when it last listed its maps (unix seconds, 0 = never).

    `pid` and `version` are the last reported values, because a failed command does not change the installed tools. They are cleared
    when the package is removed.
    """

    state: str
    pid: int = 0
    doing: str = ""
    version: DaemonVersion | None = None
    answered: float = field(default=0.0, compare=False)


_STATES: dict[type[MultipathdError], str] = {NotInstalled: "not-installed", DaemonTimeout: "timeout", MalformedReply: "garbage"}


def unreachable_facts(error: MultipathdError, previous: DaemonFacts | None = None) -> DaemonFacts:
    """Return the facts for a daemon that is unreachable, keeping the pid and version from `previous`."""
    state = "down" if error.code == DAEMON_DOWN else _STATES.get(type(error), "unknown")
    if previous is None or isinstance(error, NotInstalled):
        return DaemonFacts(state)
    return DaemonFacts(state, previous.pid, version=previous.version)


async def read_facts(client: CommandClient, previous: DaemonFacts | None = None) -> DaemonFacts:
    """Query the daemon's pid and status. Never raises.

    The version is queried again only when the pid changes, because the tools may have been upgraded. It is unknown until the new
    process reports it.
    """
    try:
        match = _PID.search(await client.ask("show daemon"))
        if match is None:
            raise MalformedReply("multipathd's reply to `show daemon` contains no process ID")
        pid, status = int(match[1]), match[2].strip()
        if previous is None or previous.pid != pid:
            previous = DaemonFacts("running", pid)
        return DaemonFacts("running", pid, status, previous.version or await read_version(client))
    except MultipathdError as error:
        return unreachable_facts(error, previous)


async def read_version(client: CommandClient) -> DaemonVersion | None:
    """Return the multipath-tools version, or None if the daemon does not report it. Raises MultipathdError."""
    return parse_version(await client.ask(VERSION_COMMAND))


def host_notes(root: Path) -> tuple[str, ...]:
    """Return the codes of host conditions that may prevent multipathd from running at all."""
    notes = []
    words = read_or_empty(root / "proc" / "cmdline").split()
    if "nompath" in words or "multipath=off" in words:
        notes.append(DISABLED_CMDLINE)
    if lacks_module(root, "dm_multipath"):
        notes.append(MODULE_MISSING)
    return tuple(notes)


def facts_cell(facts: DaemonFacts, notes: tuple[str, ...], visible: Sequence[VisibleLun], wall: float, omitted_maps: int = 0) -> Cell:
    """Build the cell with this node's facts. `visible` are the unconfigured LUNs that the daemon sees."""
    if omitted_maps:
        notes = (*notes, f"{omitted_maps} maps are not reported")
    unresponsive = facts.state not in ("running", "not-installed")
    version = ".".join(map(str, facts.version)) if facts.version else None
    answered = facts.answered if unresponsive and facts.answered else UNSET
    detail = NodeFacts(
        version,
        facts.state,
        list(notes),
        visible,
        answered=answered,
        series=SERIES,
        omitted_maps=omitted_maps or UNSET,
    )
    state = "unknown" if unresponsive and facts.state != "busy" else "healthy"
    measures = DaemonMeasures(facts.pid, facts.doing)
    return Cell(NODE_FACTS, FACTS_ID, state, tuple(map(Code, notes)), detail.to_plain(), measures.to_plain(), wall)
