"""The volume groups that are missing only because they are being set up. Alerts and incidents leave them out, and the status shows them.

| state of a group on a node | when | awaited |
|--|--|--|
| no node has found it | its storage was changed within `CREATION_SECONDS` | yes |
| only other nodes have found it | it first appeared within `DISCOVERY_SECONDS` | yes |
| the node has had it | | no |

This module does no I/O and reads no clock.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from apply.cells.storage import VolumeGroupDetail
from store.codes.storages import VG_ELSEWHERE, VG_MISSING
from store.health.matrix import Row

CREATION_SECONDS = 3600.0
"""How long an admin may take to create the group. After that, its name is probably mistyped, or the step was forgotten."""
DISCOVERY_SECONDS = 120.0


@dataclass
class _Group:
    was_missing: bool = False
    found_on: set[str] = field(default_factory=set)
    appeared_at: float = -math.inf


class AwaitedGroups:
    """What this agent has seen of each storage's volume group since it started."""

    def __init__(self) -> None:
        self._groups: dict[str, _Group] = {}

    def update(self, rows: Mapping[str, Row], age_of: Callable[[str], float], now: float) -> set[str]:
        """Return the storages whose only problem is an awaited group.

        `age_of(id)` returns the seconds since a storage was last changed, and `now` is a monotonic time.
        """
        self._groups = {name: self._groups.get(name) or _Group() for name in rows}
        return {name for name, row in rows.items() if _is_awaited(self._groups[name], row, age_of, now)}


def _is_awaited(group: _Group, row: Row, age_of: Callable[[str], float], now: float) -> bool:
    found_on = {node for node, item in row.nodes.items() if item.cell is not None and item.cell.read(VolumeGroupDetail).size_bytes}
    if found_on and group.was_missing and not group.found_on:
        group.appeared_at = now
    group.found_on |= found_on
    missing = [item for item in row.findings if item.code in (VG_MISSING, VG_ELSEWHERE)]
    group.was_missing |= bool(missing)
    if not missing or len(missing) < len(row.findings) or any(group.found_on.intersection(item.nodes) for item in missing):
        return False
    if group.found_on:
        return now - group.appeared_at < DISCOVERY_SECONDS
    return abs(age_of(row.id)) < CREATION_SECONDS  # the clock of the change's author may be ahead
