"""The cell in which a node reports the ages of its links, and the value that accepts a single point of failure."""

from agent.host.health.link_order import LinkOrder
from apply.cells.link_ages import LinkAge, LinkAges
from apply.health.path_history import PathHistory
from apply.health.saved_history import OtherDiskPath, SavedHistory, SharedHistory
from apply.health.sick.detector import Errors, Latency, PathRecord

AGES = LinkAges([LinkAge("fc:2100000e1e000101", "fc:524a937000bb0211", 12.5)], 3600.0, 42, {"n2": 7}, 5000.0)


STOP_REQUEST = LinkAges([], request=43, answered={"n2": 7, "stop/n2": 8}, requests=(43, 42, 40))


LINK_ORDER = LinkOrder("boot-1", 20.0, ((("fc:2", "fc:b"), 100.0),), (("fc:1", "fc:a"),))
EARLIER_AGES = LinkAges([], last_change=500.0, earlier=[LinkAge("fc:2", "fc:b", 400.0)], earlier_others=480.0)


SUSPECTED_AGES = LinkAges([LinkAge("fc:2", "fc:b", 4.0, suspected=True)], 3600.0, last_change=500.0)


_PAST = PathHistory(failures={"fc:2>b": (80.0, 90.0, 100.0)}, flapping_until={"fc:2>b": 700.0}, marginal_until={"fc:1>a": 650.0})
PATH_HISTORY = SavedHistory(
    "boot-1",
    maps=(SharedHistory(("3600a", "3600b"), _PAST),),
    subsystems=(SharedHistory(("nqn.2014-08.org.example:array",), _PAST),),
    sick={"3600a": {"fc:1>a": PathRecord(Latency(True, 0.0, 120.0), Errors(True, (), 60.0))}},
)


OTHER_DISKS = SavedHistory("boot-1", other_disks=(OtherDiskPath("3600a", "sdc", 41_207),))
