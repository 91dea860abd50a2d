"""The iSCSI targets of Proxmox VE's storages that this node has had, which it must have again after a boot."""

import time
from collections.abc import Collection

from msgspec.structs import replace

from agent.host.storage.proxmox_polling import PROXMOX_RECORD_KIND
from agent.host.storage.saved_value import SavedValue
from apply.cells.storage import PROXMOX_PREFIX, VolumeGroupDetail
from apply.syntax.storage_cfg import ProxmoxStorage
from apply.volumes.proxmox import LocalStorageView, ProxmoxHealth
from store.codes.storages import PROXMOX_NO_SESSION, STORAGES_NOT_LOOKED_AT
from store.health.cells import STORAGE, Cell, mark_unknown
from store.kv import Records

TARGETS_RECORD = "targets"
Targets = dict[str, tuple[str, str]]
"""By storage ID: the lower-case target, and the ID of the last boot in which the node had it."""


class KnownTargets:
    """The memory of the targets. It needs no LUN, because the unconfigured LUNs of a target may come and go."""

    def __init__(self, records: Records, boot: str) -> None:
        self._record = SavedValue[Targets](records, PROXMOX_RECORD_KIND, TARGETS_RECORD, {})
        self._boot = boot
        self._targets: Targets = {}

    async def load(self) -> None:
        """Load what an earlier run of the agent saved."""
        self._targets = {**await self._record.load(Targets), **self._targets}

    async def save(self) -> None:
        """Save the targets if they have changed."""
        await self._record.save(dict(self._targets))

    def update(self, storages: Collection[ProxmoxStorage], local: LocalStorageView) -> None:
        """Note the targets that the node has now. `storages` are its monitored `iscsi` storages, and all others are forgotten."""
        before, self._targets = self._targets, {}
        for storage in storages:
            target = storage.target.lower()
            if _has_target(storage, local):
                self._targets[storage.id] = (target, self._boot)
            elif storage.id in before and before[storage.id][0] == target:
                self._targets[storage.id] = before[storage.id]

    def diagnose(self, storage: ProxmoxStorage, local: LocalStorageView, *, is_missed_elsewhere: bool) -> ProxmoxHealth | None:
        """Return the health of a storage whose target has not come back on some node, or None for any other storage.

        The nodes that have the target report it too, or the storage would seem to have failed on all of its nodes.
        """
        if storage.id not in self._targets:
            return None
        cell = Cell(STORAGE, PROXMOX_PREFIX + storage.id, "healthy", (), VolumeGroupDetail(type=storage.type).to_plain(), {}, time.time())
        if self._targets[storage.id][1] == self._boot:
            return ProxmoxHealth(cell) if is_missed_elsewhere and _has_target(storage, local) else None
        cell = replace(cell, state="missing", reasons=(PROXMOX_NO_SESSION,))
        awaits_first_poll = local.groups is not None and local.sessions is None
        return ProxmoxHealth(mark_unknown(cell, STORAGES_NOT_LOOKED_AT) if awaits_first_poll else cell)


def _has_target(storage: ProxmoxStorage, local: LocalStorageView) -> bool:
    return storage.target.lower() in (local.luns_by_target if local.sessions is None else local.sessions)
