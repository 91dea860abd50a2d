"""A thin pool that n1 has active, and stand-ins for what another node knows about it."""

from pathlib import Path

from apply.cells.storage import VolumeList
from apply.cells.tasks import Activation, LunInspection
from apply.volumes.activation.exclusive import ExclusiveVolume, Kind
from apply.volumes.activation.guard import ActivationGuard

POOL = ExclusiveVolume("n1", Kind.POOL, "san/pool", "pool".ljust(32, "0"))
DANGER = Activation(volumes=["san/pool"], exclusive=["san/pool"], endangered=["san/pool"], volume_list=VolumeList(["root"]))
DOUBT = Activation(unknown="LVM did not answer")
HARMLESS = Activation()


def guard_for(wwid, activation, *, map_name="pool", root=Path("/nonexistent"), **parts):
    """Return the guard of n2, on which an event of this LUN has the given effect."""

    async def inspect(asked):
        assert asked == wwid
        return LunInspection(complete=True, map_name=map_name, activation=activation)

    return ActivationGuard(node="n2", elsewhere=lambda: {wwid: [POOL]}, inspect=inspect, root=root, **parts)


def volume_row(name, **fields):
    """Return the row of `lvs` for `group/volume`, which LVM may autoactivate unless the fields differ."""
    group, _, volume = name.partition("/")
    row = dict.fromkeys(("pool_lv", "origin", "vg_systemid", "vg_lock_type", "vg_tags", "lv_tags", "lv_skip_activation"), "")
    row |= {"vg_name": group, "lv_name": volume, "lv_uuid": volume.ljust(32, "0"), "lv_attr": "-wi"}
    return row | {"vg_autoactivation": "enabled", "lv_autoactivation": "enabled"} | fields
