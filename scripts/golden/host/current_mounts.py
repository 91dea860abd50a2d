"""The cell and the record of the file systems that a node has mounted now."""

from agent.features.audit.model.mount_remainders import Remainder
from apply.cells.audit.autostart_guests import AutostartFacts, AutostartGuest
from apply.cells.audit.current_mounts import CurrentMount, CurrentMountFacts, RivalMount

_RIVAL = RivalMount("n2", "b1b1b1b1b1b1", "/mnt", read_only=True, has_confirmed=True)
CURRENT_MOUNTS = CurrentMountFacts(
    [CurrentMount([("36001", "/part1")], "/srv", False, "0c0c0c0c0c0c", "a1a1a1a1a1a1", [_RIVAL])], omitted=1
)
_WRITER = RivalMount("n2", "b2b2b2b2b2b2", "/mnt", has_confirmed=True)
_POOL_RIVAL = RivalMount("n2", "b3b3b3b3b3b3", "san/data", has_confirmed=True, is_open=True)
KERNEL_MOUNTS = CurrentMountFacts(
    [CurrentMount([("36001", "")], "/srv", True, "0c0c0c0c0c0c", "a1a1a1a1a1a1", (), "0d0d0d0d0d0d", True, {"n2": "b2b2b2b2b2b2"})],
    ended=[CurrentMount(token="a2a2a2a2a2a2", rivals=[_WRITER])],
    pools=[CurrentMount([("36002", "LVM-ab-tpool")], "san/data", False, "0e0e0e0e0e0e", "a3a3a3a3a3a3", [_POOL_RIVAL], is_open=True)],
    omitted_pools=1,
)
REMAINDER = Remainder("n1", KERNEL_MOUNTS.mounts[0])
_COPY = RivalMount("n2", "b4b4b4b4b4b4", "shop", has_confirmed=True)
_UUID = "6f1c2a54-0d1e-4b7a-9c33-5a0e7d2b8f41"
GUEST_STATES = CurrentMountFacts(
    mounts=[],
    ended=[],
    guests=[CurrentMount([("36001", "")], "shop", True, "0f0f0f0f0f0f", "a4a4a4a4a4a4", [_COPY], guest_uuid=_UUID, halted_on=["36001"])],
    omitted_guests=1,
    guests_unknown="a file cannot be read",
)
SNAPSHOTS = CurrentMountFacts(
    mounts=[], ended=[], snapshots=[CurrentMount([("36002", "LVM-ab-cow")], "san/before", token="a5a5a5a5a5a5")], omitted_snapshots=1
)
AUTOSTART = AutostartFacts([AutostartGuest("shop", _UUID, [("36001", "")], lacks_device=True)], "a file cannot be read")
