"""A write-through cache for record kinds that have no other writer."""

import asyncio
from collections.abc import Iterable, Mapping

from store.kv import Records


class HeldRecords:
    """A `Records` implementation that caches each kind it loads. A failed or cancelled write evicts the kind."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._held: dict[str, dict[str, bytes]] = {}
        self._one_at_a_time = asyncio.Lock()

    async def load(self, kind: str) -> dict[str, bytes]:
        async with self._one_at_a_time:
            if kind not in self._held:
                self._held[kind] = await self._records.load(kind)
            return dict(self._held[kind])

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        async with self._one_at_a_time:
            cached, deleted = self._held.get(kind), tuple(delete)
            if cached is not None and put.items() <= cached.items() and cached.keys().isdisjoint(deleted):
                return  # already stored
            self._held.pop(kind, None)
            await self._records.change(kind, put, deleted)
            if cached is not None:
                for name in deleted:
                    cached.pop(name, None)
                self._held[kind] = {**cached, **put}
