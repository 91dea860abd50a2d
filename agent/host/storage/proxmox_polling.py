"""Polling of Proxmox VE: the read-only watcher of its files.

storage.cfg, multipath.cfg and .members are on pmxcfs, a FUSE file system. While pmxcfs hangs, any process that touches a file hangs
too. The files are therefore read by a subprocess, one at a time. The agent does not block on it, and has no stuck thread that could
prevent its exit.

The subprocess costs about 1.5 ms and always reads the whole file of a few kB. Checking the time and size first would take as long.
It could also miss a change, because pmxcfs timestamps have a resolution of one second. While nothing changes, one subprocess reads all
three files.

Only the fields that the parsers extract are kept. The text is discarded immediately.
"""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

import structlog

from agent.host.storage.saved_value import SavedValue
from apply.host.pmxcfs import misses_file, run_reader
from apply.host.run_command import ProgramRunner
from apply.syntax.multipath_cfg import ProxmoxLun, read_multipath_cfg
from apply.syntax.proxmox_members import Members, read_members
from apply.syntax.storage_cfg import BLOCK_TYPES, PATHLESS_TYPES, ProxmoxStorage, read_storage_cfg
from store.errors import UnavailableError
from store.kv import Records
from store.threads import run_in_own_thread

PROXMOX_POLL_SECONDS = 10.0
STORAGE_CFG_TIMEOUT_SECONDS = 5.0
STALE_AFTER_FAILURES = 3
"""The number of consecutive failed reads after which the data is stale. Proxmox VE's own updates restart pmxcfs."""
PROXMOX_RECORD_KIND = "proxmox"
_CFG_RECORD = "storage.cfg"
MULTIPATH_CFG = "multipath.cfg"
"""The name of the file next to storage.cfg, and of its record."""
_MEMBERS = ".members"
_NO_SUCH_FILE = "no-such-file"


log = structlog.get_logger("host")


