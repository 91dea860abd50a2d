"""Reads Proxmox VE's storage.cfg again and again, and never writes it.

The file is in pmxcfs, a file system of a program: while that hangs, so does whoever touches the file, and not even a kill ends that. So a
process of its own reads it, one at a time: the agent neither waits for it nor has a thread that could keep it from ending. That process
costs some 1.5 ms; it reads the few kB whole each time, for asking for time and size first would take as long, and pmxcfs gives times to the
second only, so that two changes may look like one.

Only what `apply.syntax.storage_cfg` takes is kept; the text is dropped at once.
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
"""So many looks in a row have to fail before the reading is said to be old: Proxmox VE's own updates restart pmxcfs."""
RECORDS = "proxmox"
_READING = "storage.cfg"

Form = TypeVar("Form")

log = structlog.get_logger("host")


class StorageCfg:
    """The last reading that succeeded, also of an earlier life of the agent: it may start before pmxcfs does."""

    def __init__(self, file: Path, programs: Programs, records: Records, moved: Callable[[], object]) -> None:
        """`moved()` is called when there is something else to tell."""
        self.storages: tuple[ProxmoxStorage, ...] = ()
        """Those of which the data may be on a LUN."""
        self._file = file
        self._programs = programs
        self._records = records
        self._moved = moved
        self._failed = 0
        self._text: int | None = None
        """The hash of the text that was read last; the text itself is not kept."""

    @property
    def old(self) -> bool:
        """Whether the file cannot be read any more, and the storages are those of an earlier reading."""
        return self._failed >= OLD_AFTER and bool(self.storages)

    async def run(self) -> None:
        """Read until cancelled."""
        await self.recall()
        await again_and_again(self.look)

    async def recall(self) -> None:
        """Take up the reading of an earlier life."""
        self.storages = await kept(self._records, _READING, tuple[ProxmoxStorage, ...]) or ()

    async def look(self) -> None:
        """Read the file once. What keeps it from being read leaves the storages as they are."""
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
        """Whether the file's directory exists, told without touching it."""
        try:
            with os.scandir(self._file.parent.parent) as entries:
                return any(entry.name == self._file.parent.name for entry in entries)
        except OSError:
            return False

    async def _read(self) -> str | None:
        try:
            output = await self._programs.run("cat", str(self._file), seconds=READ_SECONDS)
        except UnavailableError as fault:
            why: str = fault.code
        else:
            if not output.status:
                return output.stdout
            why = "no-such-file" if "No such file" in output.stderr else "unreadable"
        if not self._failed:
            log.info("storage.cfg not read", file=str(self._file), why=why)
        return None

    async def _take(self, text: str) -> None:
        if hash(text) == self._text:
            return
        self._text = hash(text)
        found = tuple(storage for storage in read_storage_cfg(text).storages if storage.type in BLOCK_TYPES)
        if found != self.storages:
            self.storages = found
            self._moved()
            await keep(self._records, _READING, msgspec.json.encode(found))


async def again_and_again(look: Callable[[], Awaitable[object]]) -> None:
    """Look every `EVERY_SECONDS` until cancelled; what is wrong with a look ends it alone.

    Of a fault only its kind is logged: text, or a variable in a traceback, may be a password.
    """
    while True:
        try:
            await look()
        except Exception as fault:  # the host's files are not in our hands
            log.error("Proxmox VE not looked at", why=type(fault).__name__)
        await asyncio.sleep(EVERY_SECONDS)


async def kept(records: Records, name: str, form: type[Form]) -> Form | None:
    """What an earlier life of the agent has kept; None if there is nothing that can be read: the next looks have it."""
    try:
        found = (await records.load(RECORDS)).get(name)
        return None if found is None else msgspec.json.decode(found, type=form)
    except (PathmeshError, msgspec.MsgspecError) as fault:
        log.info("not recalled", what=name, why=type(fault).__name__)
        return None


async def keep(records: Records, name: str, value: bytes) -> None:
    """Keep something for the next life of the agent; a full disk costs no more than that."""
    try:
        await records.change(RECORDS, {name: value})
    except PathmeshError as fault:
        log.warning("not kept", what=name, code=fault.code)
