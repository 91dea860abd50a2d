"""The cell with a node's layers, and the faults of records, the greedy claims and the exclusive mounts in the other cells about a boot."""

from apply.cells.audit.boot import BootFacts, Login, Logins
from apply.cells.audit.boot_disks import DiskClaimFacts
from apply.cells.audit.layers import LayerFacts, LayerGroup, Verdict
from apply.cells.audit.mounts import ExclusiveMount, MountEntry, MountFacts

_LUN = "36001405000000000000000000000000a"
FACTS = (
    LayerFacts(
        [
            LayerGroup("iscsi-session", ["iqn.2001-05.com.example:a at 10.0.1.10:3260"], count=2, keys=["open-iscsi.service"]),
            LayerGroup("map", ["data"], verdict=1, below=[0], luns=[_LUN]),
            LayerGroup("mount", ["/srv"], verdict=2, below=[1]),
        ],
        [
            Verdict("returns", "the evidence"),
            Verdict("does-not-return", "the fault", "the cure", "map-not-persistent"),
            Verdict("not-checked", "the reason", "the step", is_unreadable=True),
        ],
        "another reason",
    ),
    BootFacts(logins=[Logins("10.0.1.10:3260", "default", Login.AUTOMATIC, targets=["iqn.2001-05.com.example:a"], faults=["chap"])]),
    DiskClaimFacts(claimed=[_LUN], unlisted=[_LUN]),
    MountFacts(
        [MountEntry(target="/srv", has_copy=True)], exclusive=[ExclusiveMount("1111", [_LUN], "/srv", at_boot=True, read_only=True)]
    ),
)
