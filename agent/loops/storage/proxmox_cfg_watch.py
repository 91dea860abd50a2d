"""A watcher that periodically reads Proxmox VE's storage.cfg and never writes it.

The file is on pmxcfs, a FUSE file system. While pmxcfs hangs, any process that touches the file hangs too and cannot be killed. The
file is therefore read by a subprocess, one at a time. The agent does not block on it, and has no stuck thread that could prevent
its exit.

The subprocess costs about 1.5 ms and always reads the whole file of a few kB. Checking the time and size first would take as long.
It could also miss a change, because pmxcfs timestamps have a resolution of one second.

Only the fields that `apply.syntax.storage_cfg` extracts are kept. The text is discarded immediately.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeVar

import msgspec
import structlog

from apply.host.run_command import Programs
from apply.syntax.storage_cfg import BLOCK_TYPES, ProxmoxStorage, read_storage_cfg
from store.errors import PathmeshError, UnavailableError
from store.kv import Records

EVERY_SECONDS = 10.0
READ_SECONDS = 5.0
OLD_AFTER = 3
"""The number of consecutive failed reads after which the data is stale. Proxmox VE's own updates restart pmxcfs."""
RECORDS = "proxmox"
_READING = "storage.cfg"

Form = TypeVar("Form")

log = structlog.get_logger("host")


class StorageCfg:
    """The last successfully read storage.cfg. It is saved across restarts, because the agent may start before pmxcfs."""

    def __init__(self, file: Path, programs: Programs, records: Records, on_update: Callable[[], object]) -> None:
        """Create the watcher. `on_update()` is called when there is something new to report."""
        self.storages: tuple[ProxmoxStorage, ...] = ()
        """The storages whose data may be on a LUN."""
        self._file = file
        self._programs = programs
        self._records = records
        self._moved = on_update
        self._failed = 0
        self._text: int | None = None
        """The hash of the text that was last read. The text itself is not kept."""

    @property
    def old(self) -> bool:
        """Whether the file has become unreadable, so that `storages` is from an earlier read."""
        return self._failed >= OLD_AFTER and bool(self.storages)

    async def run(self) -> None:
        """Read until cancelled."""
        await self.recall()
        await again_and_again(self.look)

    async def recall(self) -> None:
        """Load the storages that an earlier run of the agent saved."""
        self.storages = await kept(self._records, _READING, tuple[ProxmoxStorage, ...]) or ()

    async def look(self) -> None:
        """Read the file once. If that fails, keep the previous storages."""
        was_old = self.old
        if not self.storages and not self._may_be_there():
            return
        text = await self._read()
        if text is None:
            self._failed += 1
        else:
            self._failed = 0
            await self._take(text)
        if self.old != was_old:
            self._moved()

    def _may_be_there(self) -> bool:
        """Return whether the file's directory exists, without accessing that directory."""
        try:
            with os.scandir(self._file.parent.parent) as entries:
                return any(entry.name == self._file.parent.name for entry in entries)
        except OSError:
            return False

    async def _read(self) -> str | None:
        try:
            output = await self._programs.run("cat", str(self._file), seconds=READ_SECONDS)
        except UnavailableError as error:
            reason: str = error.code
        else:
            if not output.status:
                return output.stdout
            reason = "no-such-file" if "No such file" in output.stderr else "unreadable"
        if not self._failed:
            log.info("storage.cfg not read", file=str(self._file), why=reason)
        return None

    async def _take(self, text: str) -> None:
        if hash(text) == self._text:
            return
        self._text = hash(text)
        storages = tuple(storage for storage in read_storage_cfg(text).storages if storage.type in BLOCK_TYPES)
        if storages != self.storages:
            self.storages = storages
            self._moved()
            await keep(self._records, _READING, msgspec.json.encode(storages))


async def again_and_again(look: Callable[[], Awaitable[object]]) -> None:
    """Call `poll` every `PROXMOX_POLL_SECONDS` until cancelled. An exception ends only that call.

    Only the type of the exception is logged, because its message or a variable in its traceback may contain a password.
    """
    while True:
        try:
            await look()
        except Exception as error:  # the host's files can contain anything
            log.error("Proxmox VE not looked at", why=type(error).__name__)
        await asyncio.sleep(EVERY_SECONDS)


async def kept(records: Records, name: str, record_type: type[Form]) -> Form | None:
    """Return a saved record, or None if it is missing or unreadable. Later polls recreate it."""
    try:
        data = (await records.load(RECORDS)).get(name)
        return None if data is None else msgspec.json.decode(data, type=record_type)
    except (PathmeshError, msgspec.MsgspecError) as error:
        log.info("not recalled", what=name, why=type(error).__name__)
        return None


async def keep(records: Records, name: str, value: bytes) -> None:
    """Save a record for the next run of the agent. A failure, such as a full disk, is only logged."""
    try:
        await records.change(RECORDS, {name: value})
    except PathmeshError as error:
        log.warning("not kept", what=name, code=error.code)
