"""The state of the mounts that a boot starts, and the facts of those that are missing. All calls block."""

import os
import re
from collections.abc import Collection, Iterable, Mapping, Sequence

from apply.cells.audit.mounts import HAS_COPY, NO_SOURCE, OTHER_SOURCE, MissingMount
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import CLUSTER_FILE_SYSTEMS, Backings
from apply.volumes.boot.boot_mounts import BootMount, MountState
from apply.volumes.boot.entries import FSTAB, BootEntry, is_unstable_name, present_device

_PREPARES_MOUNT = re.compile(r"(?:e2)?fsck|mount|xfs_repair|quotacheck")


class BootMounts:
    """The entries that mount a block device during the boot, by mount point."""

    def __init__(self, backings: Backings, entries: Iterable[BootEntry]) -> None:
        self._backings = backings
        self._inventory = backings.inventory
        mounts = (entry for entry in entries if entry.target.startswith("/") and entry.starts_at_boot and not entry.is_automount)
        self._entries = {sanitize(entry.target): entry for entry in mounts}
        self._sources = {target: present_device(entry.device, self._inventory.root) for target, entry in self._entries.items()}

    def states(self, *, was_unwatched: bool, kept_source: Mapping[str, bool]) -> dict[str, MountState]:
        """Return the state of each mount. `was_unwatched` means that the agent has started only after the boot had ended.

        `kept_source` is that of `Unmounts`.
        """
        states = {}
        for target, source in self._sources.items():
            mounted = self._mounted_device(target)
            luns = self._backings.of(mounted or source).luns if mounted or source else None
            was_written = bool(was_unwatched and source and self._inventory.writes_and_reads(self._inventory.device(source))[0])
            where, disks = self._place(target), self._backings.inodes_below(mounted)
            is_occupied = self._backings.mounts.get(where) == ""
            states[target] = MountState(bool(mounted), luns, was_written, disks, is_occupied, kept_source.get(where))
        return states

    def sources_by_place(self) -> dict[str, str]:
        """Return the path in /dev that each entry names, by its mount point in the mount table."""
        return {self._place(target): entry.device for target, entry in self._entries.items()}

    def has_source(self, target: str) -> bool:
        """Return whether the source of a mount exists."""
        return bool(self._sources.get(target))

    def is_in_progress(self, target: str) -> bool:
        """Return whether a program is checking or mounting the file system, which can take hours. This scans all processes."""
        if not self.has_source(target):
            return False
        openers = self._inventory.processes.openers(self._inventory.device(self._sources[target]).number)
        return any(_PREPARES_MOUNT.match(process.name) for process in openers)

    def describe(self, mount: BootMount, luns_with_copies: Collection[str]) -> MissingMount:
        """Return the facts of a missing mount."""
        entry = self._entries.get(mount.target)
        if entry is None:  # its file has become unreadable
            return MissingMount(mount.target, mount.luns, mount.boot, obstacle=NO_SOURCE)
        unit = "" if entry.file == FSTAB else sanitize(entry.file.rpartition("/")[2])
        obstacle = self._obstacle(entry, mount.luns, luns_with_copies)
        return MissingMount(mount.target, mount.luns, mount.boot, unit, entry.kind in CLUSTER_FILE_SYSTEMS, obstacle)

    def _obstacle(self, entry: BootEntry, luns: Sequence[str], luns_with_copies: Collection[str]) -> str:
        source = self._sources[sanitize(entry.target)]
        if any(wwid in luns_with_copies for wwid in luns):
            return HAS_COPY
        if not source:
            return NO_SOURCE
        is_same_disk = self._backings.of(source).luns == set(luns) and not is_unstable_name(entry.device)
        return "" if is_same_disk and not self._backings.map_of_path(source) else OTHER_SOURCE

    def _place(self, target: str) -> str:
        """Return an entry's target as the mount table has it."""
        mounts, source, where = self._backings.mounts, self._sources[target], self._entries[target].target
        if where not in mounts and source and self._inventory.mount_points(self._inventory.device(source)):
            # The mount table has the path without symbolic links.
            root = os.path.realpath(self._inventory.root).rstrip("/")
            where = os.path.realpath(root + where).removeprefix(root)
        return where

    def _mounted_device(self, target: str) -> str:
        """Return the kernel name of the device that is mounted at an entry's target, or an empty string."""
        mounts, source, where = self._backings.mounts, self._sources[target], self._place(target)
        mounted = mounts.get(where, "")
        # The agent's sandbox binds directories of the root file system, such as /home, onto themselves.
        is_sandbox = where != "/" and mounted == mounts.get("/") and mounted != source
        return "" if is_sandbox else mounted
