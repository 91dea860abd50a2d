"""The prediction of what LVM would activate on this host after an event of a LUN's map. It changes nothing.

LVM's udev rule activates a group when the map reports `DM_ACTIVATION=1`, unless the group is marked in /run/lvm/vgs_online. It does not
know of other nodes. The mark is missing if the group was created since the boot, and after a deactivation. These are the
results on Debian 13, with LVM 2.03.31 and multipath-tools 0.11, for a group without the mark:

    event                                                    activates
    a new map                                                yes
    a rename                                                 yes
    a resize that changes the size                           yes
    `multipathd reload map`, `reconfigure all`               yes
    `multipathd reconfigure` after the paths have grown      yes
    `multipathd reconfigure`, also with a new table          no
    a restart of multipathd, or a rescan of known paths      no
    one of several paths leaves, joins, fails or returns     no

The first path of a map without any counts as a risk, because multipath's udev rule can set `DM_ACTIVATION` for it.
"""

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from apply.cells.tasks import MAX_TEXTS, Activation
from apply.host.run_command import ProgramRunner
from apply.multipathd.topology import sanitize
from apply.volumes.activation.exclusive import ByLun, ExclusiveVolume, Kind
from apply.volumes.activation.volume_list import online_groups, read_list_without
from apply.volumes.lvm import Lvm, needs_locks
from store.errors import UnavailableError
from store.threads import run_in_thread

LVM_SECONDS = 10.0
"""The time for the questions about the LUN, and again for those about the whole host."""
MAX_NAMED_VOLUMES = 8
MAX_LIST_CHARS = 1500
"""A longer list is not reported, because every deferred step repeats it."""
_FIELDS = ("vg_name", "lv_name", "lv_uuid", "lv_attr", "pool_lv", "origin", "vg_systemid", "vg_lock_type")

Elsewhere = Callable[[], ByLun]
"""A function that returns the exclusive volumes that only other nodes have active."""
_Row = Mapping[str, str]


class _Family(NamedTuple):
    """An exclusive volume, with the volumes whose activation includes it. Names are `group/volume`."""

    name: str
    uuid: str
    members: set[str]

    def is_reported_as(self, volume: ExclusiveVolume) -> bool:
        if volume.kind is Kind.UNLISTED:
            return self.name.partition("/")[0] == volume.group
        return self.uuid == volume.uuid


@dataclass(frozen=True)
class ActivationPredictor:
    """The predictor of the host below `root`. The runners are None without storage tools.

    `programs` reads only the LUN. `host_programs` reads all disks, so another LUN can make it hang.
    """

    root: Path
    programs: ProgramRunner | None
    host_programs: ProgramRunner | None
    elsewhere: Elsewhere = dict

    async def predict(self, wwid: str, devices: Sequence[str], inactive: Collection[str], *, unknown: str, has_map: bool) -> Activation:
        """Return the effect of an event. `devices` are the LUN's physical volumes, unless `unknown` says why it could not be read."""
        held = self.elsewhere().get(wwid, ())
        online = await run_in_thread(online_groups, self.root)
        exposed = [volume for volume in held if volume.group not in online]
        if self.programs is not None and not await self.programs.has("lvm"):
            return Activation()
        if not unknown and self.programs is not None:
            waiting = {name for name in inactive if name.partition("/")[0] not in online}
            try:
                return await self._ask(Lvm(self.programs, self.root), wwid, devices, waiting, exposed, has_map=has_map)
            except TimeoutError:
                unknown = f"LVM did not answer within {LVM_SECONDS:g} s"
            except UnavailableError as error:
                unknown = error.message
        return Activation() if held and not exposed else Activation(unknown=sanitize(unknown))

    async def _ask(
        self, lvm: Lvm, wwid: str, devices: Sequence[str], waiting: set[str], exposed: Sequence[ExclusiveVolume], *, has_map: bool
    ) -> Activation:
        if not devices or not (waiting or exposed):
            return Activation()
        async with asyncio.timeout(LVM_SECONDS):
            automatic = waiting & await lvm.activated_by_events(devices)
            rows = await lvm.rows("lvs", _FIELDS, only=devices)
            if exposed and not rows:
                return Activation(unknown="LVM finds no logical volume on the LUN")
            automatic -= await _reserved(lvm, rows)
        started = [family for family in _families(rows) if family.members & automatic]
        endangered = [(volume, family) for volume in exposed for family in started if family.is_reported_as(volume)]
        activation = Activation(
            volumes=sorted(automatic)[:MAX_NAMED_VOLUMES],
            more_volumes=max(0, len(automatic) - MAX_NAMED_VOLUMES),
            groups=sorted({name.partition("/")[0] for name in automatic}),
            exclusive=[family.name for family in started][:MAX_TEXTS],
            endangered=sorted({volume.name for volume, _ in endangered})[:MAX_TEXTS],
        )
        if not started:
            return activation
        unwanted = {name for family in [family for _, family in endangered] or started for name in family.members}
        return await self._with_whole_host(activation, wwid, devices, unwanted, has_map=has_map)

    async def _with_whole_host(
        self, activation: Activation, wwid: str, devices: Sequence[str], unwanted: Collection[str], *, has_map: bool
    ) -> Activation:
        """Add the list that prevents the activation, or withdraw it if LVM's filters or its devices file hide the map."""
        if self.host_programs is None:
            return activation
        lvm = Lvm(self.host_programs, self.root)
        try:
            async with asyncio.timeout(LVM_SECONDS):
                if has_map and not any(device.wwid == wwid and device.kind != "path" for device in (await lvm.report()).devices):
                    return Activation()
                volume_list = await read_list_without(lvm, self.root, unwanted, devices)
        except (TimeoutError, UnavailableError):
            return activation
        is_usable = volume_list is not None and sum(map(len, volume_list.entries)) <= MAX_LIST_CHARS
        return replace(activation, volume_list=volume_list) if is_usable else activation


def _families(rows: Sequence[_Row]) -> Iterator[_Family]:
    """Yield the family of each thin pool and each copy-on-write snapshot in the rows of `lvs`."""
    users: dict[str, set[str]] = {}
    uuids = {}
    for row in rows:
        name, pool, origin = (f"{row['vg_name']}/{row[field]}" if row[field] else "" for field in ("lv_name", "pool_lv", "origin"))
        is_snapshot = bool(origin) and not pool
        for needed in filter(None, (pool, origin)):
            users.setdefault(needed, set()).add(name)
        if is_snapshot:  # LVM activates an origin only together with its snapshots
            users.setdefault(name, set()).add(origin)
        if is_snapshot or row["lv_attr"].startswith("t"):
            uuids[name] = row["lv_uuid"].replace("-", "")
    for name, uuid in sorted(uuids.items()):
        members = set()
        pending = [name]
        while pending:
            if (member := pending.pop()) not in members:
                members.add(member)
                pending += users.get(member, ())
        yield _Family(name, uuid, members)


async def _reserved(lvm: Lvm, rows: Sequence[_Row]) -> set[str]:
    """Return the volumes that lvmlockd, or the system ID of another host, keeps this host from autoactivating."""
    own_ids = await lvm.system_ids() if any(row["vg_systemid"] for row in rows) else set()
    reserved = set()
    for row in rows:
        is_foreign = bool(row["vg_systemid"]) and row["vg_systemid"] not in own_ids
        if is_foreign or needs_locks(row):
            reserved.add(f"{row['vg_name']}/{row['lv_name']}")
    return reserved
