"""Tells how the storages that Proxmox VE has on LUNs fare on this node. They are looked at, and nothing is done with them."""

import asyncio
import socket
import time
from collections.abc import Collection, Mapping
from pathlib import Path

import msgspec
import structlog

from agent.loops.storage.poll import StorageLoop
from agent.loops.storage.proxmox_cfg_watch import StorageCfg, again_and_again, keep, kept
from agent.view.cluster_view import Picture
from apply.cells.node_facts import NodeFacts
from apply.cells.storage import PROXMOX_PREFIX, ProxmoxFound, ProxmoxStorages
from apply.config.model import Lun
from apply.host.zfs_pools import imported_pools, pools_on
from apply.syntax.storage_cfg import ProxmoxStorage
from apply.volumes.proxmox import Sight, fares, is_one, is_wanted, named_lun, never_seen, nodes_needing_luns
from store.codes.host import STORAGE_CFG_OLD
from store.codes.storages import STORAGES_NOT_LOOKED_AT
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, PROXMOX_STORAGES, Cell, not_seen
from store.kv import Records
from store.limits import limit

_LUNS = "luns"
_ROOM = 4096
"""Bytes that a cell has beside its list."""

log = structlog.get_logger("host")


class ProxmoxLoop:
    """Adds Proxmox VE's storages to the cells of a poll."""

    def __init__(
        self, name: str, cfg: StorageCfg, storages: StorageLoop, picture: Picture, records: Records, *, root: Path = Path("/")
    ) -> None:
        """`name` is this node's in the cluster. Proxmox VE calls a node by its host name, which may be another."""
        self._names = frozenset({name, socket.gethostname().partition(".")[0]})
        self._name = name
        self._cfg = cfg
        self._storages = storages
        self._picture = picture
        self._records = records
        self._root = root
        self._pools: Mapping[str, Collection[str]] | None = None
        self._imported: frozenset[str] = frozenset()
        self._luns: dict[str, tuple[str, ...]] = {}
        """The LUNs on which each storage (by row id) was last: what is lost is not there to tell."""
        self._kept: dict[str, tuple[str, ...]] = {}
        """The same as the disk has it."""
        self._left_out = 0

    async def run(self) -> None:
        """Look until cancelled."""
        await self.recall()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._cfg.run(), name="storage-cfg")
            group.create_task(again_and_again(self.look), name="proxmox-storages")

    async def recall(self) -> None:
        """Take up where the storages were in an earlier life."""
        self._kept = await kept(self._records, _LUNS, dict[str, tuple[str, ...]]) or {}
        self._luns = {**self._kept, **self._luns}

    async def look(self) -> None:
        """Look for ZFS pools, where Proxmox VE has any, and keep what was found since the last look."""
        if self._storages.known is not None and any(storage.type == "zfspool" for storage in self._cfg.storages):
            self._pools = await asyncio.to_thread(pools_on, self._storages.numbers, self._root)
            self._imported = await asyncio.to_thread(imported_pools, self._root)
        if self._luns != self._kept:
            self._kept = dict(self._luns)
            await keep(self._records, _LUNS, msgspec.json.encode(self._kept))

    def cells(self, cells: list[Cell]) -> list[Cell]:
        """The cells of a poll, and after them those of Proxmox VE's storages."""
        if not self._cfg.storages:
            return cells
        if self._cfg.old:
            cells = [_with_note(cell) if cell.kind == NODE_FACTS else cell for cell in cells]
        model = self._picture.config.model
        sight = Sight(
            {cell.id: cell for cell in cells if cell.kind == MULTIPATH_MAP},
            self._storages.known,
            self._storages.targets,
            self._pools,
            self._imported,
        )
        found, told = [], {}
        for storage in self._cfg.storages:
            if not is_wanted(storage, model, self._names):
                continue
            name = PROXMOX_PREFIX + storage.id
            elsewhere = self._elsewhere(name) if is_one(storage) else {}
            known = {named_lun(storage, model), *self._remembered(storage, sight)}.union(*elsewhere.values())
            known = {wwid for wwid in known if wwid in model.luns and self._may_have(model.luns[wwid])}
            if fare := fares(storage, model, sight, known, sorted(elsewhere), time.time()):
                found.append(not_seen(fare.cell, STORAGES_NOT_LOOKED_AT) if self._storages.old else fare.cell)
                told[name] = ProxmoxFound(storage.type, sorted(fare.luns), nodes_needing_luns(storage, self._names))
        self._luns = {name: tuple(each.luns) for name, each in told.items()}
        if told:
            found.append(Cell(PROXMOX_STORAGES, "storages", "healthy", (), ProxmoxStorages(self._bounded(told)).told(), {}, time.time()))
        return [*cells, *found]

    def _remembered(self, storage: ProxmoxStorage, sight: Sight) -> Collection[str]:
        """Return the LUNs that a storage was on at the last poll.

        A storage that is not shared drops the LUNs of other nodes. It has them from a time when it was shared, or from an older version
        that treated `nodes` like `shared`.
        """
        name = PROXMOX_PREFIX + storage.id
        luns = self._luns.get(name, ())
        if is_one(storage):
            return luns
        of_others = set[str]().union(*self._elsewhere(name).values())
        return [wwid for wwid in luns if not (wwid in of_others and never_seen(wwid, sight))]

    def _may_have(self, lun: Lun) -> bool:
        """Whether nobody said that a LUN is for other nodes: one target may show each of them another one."""
        return lun.nodes is None or self._name in lun.nodes

    def _elsewhere(self, name: str) -> dict[str, Collection[str]]:
        """The LUNs on which other nodes have the storage, or had it when they were heard last."""
        return {node: luns for node, luns in self._picture.proxmox.nodes_of(name).items() if node != self._name and luns}

    def _bounded(self, told: Mapping[str, ProxmoxFound]) -> dict[str, ProxmoxFound]:
        """As many of them as one cell has room for."""
        left = limit("cell_bytes") - _ROOM
        result: dict[str, ProxmoxFound] = {}
        for name, found in sorted(told.items()):
            left -= len(name) + len(msgspec.json.encode(found))
            if left < 0:
                break
            result[name] = found
        before, self._left_out = self._left_out, len(told) - len(result)
        if self._left_out > before:
            log.warning("too many storages of Proxmox VE for one report", left_out=self._left_out)
        return result


def _with_note(facts: Cell) -> Cell:
    told = facts.read(NodeFacts)
    return msgspec.structs.replace(facts, detail=msgspec.structs.replace(told, notes=[*told.notes, STORAGE_CFG_OLD]).told())