class StorageCfgWatcher:
    """The last successfully read files. storage.cfg and multipath.cfg are saved, because the agent may start before pmxcfs."""

    def __init__(
        self, file: Path, programs: ProgramRunner, records: Records, on_update: Callable[[], object], *, is_proxmox_host: bool = False
    ) -> None:
        """Create the watcher. `on_update()` is called when there is something new to report."""
        self.storages: tuple[ProxmoxStorage, ...] = ()
        """The storages whose data may be on a LUN."""
        self.pathless: tuple[ProxmoxStorage, ...] = ()
        """The storages whose guests connect to a portal themselves."""
        self.members: Members | None = None if is_proxmox_host else Members()
        """The content of .members. It is empty without Proxmox VE, and None on a Proxmox VE host until it was read."""
        self.members_error = f"{_MEMBERS} was not read yet" if is_proxmox_host else ""
        """The reason why `members` is missing, or why it or `storages` may be out of date."""
        self._is_proxmox_host = is_proxmox_host
        self._read_error = "not read yet"
        self._truncated = False
        self.luns: tuple[ProxmoxLun, ...] = ()
        """The entries of multipath.cfg."""
        self._luns_record = SavedValue[tuple[ProxmoxLun, ...]](records, PROXMOX_RECORD_KIND, MULTIPATH_CFG, ())
        self._luns_failures = 0
        self._luns_hash: int | None = None
        self._file = file
        self._programs = programs
        self._record = SavedValue[tuple[ProxmoxStorage, ...]](records, PROXMOX_RECORD_KIND, _CFG_RECORD, ())
        self._on_update = on_update
        self._failures = 0
        self._text_hash: int | None = None
        """The hash of the text that was last read. The text itself is not kept."""
        self._joined_hash: int | None = None
        """The hash of the texts of all files in a row, if the last poll has read them without an error."""

    @property
    def is_stale(self) -> bool:
        """Whether a file has become unreadable, so that `storages` or `luns` is from an earlier read."""
        old_luns = self._luns_failures >= STALE_AFTER_FAILURES and bool(self.luns)
        return old_luns or (self._failures >= STALE_AFTER_FAILURES and bool(self.storages))

    @property
    def unread(self) -> tuple[str, ...]:
        """The file with the reason, if `pathless` may be incomplete."""
        reason = self._read_error or ("too large" if self._truncated else "")
        return (f"{self._file} ({reason})",) if reason else ()

    async def load(self) -> None:
        """Load the storages and LUNs that an earlier run of the agent saved."""
        self.storages = await self._record.load(tuple[ProxmoxStorage, ...])
        self.luns = await self._luns_record.load(tuple[ProxmoxLun, ...])

    async def poll(self) -> None:
        """Read each file once. If that fails, keep its previous content. Calls must not overlap."""
        if not await self._is_unchanged():
            await self._read_each_file()
        await self._record.save(self.storages)
        await self._luns_record.save(self.luns)

    async def _is_unchanged(self) -> bool:
        """Return whether the files are readable, and have the texts of the last poll. Only storage.cfg must exist."""
        if self._joined_hash is None:
            return False
        files = (self._file.with_name(MULTIPATH_CFG), self._file, self._file.with_name(_MEMBERS))
        try:
            output = await self._programs.run("cat", *map(str, files), seconds=STORAGE_CFG_TIMEOUT_SECONDS)
        except UnavailableError:
            return False
        has_failed = output.status < 0 or any("No such file" not in line for line in output.stderr.splitlines())
        return not has_failed and hash(output.stdout) == self._joined_hash

    async def _read_each_file(self) -> None:
        was_old, self._joined_hash = self.is_stale, None
        expects_file = self._is_proxmox_host or bool(self.storages or self.luns or self.pathless)
        if not expects_file and not await run_in_own_thread(self._directory_exists):
            self._read_error = ""
            self._set_members(Members(), "")
            return
        luns_text, luns_error = await self._read(self._file.with_name(MULTIPATH_CFG), expected=bool(self.luns))
        text, error = await self._read(self._file, expected=expects_file)
        if luns_error == _NO_SUCH_FILE and not error:
            luns_error = ""  # pmxcfs is mounted, so Proxmox VE has no entries
        self._luns_failures = self._luns_failures + 1 if luns_error else 0
        if not luns_error:
            await self._update_luns(luns_text)
        elif self._luns_failures == 1 and self.luns:
            log.info("failed to read multipath.cfg", why=luns_error)
        if error:
            if not self._failures:
                log.info("failed to read storage.cfg", file=str(self._file), why=error)
            self._failures += 1
        else:
            self._failures = 0
            await self._update(text)
        if error == _NO_SUCH_FILE and (not expects_file or await self._is_mounted()):
            error, self.pathless, self._text_hash = "", (), None  # Proxmox VE works without the file
        self._read_error = error
        members_text = await self._poll_members()
        if text and not (luns_error or error or self.members_error):
            self._joined_hash = hash(luns_text + text + members_text)
        if self.is_stale != was_old:
            self._on_update()

    async def _poll_members(self) -> str:
        """Read .members and return its text, unless storage.cfg has just shown that a read would fail or hang."""
        is_expected = self.members != Members()
        if self._read_error:
            self._set_members(self.members, f"cannot read {self._file.name} ({self._read_error})")
            return ""
        text, error = await self._read(self._file.with_name(_MEMBERS), expected=is_expected)
        if error == _NO_SUCH_FILE and not is_expected:
            self._set_members(Members(), "")  # the directory is not pmxcfs
        elif not error and (members := await run_in_own_thread(read_members, text)) is not None:
            self._set_members(members, f"cannot read {self._file.name} (too large)" if self._truncated else "")
        else:
            self._set_members(self.members, f"cannot read {_MEMBERS} ({error or 'malformed'})")
        return text

    def _set_members(self, members: Members | None, error: str) -> None:
        if (members, error) != (self.members, self.members_error):
            self.members, self.members_error = members, error
            self._on_update()

    async def _is_mounted(self) -> bool:
        """Return whether pmxcfs is mounted. It always provides `.vmlist`."""
        _, error = await self._read(self._file.with_name(".vmlist"), expected=True)
        return not error

    def _directory_exists(self) -> bool:
        """Return whether the file's directory exists, without accessing that directory."""
        try:
            with os.scandir(self._file.parent.parent) as entries:
                return any(entry.name == self._file.parent.name for entry in entries)
        except OSError:
            return False

    async def _read(self, file: Path, *, expected: bool) -> tuple[str, str]:
        """Return the text of a file and "", or "" and the reason for the failure. An `expected` file is read again if it is missing."""
        run = partial(run_reader, self._programs) if expected else self._programs.run
        try:
            output = await run("cat", str(file), seconds=STORAGE_CFG_TIMEOUT_SECONDS)
        except UnavailableError as error:
            return "", error.code
        if output.status:
            return "", _NO_SUCH_FILE if misses_file(output) else "unreadable"
        return output.stdout, ""

    async def _update_luns(self, text: str) -> None:
        if hash(text) == self._luns_hash:
            return
        self._luns_hash = hash(text)
        luns = (await run_in_own_thread(read_multipath_cfg, text)).luns
        if luns != self.luns:
            self.luns = luns
            self._on_update()

    async def _update(self, text: str) -> None:
        if hash(text) == self._text_hash:
            return
        self._text_hash = hash(text)
        parsed = await run_in_own_thread(read_storage_cfg, text)
        storages = tuple(storage for storage in parsed.storages if storage.type in BLOCK_TYPES)
        pathless = tuple(storage for storage in parsed.storages if storage.type in PATHLESS_TYPES)
        self._truncated = parsed.truncated
        if (storages, pathless) != (self.storages, self.pathless):
            self.storages, self.pathless = storages, pathless
            self._on_update()
