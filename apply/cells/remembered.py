"""The cell in which a node reports what it has seen earlier, and what a restart or a stopped multipathd would otherwise hide."""

from collections.abc import Sequence

from apply.cells.guests import Guests
from store.codes.entry import Code
from store.health.cells import SAN_LINKS
from store.health.detail import Detail
from store.limits import limit

REMEMBERED_CELL = (SAN_LINKS, "remembered")
"""The kind and id of the cell that contains `Remembered`. A node that remembers nothing has no such cell."""
MAX_STRANDED = limit("stranded_disks")
MAX_STRANDED_GUESTS = limit("stranded_guests")
MAX_ABSENT = limit("absent_luns")


class StrandedDisk(Detail, frozen=True):
    """A disk that served no I/O while guests ran on it, or while anything used its path device. The field names are stored."""

    lun: str = ""
    codes: Sequence[Code] = ()
    guests: Guests = Guests()
    subsystem: str = ""
    """The NQN, if the disk is a native NVMe namespace."""
    path: str = ""
    """The identity of the path, if its device is used without a map."""
    failed_in: str = ""
    """What showed that this path is down: `map` for the LUN's own map, `link` for all maps over its link, or nothing for its host port."""

    @property
    def has_guests(self) -> bool:
        """Whether guests are known to have run on it."""
        return bool(self.guests.running or self.guests.omitted)


class Remembered(Detail, frozen=True):
    """`stranded` has the disks of this boot. `absent_luns` disappeared while the agent could not see whether they were detached."""

    stranded: Sequence[StrandedDisk] = ()
    absent_luns: Sequence[str] = ()
