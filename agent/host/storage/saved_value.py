"""A value that a reader of the host saves for the next run of the agent."""

from typing import Generic, TypeVar

import msgspec
import structlog

from store.kv import Records

Value = TypeVar("Value")

log = structlog.get_logger("host")


class SavedValue(Generic[Value]):
    """One record in JSON."""

    def __init__(self, records: Records, kind: str, name: str, empty: Value) -> None:
        self._records = records
        self._kind = kind
        self._name = name
        self._saved = empty

    async def load(self, record_type: type[Value]) -> Value:
        """Return the saved value, or the empty one if it is missing or unreadable. Later polls recreate it."""
        try:
            if (data := (await self._records.load(self._kind)).get(self._name)) is not None:
                self._saved = msgspec.json.decode(data, type=record_type)
        except msgspec.MsgspecError as error:
            log.info("failed to load record", what=self._name, why=type(error).__name__)
        return self._saved

    async def save(self, value: Value) -> None:
        """Save the value unless it is saved already."""
        if value == self._saved:
            return
        await self._records.change(self._kind, {self._name: msgspec.json.encode(value)})
        self._saved = value
