"""What the loops of this host share."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field

from agent.settings.file import MultipathSettings
from apply.cells.apply_outcome import ApplyOutcome
from store.health.cells import Cell


@dataclass(eq=False, slots=True)
class HostState:
    """What the loops of one host know of each other. Who sets one of the first three has its loop look at once."""

    name: str
    """The name of this node."""
    settings: MultipathSettings = field(default_factory=MultipathSettings)
    poll: asyncio.Event = field(default_factory=asyncio.Event)
    """There is news to tell, or something of this host moved."""
    apply: asyncio.Event = field(default_factory=asyncio.Event)
    """There may be something to apply, or the daemon came, went or changed."""
    storages: asyncio.Event = field(default_factory=asyncio.Event)
    """What stands on the maps may have moved."""
    polled: asyncio.Event = field(default_factory=asyncio.Event)
    """This host was looked at since the start."""
    outcome: ApplyOutcome | None = None
    """What the last reconcile came to; None before the first."""
    awaited: frozenset[str] = frozenset()
    """The maps, by WWID, that apply looks after as soon as all their paths are usable."""
    more_cells: Sequence[Cell] = ()
    more_notes: Sequence[str] = ()
    """What the rest of the agent has each poll tell: cells, and notes among the node's facts."""
