"""The readers of the disks whose owner can change at the next boot, and of the initramfs."""

import os

from msgspec.structs import replace

from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.boot_disks import DiskClaimFacts, InitramfsFacts
from apply.cells.published_finding import publish_notes
from apply.files.allow_list_file import WwidsError
from apply.files.initramfs import Initramfs
from apply.files.kernels import chosen_kernel, installed_kernels
from apply.files.root_device import boots_from_map
from apply.host.kernel.files import kernel_name
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile.maps.boot_claims import disk_claims
from apply.tasks.inspection.boot_files import SYSTEM_MOUNTS, read_references
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.threads import run_in_thread, run_scan

_BY_CONTENT = tuple(f"/dev/disk/by-{kind}/" for kind in ("uuid", "label", "partuuid", "partlabel"))


class DiskClaimReader:
    """The reader of the disks that are used directly, and of the maps that hold a volume group."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)

    async def read(self, requested: bool) -> DiskClaimFacts:
        """Return the current facts."""
        return await run_scan(self._facts, await self._host.snapshot())

    def _facts(self, snapshot: DaemonSnapshot) -> DiskClaimFacts:
        by_content, by_name = set[str](), set[str]()
        references, unread = read_references(self._root)
        for entry in references:
            (by_content if entry.device.startswith(_BY_CONTENT) else by_name).add(kernel_name(entry.device, self._root))
        paths, inventory = self._host.access.paths, Inventory(self._root, self._host.devices)
        try:
            facts = disk_claims(snapshot, paths, inventory, found_by_content=by_content - by_name, system_mounts=SYSTEM_MOUNTS)
        except WwidsError as error:
            return DiskClaimFacts(unknown=sanitize(error.message))
        return replace(facts, unknown=facts.unknown or sanitize(", ".join(describe_unread(unread))))


class InitramfsReader:
    """The reader of the initramfs of the running kernel, and of the kernel that the next boot may start."""

    def __init__(self, host: AuditHost) -> None:
        self._root = root_of(host)
        self._paths = host.access.paths

    async def read(self, requested: bool) -> InitramfsFacts:
        """Return the current facts."""
        return await run_in_thread(self._facts)

    def _facts(self) -> InitramfsFacts:
        if not boots_from_map(self._root):
            return InitramfsFacts()
        running, installed = os.uname().release, installed_kernels(self._root)
        newest = installed[-1] if installed else running
        notes = Initramfs(self._paths, self._root, running, is_newest=running == newest).inspect()
        if notes is None:
            return InitramfsFacts(True, unknown="the host boots from a LUN, but no initramfs with multipath was found for its kernel")
        texts, values = publish_notes(notes)
        following = (chosen_kernel(self._root, installed) if len(installed) > 1 else "") or newest
        if following != running and (defect := Initramfs(self._paths, self._root, following, is_newest=following == newest).defect()):
            return InitramfsFacts(True, texts, f"the next boot may start the kernel {sanitize(following)}, but {defect}", values)
        return InitramfsFacts(True, texts, note_values=values)


SOURCES: tuple[Source, ...] = (Source(DiskClaimFacts, DiskClaimReader), Source(InitramfsFacts, InitramfsReader))
