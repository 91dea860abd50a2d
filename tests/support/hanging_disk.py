"""Writes that do not return, for agents in virtual time."""

import asyncio
import contextlib
from unittest.mock import patch

from agent.base.statedir.applied_clock import APPLIED_RECORD_KIND
from agent.host.storage.allowed_portals import PORTAL_RECORD_KIND
from agent.host.tasks.journal import TASKS_KIND
from apply.reconcile.journal_store import JOURNAL_KIND, OWNERSHIP_KIND
from apply.reconcile.maps.reconfigure_guard import RECONFIGURE_KIND
from apply.reconcile.maps.repair import REPAIRS_KIND
from store.database.sqlite import Database

KINDS_OF_CHANGES = {
    APPLIED_RECORD_KIND,
    PORTAL_RECORD_KIND,
    TASKS_KIND,
    JOURNAL_KIND,
    OWNERSHIP_KIND,
    RECONFIGURE_KIND,
    REPAIRS_KIND,
    "in-effect",
}
"""The kinds of records that an apply or a task needs."""


def _delayed(call, has_returned, hangs=lambda *_: True):
    async def wait_and_call(*arguments):
        if hangs(*arguments):
            await has_returned.wait()
        return await call(*arguments)

    return lambda *arguments: asyncio.ensure_future(wait_and_call(*arguments))


def disk_threads(cluster, name):
    """Return the threads of an agent that write to its state directory."""
    node = cluster._nodes[name]
    log = node.runner._log
    return {"database": log._database._worker, "guard": log._watermark_file._worker, "incidents": node.incidents._worker}


@contextlib.contextmanager
def hanging_threads(threads):
    """Finish no call in these threads before the end of the block."""
    has_returned = asyncio.Event()
    with contextlib.ExitStack() as stack:
        stack.callback(has_returned.set)
        for thread in threads:
            stack.enter_context(patch.object(thread, "run", _delayed(thread.run, has_returned)))
        yield


def hanging_disks(cluster, *names):
    """Let all reads and writes of these agents' state directories hang during the block."""
    return hanging_threads(thread for name in names for thread in disk_threads(cluster, name).values())


@contextlib.contextmanager
def hanging_records(hangs):
    """Let all agents' writes of events hang, and those of the kinds of records for which `hangs(kind)` is true. Edits are stored."""
    has_returned = asyncio.Event()
    change = _delayed(Database.change_records, has_returned, lambda _database, kind, *_: hangs(kind))
    with patch.multiple(Database, change_records=change, append_events=_delayed(Database.append_events, has_returned)):
        try:
            yield
        finally:
            has_returned.set()
