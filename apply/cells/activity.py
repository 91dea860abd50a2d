"""The cell in which an agent tells its peers why it may be about to fall silent, or seem to make no progress."""

from enum import StrEnum

from store.health.cells import GOSSIP_REACH, Cell, CellView
from store.health.detail import Detail

ACTIVITY_CELL = (GOSSIP_REACH, "activity")
"""The kind and id of the cell."""


class Activity(StrEnum):
    """What an agent is doing."""

    RUNNING = "running"
    RECEIVING_SNAPSHOT = "receiving-snapshot"
    STOPPING = "stopping"
    """It is stopping in order. This is reported only if its silence would otherwise be an error."""


class _ActivityDetail(Detail, frozen=True):
    activity: str = ""


def activity_cell(activity: Activity) -> Cell:
    """Return the cell that reports an activity."""
    return Cell(*ACTIVITY_CELL, "healthy", detail=_ActivityDetail(activity.value).to_plain())


def read_activity(cell: CellView | None) -> str:
    """Return the reported activity, or an empty string if there is none."""
    return cell.read(_ActivityDetail).activity if cell is not None else ""
