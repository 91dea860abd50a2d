"""The records and the cell with what a node remembers about earlier reports."""

from agent.host.remembered.absent_luns import KnownLuns
from agent.host.remembered.keeper import SavedDisks
from apply.cells.guests import Guest, Guests
from apply.cells.remembered import Remembered, StrandedDisk
from store.codes.maps import ALL_PATHS_FAILED, DIRECT_PATH_DOWN

_GUESTS = Guests((Guest("vm", 102, "db1"),), omitted=1, complete=True)
DISKS = SavedDisks(
    "boot-1",
    (
        StrandedDisk("3600a", (ALL_PATHS_FAILED,), _GUESTS),
        StrandedDisk("3600b", (DIRECT_PATH_DOWN,), path="fc:1>a", failed_in="map"),
        StrandedDisk("eui.01", (ALL_PATHS_FAILED,), _GUESTS, subsystem="nqn.2014-08.org.example:array"),
    ),
)
LUNS = KnownLuns(("3600a", "3600b"), {"3600c": ""})
REMEMBERED = Remembered(DISKS.disks, tuple(LUNS.absent))
