"""An in-memory stand-in for the database's records, for tests, benchmarks and golden files."""

from collections.abc import Iterable, Mapping


class MemoryRecords:
    """An in-memory implementation of `store.kv.Records`."""

    def __init__(self) -> None:
        self._records: dict[str, dict[str, bytes]] = {}

    async def load(self, kind: str) -> dict[str, bytes]:
        return dict(self._records.get(kind, {}))

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        records = self._records.setdefault(kind, {})
        for name in delete:
            records.pop(name, None)
        records.update(put)
