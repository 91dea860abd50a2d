"""The two ways in which a running agent stores records, and its report about the disk below them."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from agent.base.statedir.deferred_records import DeferredRecords
from agent.base.statedir.records_cache import CachedRecords
from store.codes.entry import Code
from store.codes.finding import encode_note
from store.database.pending_calls import PendingCalls
from store.database.sqlite import Database, DatabaseRecords
from store.kv import Records


@dataclass(frozen=True, slots=True)
class NodeRecords:
    """The records of a running agent."""

    durable: Records
    """For the components that change the host or admit nodes. A write waits until it is on the disk."""
    deferred: DeferredRecords
    """For the components that only watch. No call waits."""
    pending: PendingCalls

    def notes(self) -> list[str]:
        """Return the note for the node's health report if a write has hung or failed for too long."""
        error = self.pending.hang_error() or self.deferred.lasting_error()
        return [encode_note(Code(error.code), error.message)] if error else []


@asynccontextmanager
async def open_records(database: Database) -> AsyncIterator[NodeRecords]:
    """Read all records, and write the deferred ones until the block has ended."""
    durable = CachedRecords(DatabaseRecords(database), await database.load_all_records())
    deferred = DeferredRecords(durable)
    async with deferred.writing():
        yield NodeRecords(durable, deferred, database.pending)
