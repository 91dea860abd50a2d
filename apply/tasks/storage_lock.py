"""Proxmox VE's storage lock: whether a volume group needs it, and the command that runs `pvresize` under it.

LVM's own locks are local to a host. Proxmox VE therefore changes a shared group only inside `PVE::Cluster::cfs_lock_storage`, and also
does so without an admin, for example during a backup. A concurrent `pvresize` can destroy the group's metadata.
"""

import re
from pathlib import Path
from typing import NamedTuple

from apply.host.run_command import ProgramRunner
from apply.syntax.storage_cfg import read_storage_cfg
from store.errors import UnavailableError
from store.limits import limit
from store.shell import shell_command
from store.threads import run_in_thread

READ_SECONDS = 5.0
_PVRESIZE = r'system("pvresize", $ARGV[0]) == 0 or die "pvresize failed\n"'
_FIND_STORAGE = (
    "PVE::Cluster::cfs_update(1); $ids = PVE::Storage::config()->{ids}; @found = grep { $ids->{$_}{vgname} eq $ARGV[1] } keys %$ids; "
    r'@found == 1 or die "expected one storage on $ARGV[1], found: (@found)\n"'
)


class StorageLock(NamedTuple):
    """The shared storages on a volume group. `unknown` is the reason why they cannot be determined on a Proxmox VE host."""

    is_proxmox_host: bool = True
    storages: tuple[str, ...] = ()
    unknown: str = ""

    @property
    def required(self) -> bool:
        """Whether Pathmesh must not change the group."""
        return bool(self.storages or self.unknown)


async def read_storage_lock(programs: ProgramRunner, root: Path, storage_cfg: Path | None, group: str) -> StorageLock:
    """Read storage.cfg now, because a storage may have been added since the last poll. A subprocess reads it, as pmxcfs can hang."""
    directories = [root / "etc/pve", *([storage_cfg.parent] if storage_cfg else [])]
    if not await run_in_thread(lambda: any(map(_may_exist, directories))):
        return StorageLock(is_proxmox_host=False)
    if not group:
        return StorageLock()
    if storage_cfg is None:
        return StorageLock(unknown="the setting proxmox.storage_cfg is empty")
    try:
        output = await programs.run("cat", str(storage_cfg), seconds=READ_SECONDS)
    except UnavailableError:
        output = None
    if output is None or output.status:
        return StorageLock(unknown=f"{storage_cfg} cannot be read")
    return await run_in_thread(storage_lock_in, output.stdout, group)


def pvresize_command(device: str, group: str, lock: StorageLock) -> str:
    """Return the command that grows a physical volume under all locks that it needs. It looks up a storage that is unknown."""
    if not lock.required:
        return shell_command("pvresize", device)
    if lock.unknown:
        return shell_command("perl", "-MPVE::Storage", "-e", f"{_FIND_STORAGE}; {_under_lock('$found[0]', _PVRESIZE)}", device, group)
    script = _PVRESIZE
    for position in range(len(lock.storages), 0, -1):
        script = _under_lock(f"$ARGV[{position}]", script)
    return shell_command("perl", "-MPVE::Cluster", "-e", script, device, *lock.storages)


def _under_lock(storage: str, script: str) -> str:
    """Wrap Perl code as `PVE::Storage::Plugin::cluster_lock_storage` does. The lock function reports errors only in `$@`."""
    return f"PVE::Cluster::cfs_lock_storage({storage}, undef, sub {{ {script} }}); die $@ if $@"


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
