"""Proxmox VE's storage lock: whether a volume group needs it. `apply.volumes.vg_commands` builds the commands that take it."""

import re
from pathlib import Path

from apply.cells.storage_lock import StorageLock as StorageLock
from apply.host.run_command import ProgramRunner
from apply.syntax.storage_cfg import read_storage_cfg
from apply.volumes.vg_commands import change_command, grow_physical_volume
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.limits import limit
from store.threads import run_in_thread

READ_SECONDS = 5.0


async def read_storage_lock(programs: ProgramRunner, root: Path, storage_cfg: Path | None, group: str) -> StorageLock:
    """Read storage.cfg now, because a storage may have been added since the last poll."""
    directories = [root / "etc/pve", *([storage_cfg.parent] if storage_cfg else [])]
    if not await run_in_thread(lambda: any(map(_may_exist, directories))):
        return StorageLock(is_proxmox_host=False)
    if not group:
        return StorageLock()
    try:
        text = await read_storage_cfg_text(programs, storage_cfg)
    except UnavailableError as error:
        return StorageLock(unknown=error.message)
    return await run_in_thread(storage_lock_in, text, group)


async def read_storage_cfg_text(programs: ProgramRunner, storage_cfg: Path | None) -> str:
    """Return the text, which can contain passwords. A subprocess reads it, as pmxcfs can hang. Raises UnavailableError."""
    if storage_cfg is None:
        raise UnavailableError("the setting proxmox.storage_cfg is empty", code=PROGRAM_FAILED)
    try:
        output = await programs.run("cat", str(storage_cfg), seconds=READ_SECONDS)
    except UnavailableError:
        output = None
    if output is None or output.status:
        raise UnavailableError(f"{storage_cfg} cannot be read", code=PROGRAM_FAILED)
    return output.stdout


def pvresize_command(device: str, group: str, lock: StorageLock) -> str:
    """Return the command that grows a physical volume under all locks that it needs."""
    return change_command(grow_physical_volume(device, group), lock)


def storage_lock_in(text: str, group: str) -> StorageLock:
    """Return the locks of a group. A storage counts even if it is disabled or restricted to other nodes."""
    cfg = read_storage_cfg(text)
    if len(text) > limit("storage_cfg_bytes"):
        return StorageLock(unknown="storage.cfg is too large")
    on_group = [storage for storage in cfg.storages if storage.vgname == group]
    mentions = re.findall(rf"^[ \t]*+(?:vgname|vg)[ \t]++{re.escape(group)}[ \t\r]*+$", text, re.MULTILINE)
    if len(mentions) > len(on_group) or (on_group and cfg.swallowed):
        return StorageLock(unknown="storage.cfg names the group in a section that Pathmesh cannot interpret")
    return StorageLock(storages=tuple(sorted(storage.id for storage in on_group if storage.shared)))


def _may_exist(directory: Path) -> bool:
    """Look for a directory in its parent's listing, because any access to the directory itself can hang."""
    try:
        return directory in directory.parent.iterdir()
    except OSError as error:
        return not isinstance(error, FileNotFoundError)
