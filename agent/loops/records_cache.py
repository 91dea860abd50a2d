"""Records that are read from the disk once: for kinds that nobody else writes."""

import asyncio
from collections.abc import Iterable, Mapping

from store.kv import Records


class HeldRecords:
    """The `Records` port with a copy of each kind that was read. After a write that failed or was cut off, the disk is asked again."""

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
            held, gone = self._held.get(kind), tuple(delete)
            if held is not None and put.items() <= held.items() and held.keys().isdisjoint(gone):
                return  # the disk has it so
            self._held.pop(kind, None)
            await self._records.change(kind, put, gone)
            if held is not None:
                for name in gone:
                    held.pop(name, None)
                self._held[kind] = {**held, **put}
