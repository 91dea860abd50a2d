"""The state that this host's loops share."""

import asyncio
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field

from agent.base.settings.schema import MultipathSettings
from apply.cells.apply_outcome import ApplyOutcome
from store.health.cells import Cell


@dataclass(frozen=True, slots=True)
class TaskEffects:
    """The tasks' part of a health report. A poll reads it when it begins, so a result is never reported before its effect on a map.

    The sets contain WWIDs, and `PollContext` describes them.
    """

    cells: tuple[Cell, ...] = ()
    retiring: frozenset[str] = frozenset()
    retired: frozenset[str] = frozenset()
    rescanning: frozenset[str] = frozenset()
    resizing: frozenset[str] = frozenset()


@dataclass(eq=False, slots=True)
class HostState:
    """State shared between the loops of one host. Setting `poll`, `apply` or `storages` wakes that loop immediately."""

    name: str
    """The name of this node."""
    settings: MultipathSettings = field(default_factory=MultipathSettings)
    poll: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when there is something new to report, or something on this host changed."""
    apply: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when there may be something to apply, or multipathd started, stopped or changed."""
    storages: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the users of the maps may have changed."""
    polled: asyncio.Event = field(default_factory=asyncio.Event)
    """Set after the first health poll."""
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held by an apply from reading the configuration to its end, and by a task while it changes the host."""
    purging: bool = False
    """Whether everything that Pathmesh manages must be removed from this host, regardless of the configuration."""
    tasks: TaskEffects = TaskEffects()
    outcome: ApplyOutcome | None = None
    """The outcome of the last reconcile, or None before the first."""
    awaited_maps: frozenset[str] = frozenset()
    """The WWIDs of the maps that apply will handle as soon as all their paths are usable."""
    arriving: Collection[str] = ()
    """The WWIDs with devices that were arriving in the last poll."""
    keeps_find_multipaths: bool = False
    """Whether the last apply or preview left `find_multipaths` to the host's own files."""
    crashes_in_loop: Callable[[], int] = int
    """Returns the value for `NodeFacts.crashes`."""
    extra_cells: Sequence[Cell] = ()
    extra_notes: Sequence[str] = ()
    """Cells and node notes that other parts of the agent add to every health report."""
