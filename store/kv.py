"""A durable key-value store, `(kind, id) -> bytes`, for data that a single module owns.

It holds the reconcile journal, the allow-list ownership manifest and the path baselines. Each owner defines the format of its values.
"""

from collections.abc import Iterable, Mapping
from typing import Protocol, TypeVar

import msgspec

_Value = TypeVar("_Value")


class Records(Protocol):
    """The key-value store interface. Every write is atomic.

    A component that changes the host gets an implementation whose writes are durable (fsynced) before they return, and may raise
    PathmeshError. A component that only watches gets one that neither waits nor fails (`agent.base.statedir.node_records`).
    """

    async def load(self, kind: str) -> dict[str, bytes]:
        """Return all records of `kind`, by ID."""

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        """Write and remove records of one kind in one transaction."""


class MemoryRecords:
    """An in-memory implementation of `Records`, which is not durable."""

    def __init__(self) -> None:
        self._records: dict[str, dict[str, bytes]] = {}

    async def load(self, kind: str) -> dict[str, bytes]:
        return dict(self._records.get(kind, {}))

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        records = self._records.setdefault(kind, {})
        for name in delete:
            records.pop(name, None)
        records.update(put)


def decode_json(data: bytes, kind: type[_Value]) -> _Value | None:
    """Return the value of a record in JSON, or None if the record is empty or damaged."""
    try:
        return msgspec.json.decode(data, type=kind)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return None
