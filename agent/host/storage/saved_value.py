"""A value that a reader of the host saves for the next run of the agent."""

from typing import Generic, TypeVar

import msgspec
import structlog

from store.errors import PathmeshError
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
        self._failing = False

    async def load(self, record_type: type[Value]) -> Value:
        """Return the saved value, or the empty one if it is missing or unreadable. Later polls recreate it."""
        try:
            if (data := (await self._records.load(self._kind)).get(self._name)) is not None:
                self._saved = msgspec.json.decode(data, type=record_type)
        except (PathmeshError, msgspec.MsgspecError) as error:
            log.info("failed to load record", what=self._name, why=type(error).__name__)
        return self._saved

    async def save(self, value: Value) -> None:
        """Save the value unless it is saved already. After a failure, such as a full disk, the next call tries again."""
        if value == self._saved:
            return
        try:
            await self._records.change(self._kind, {self._name: msgspec.json.encode(value)})
        except PathmeshError as error:
            if not self._failing:
                log.warning("failed to save record", what=self._name, code=error.code)
            self._failing = True
        else:
            self._saved, self._failing = value, False
