"""The record and the cell of what this node remembers. Both follow the reports that it has published."""

import time
from functools import cache

from msgspec import Struct

from agent.cluster.problems.stranded_disks import stranded_disks
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.absent_luns import is_used_elsewhere, present_luns
from agent.host.remembered.absent_luns import KnownLuns, updated_luns
from agent.host.shared_state import HostState
from agent.host.storage.saved_value import SavedValue
from apply.cells.guests import Guests
from apply.cells.remembered import MAX_ABSENT, MAX_STRANDED, MAX_STRANDED_GUESTS, REMEMBERED_CELL, Remembered, StrandedDisk
from store.health.cells import NODE_FACTS, Cell
from store.health.matrix import CellState, Freshness
from store.kv import Records

RECORD_KIND = "remembered"


class SavedDisks(Struct, frozen=True):
    """The stranded disks of one boot."""

    boot: str = ""
    disks: tuple[StrandedDisk, ...] = ()


class MemoryKeeper:
    """The keeper of the memory. Add `cells` to each report, and call `update` after it."""

    def __init__(self, state: HostState, view: ClusterView, records: Records, boot: str) -> None:
        self._state = state
        self._view = view
        self._boot = boot
        self._saved_disks = SavedValue(records, RECORD_KIND, "stranded", SavedDisks())
        self._saved_luns = SavedValue(records, RECORD_KIND, "luns", KnownLuns())
        self._disks: tuple[StrandedDisk, ...] = ()
        self._luns = KnownLuns()
        self._was_complete = False
        self._entries: object = None
        self._published = Remembered()
        self.cells: list[Cell] = []

    async def load(self) -> None:
        """Continue with the memory of the agent's last run."""
        saved = await self._saved_disks.load(SavedDisks)
        self._disks = saved.disks if saved.boot == self._boot else ()
        self._luns = await self._saved_luns.load(KnownLuns)
        self._build_cells()

    async def update(self) -> None:
        """Follow this node's last report, and ask for another poll if `cells` have changed."""
        view = self._view
        name = self._state.name
        entries = view.entries(name)
        is_unchanged = entries is self._entries and not self._luns.absent
        if is_unchanged or view.cell(name, NODE_FACTS, "node") is None:
            return
        self._entries = entries
        self._disks = tuple(map(_shortened, stranded_disks(view, name, self._disks)[:MAX_STRANDED]))
        self._update_luns()
        if self._build_cells():
            self._state.poll.set()
        await self._saved_disks.save(SavedDisks(self._boot, self._disks) if self._disks else SavedDisks())
        await self._saved_luns.save(self._luns)

    def _update_luns(self) -> None:
        view = self._view
        name = self._state.name
        others = {node: state for node, state in view.freshness_by_node().items() if node != name and state is not Freshness.LEFT}
        luns_of = cache(lambda node: present_luns(view, node))

        def acceptance_of(lun: str) -> str:
            edit, _ = view.config.acks.get(f"ack/{name}/{lun}", ("", None))
            return edit

        def may_return(lun: str) -> bool:
            if any(state is not Freshness.FRESH for state in others.values()):  # a stored report may be older than the LUN
                return True
            return any(lun in luns_of(node) or lun in view.remembered(node).absent_luns for node in others)

        has_unknown_maps = any(situation.fields.state == CellState.UNKNOWN for situation in view.maps(name).groups)
        is_complete = view.node_facts(name).daemon in ("running", "not-installed") and not has_unknown_maps
        is_watched = is_complete and self._was_complete
        self._luns = updated_luns(self._luns, luns_of(name), is_watched=is_watched, acceptance_of=acceptance_of, may_return=may_return)
        self._was_complete = is_complete

    def _build_cells(self) -> bool:
        """Return whether the cells have changed."""
        absent = sorted(self._luns.absent)
        if len(absent) > MAX_ABSENT:
            absent.sort(key=lambda lun: not is_used_elsewhere(self._view, self._state.name, lun))
        remembered = Remembered(self._disks, tuple(absent[:MAX_ABSENT]))
        if remembered == self._published:
            return False
        self._published = remembered
        self.cells = [Cell(*REMEMBERED_CELL, "healthy", (), remembered.to_plain(), {}, time.time())] if self._disks or absent else []
        return True


def _shortened(disk: StrandedDisk) -> StrandedDisk:
    running = tuple(disk.guests.running or ())
    listed = running[:MAX_STRANDED_GUESTS]
    guests = Guests(listed, disk.guests.omitted + len(running) - len(listed), disk.guests.complete)
    return StrandedDisk(disk.lun, tuple(disk.codes), guests, disk.subsystem, disk.path, disk.failed_in)
