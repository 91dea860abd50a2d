"""A write-through cache for records of the node's key-value store (`store.kv`), for kinds that have no other writer."""

import asyncio
from collections.abc import Iterable, Mapping

from store.kv import Records


class CachedRecords:
    """A `Records` implementation that caches each kind it loads. A failed or cancelled write evicts the kind."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._cache: dict[str, dict[str, bytes]] = {}
        self._lock = asyncio.Lock()

    async def load(self, kind: str) -> dict[str, bytes]:
        async with self._lock:
            if kind not in self._cache:
                self._cache[kind] = await self._records.load(kind)
            return dict(self._cache[kind])

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        async with self._lock:
            cached, deleted = self._cache.get(kind), tuple(delete)
            if cached is not None and put.items() <= cached.items() and cached.keys().isdisjoint(deleted):
                return  # already stored
            self._cache.pop(kind, None)
            await self._records.change(kind, put, deleted)
            if cached is not None:
                for name in deleted:
                    cached.pop(name, None)
                self._cache[kind] = {**cached, **put}
