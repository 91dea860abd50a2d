"""A write-through copy of all records of the node's key-value store (`store.kv`). A running agent has no other writer of records."""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Mapping

from store.kv import Records


class CachedRecords:
    """The durable `Records` of a running agent. `stored` has all records that were on the disk at the start, by kind."""

    def __init__(self, disk: Records, stored: Mapping[str, dict[str, bytes]]) -> None:
        self._disk = disk
        self._cache = defaultdict(dict, stored)
        self._uncertain: set[str] = set()
        """The kinds with a write that has failed or was cancelled, and may have reached the disk nevertheless."""
        self._locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    def last_known(self, kind: str) -> dict[str, bytes]:
        """Return the records after the last successful write, without waiting for one in progress."""
        return dict(self._cache[kind])

    async def load(self, kind: str) -> dict[str, bytes]:
        async with self._locks[kind]:
            return dict(await self._stored(kind))

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        put = dict(put)
        deleted = tuple(delete)
        async with self._locks[kind]:
            stored = await self._stored(kind)
            if put.items() <= stored.items() and stored.keys().isdisjoint(deleted):
                return
            self._uncertain.add(kind)
            await self._disk.change(kind, put, deleted)
            self._uncertain.remove(kind)
            for name in deleted:
                stored.pop(name, None)
            stored.update(put)

    async def _stored(self, kind: str) -> dict[str, bytes]:
        if kind in self._uncertain:
            self._cache[kind] = await self._disk.load(kind)
            self._uncertain.remove(kind)
        return self._cache[kind]
