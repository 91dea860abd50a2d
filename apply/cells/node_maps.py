"""The maps of one node, read from its health stream. The rest of the agent sees maps only in this form."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from apply.cells.situations import MapCell, Situation, split_cell
from store.health.cells import MULTIPATH_MAP
from store.health.streams import ABSENT_STATE, StoredEntry, changed_entry_keys

Entries = Mapping[tuple[str, str], StoredEntry]


@dataclass(frozen=True, eq=False)
class NodeMaps:
    """An immutable snapshot of one node's maps."""

    cells: Mapping[str, MapCell] = field(default_factory=dict)
    """The cells by WWID."""

    @cached_property
    def groups(self) -> Mapping[Situation, Sequence[str]]:
        """The WWIDs of the LUNs in each situation."""
        groups = defaultdict(list)
        for wwid, cell in self.cells.items():
            groups[cell.situation].append(wwid)
        return dict(groups)

    @cached_property
    def learned(self) -> Mapping[str, tuple[int, int]]:
        """The number of expected paths and the highest known priority of each LUN that has a baseline."""
        learned: dict[str, tuple[int, int]] = {}
        for situation, wwids in self.groups.items():
            if situation.detail.baseline:
                learned |= dict.fromkeys(wwids, (len(situation.detail.baseline), situation.detail.priority or 0))
        return learned

    def changed_since(self, before: "NodeMaps") -> list[str]:
        """Return the WWIDs whose cells were added, replaced or removed."""
        return [] if before is self else changed_entry_keys(before.cells, self.cells)


NO_MAPS = NodeMaps()


class MapReader:
    """The reader of one node's stream. It decodes each entry once."""

    def __init__(self) -> None:
        self._entries: Entries = {}
        self._maps = NO_MAPS

    def read(self, entries: Entries) -> NodeMaps:
        """Return the maps in the node's current entries. The result and each of its cells remain the same objects until they change."""
        if entries is self._entries:
            return self._maps
        changed = [key for key in changed_entry_keys(self._entries, entries) if key[0] == MULTIPATH_MAP]
        self._entries = entries
        if changed:
            cells = dict(self._maps.cells)
            for key in changed:
                entry = entries.get(key)
                if entry is None or entry.cell.state == ABSENT_STATE:
                    cells.pop(key[1], None)
                else:
                    cells[key[1]] = split_cell(entry.cell, entry.seq)
            self._maps = NodeMaps(cells)
        return self._maps
