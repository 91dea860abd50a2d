"""The cells with a node's facts: the state of multipathd, the visible LUNs, and notes on what a poll could not read."""

from collections.abc import Callable, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.node_facts import NodeFacts, OfflineSession
from apply.health.baseline_store import BaselineStore
from apply.health.kernel_reader import KernelReader
from apply.health.maps.inputs import PollInputs
from apply.health.routine_work import DisklessSessions
from apply.health.unconfigured_luns import LUNS_PER_CELL, MAX_VISIBLE_LUNS, overflow_cells
from apply.host.path_facts import IscsiSession
from apply.multipathd.facts import DaemonFacts, facts_cell
from apply.multipathd.topology import sanitize
from store.codes.finding import encode_note
from store.codes.maps import SESSION_WITHOUT_PATH
from store.errors import abbreviate_list
from store.health.cells import Cell
from store.limits import limit


class FactsCells:
    """The source of the facts cells. `host_notes()` is called only while multipathd is neither running nor busy."""

    def __init__(self, kernel: KernelReader, baselines: BaselineStore, host_notes: Callable[[], tuple[str, ...]]) -> None:
        self._kernel = kernel
        self._baselines = baselines
        self._host_notes = host_notes
        self._cached_inputs: object = None
        self._cached_cells: list[Cell] = []

    def build(self, view: PollInputs, daemon: DaemonFacts, omitted: int) -> list[Cell]:
        """Return the cells of a poll. `omitted` is the number of identified maps and of NVMe subsystems that it has no cell for."""
        notes = self._notes(view, daemon)
        omitted += _unidentified_maps(view, daemon)
        visible = self._kernel.visible_luns
        sessions = self._kernel.diskless_sessions
        inputs = (daemon, notes, visible, omitted, sessions.has_recent, sessions.offline)
        if daemon.state != "running" or inputs != self._cached_inputs:
            cell = facts_cell(daemon, tuple(notes), visible[:LUNS_PER_CELL], view.wall, omitted)
            self._cached_cells = [_with_sessions(cell, sessions), *overflow_cells(visible, view.wall)]
            self._cached_inputs = inputs
        return [replace(cell, observed_at=view.wall) for cell in self._cached_cells]

    def _notes(self, view: PollInputs, daemon: DaemonFacts) -> list[str]:
        notes: list[str] = []
        if daemon.state not in ("running", "busy"):
            notes.extend(self._host_notes())
        if view.topology is not None and view.topology.issues:
            notes.append(f"unexpected reply from multipathd: {sanitize(view.topology.issues[0])}")
        if self._kernel.diskless_sessions.lasting:
            notes.append(_diskless_note(self._kernel.diskless_sessions.lasting))
        if self._baselines.lost:
            notes.append(_lost_note(self._baselines.lost))
        unlisted = len(self._kernel.visible_luns) - MAX_VISIBLE_LUNS
        if unlisted > 0:
            notes.append(f"{unlisted} more LUNs are visible")
        return notes


def _unidentified_maps(view: PollInputs, daemon: DaemonFacts) -> int:
    """Return the least number of maps that have no cell because their WWID is unknown."""
    if view.topology is None or daemon.state == "garbage":
        return 0  # the daemon's state already shows that the maps are unknown
    return max(view.topology.without_wwid, 0 if view.topology.complete else 1)


def _with_sessions(cell: Cell, sessions: DisklessSessions) -> Cell:
    """Return the facts with those sessions without a disk that are no problem."""
    if not (sessions.has_recent or sessions.offline):
        return cell
    offline = list(dict.fromkeys(OfflineSession(sanitize(session.target), session.portal) for session in sessions.offline))
    listed = offline[: limit("offline_sessions")]
    facts = replace(
        cell.read(NodeFacts),
        awaits_disks=sessions.has_recent or UNSET,
        offline_sessions=listed or UNSET,
        omitted_sessions=len(offline) - len(listed) or UNSET,
    )
    return replace(cell, detail=facts.to_plain())


def _diskless_note(sessions: Sequence[IscsiSession]) -> str:
    names = abbreviate_list([f"{session.target} at {session.portal}" for session in sessions], 3)
    return encode_note(
        SESSION_WITHOUT_PATH,
        f"iSCSI sessions without any disk: {names}. Check the array's LUN masking, or run `iscsiadm -m session --rescan`",
    )


def _lost_note(lost: Sequence[str]) -> str:
    names = abbreviate_list([*map(sanitize, lost)], 3)
    return f"failed to read the learned paths when the agent started: {names}. They will be requested from other nodes or learned again"
