"""The devices that the configurations of Proxmox VE and libvirt name, including those of stopped guests.

Proxmox VE's files are on pmxcfs, which can hang, so a subprocess reads them. It returns only the lines about disks, because a guest's
configuration can contain secrets.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from apply.host.pmxcfs import run_reader
from apply.host.run_command import ProgramRunner
from apply.syntax.storage_cfg import lun_link, read_storage_cfg
from apply.tasks.inspection.boot_files import Reference, words_of
from apply.tasks.inspection.boot_guests import PROXMOX_LINE, further_libvirt_disks, libvirt_boot_disks, proxmox_boot_disks, running_guests
from apply.tasks.inspection.libvirt import libvirt_references, running_disks
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.limits import limit
from store.threads import run_in_thread

READ_SECONDS = 10.0
_MISSING = "No such file or directory"
_GREP = ("grep", "--recursive", "--with-filename", "--text", "--include=*.conf", "--extended-regexp")
_DISK_LINE = (
    r"^((ide|sata|scsi|virtio|efidisk|tpmstate|unused|mp|dev)[0-9]+|rootfs|args|lxc\.mount\.entry) *[:=].*(/dev/|scsi-|mpath-|:nvme-)"
)
_GUEST_LINE = re.compile(r"/(local|nodes/[^/]+)/(qemu-server|lxc)/([0-9]+)\.conf:[\w.]+ *[:=](.*)")
_CLUSTER_WIDE = re.compile(r"/dev/(?:disk/by-id/|mapper/(?!mpath[a-z]+\b))")
"""The paths that mean the same disk on every host."""


class HypervisorFacts(NamedTuple):
    """The references of guests and storages. `scanned_targets` has the IDs of Proxmox VE's `iscsi` storages by lower-case target."""

    references: Sequence[Reference] = ()
    scanned_targets: Mapping[str, str] = {}
    unknown: str = ""
    storage_cfg: str = ""
    """The text of storage.cfg, if it was read. It can contain passwords, so never log or report it."""
    managed_targets: Mapping[str, str] = {}
    """Like `scanned_targets`, for the storages that give every LUN of their target a map on this host."""
    guest_nodes: Mapping[str, str] = {}
    """The node that has the guest, by the text of each reference that belongs to another node of Proxmox VE."""
    images: Sequence[Reference] = ()
    """The references of libvirt's guests to files outside /dev."""


class Hypervisors(NamedTuple):
    """The configurations on the host below `root`. Proxmox VE's directory and storage.cfg are None if they must not be read."""

    root: Path
    programs: ProgramRunner
    proxmox_dir: Path | None = None
    storage_cfg: Path | None = None
    own_guests_only: bool = False
    """Whether to omit the guests of Proxmox VE's other nodes."""
    follow_links: bool = True
    """Whether to find the image files that are symbolic links to a device. That accesses the file systems of all images."""
    host_names: Collection[str] = ()
    """The names by which Proxmox VE may know this host."""

    async def read(self) -> HypervisorFacts:
        """Return the facts within a bounded time. If a file cannot be read, the result has the reason and the facts until then."""
        references: list[Reference] = []
        targets: dict[str, str] = {}
        managed: dict[str, str] = {}
        guest_nodes: dict[str, str] = {}
        try:
            of_libvirt = await run_in_thread(libvirt_references, self.root)
            references += [entry for entry in of_libvirt if entry.device.startswith("/dev/")]
            images = [entry for entry in of_libvirt if not entry.device.startswith("/dev/")]
            if self.proxmox_dir is not None:
                others = () if self.own_guests_only else (f"{self.proxmox_dir}/nodes",)
                lines = await self._output(*_GREP, _DISK_LINE, *others, f"{self.proxmox_dir}/local/")
                of_proxmox, guest_nodes = await run_in_thread(_proxmox_references, lines)
                references += of_proxmox
            text = await self._output("cat", str(self.storage_cfg), optional=True) if self.storage_cfg is not None else ""
            if self.follow_links:
                references += await self._linked_devices(images)
        except UnavailableError as error:
            unknown = f"the configurations of guests cannot be read: {error.message}"
            return HypervisorFacts(references, unknown=unknown, guest_nodes=guest_nodes)
        for storage in (await run_in_thread(read_storage_cfg, text)).storages:
            if link := lun_link(storage.base):
                references.append(Reference(f"/dev/disk/by-id/{link}", f"the Proxmox VE storage {storage.id} (base)"))
            if storage.type == "iscsi" and storage.target and not storage.disable:
                targets[storage.target.lower()] = storage.id
            if storage.target and storage.manages_maps_on(self.host_names):
                managed[storage.target.lower()] = storage.id
        return HypervisorFacts(references, targets, storage_cfg=text, managed_targets=managed, guest_nodes=guest_nodes, images=images)

    async def boot_disks(self, facts: HypervisorFacts, proxmox_dir: Path | None, *, in_use: bool = False) -> list[Reference]:
        """Return the disks of this host's guests that start at boot, given the result of `read`. Raises UnavailableError.

        With `in_use`, the result also has the disks of the other running guests, and the image files.
        """
        running = await run_in_thread(running_guests, self.root) if in_use else frozenset[str]()
        of_libvirt = [*facts.references, *(facts.images if in_use else ())]
        references = await run_in_thread(libvirt_boot_disks, of_libvirt, self.root, running)
        if in_use:
            references += await run_in_thread(further_libvirt_disks, of_libvirt, await run_in_thread(running_disks, self.root), self.root)
        if proxmox_dir is not None:
            lines = await self._output(*_GREP, PROXMOX_LINE, f"{proxmox_dir}/local/")
            references += await run_in_thread(proxmox_boot_disks, lines, facts.storage_cfg, running)
        return references

    async def _linked_devices(self, files: Sequence[Reference]) -> list[Reference]:
        """Return the entries whose file is a symbolic link into /dev, with that device. A subprocess follows them, as NFS can hang."""
        if not files:
            return []
        prefix = str(await run_in_thread(self.root.resolve)).rstrip("/")
        output = await self._output("realpath", "--canonicalize-missing", "--zero", "--", *(prefix + entry.device for entry in files))
        targets = [target.removeprefix(prefix) for target in output.split("\0")[:-1]]
        if len(targets) != len(files):
            raise UnavailableError("realpath did not resolve all disk images", code=PROGRAM_FAILED)
        return [entry._replace(device=target) for entry, target in zip(files, targets, strict=True) if target.startswith("/dev/")]

    async def _output(self, *argv: str, optional: bool = False) -> str:
        """Return the output of a program that reads files. Missing files are an error if pmxcfs should provide them."""
        has_pmxcfs = await run_in_thread((self.root / "usr/bin/pmxcfs").exists)
        run = partial(run_reader, self.programs) if has_pmxcfs else self.programs.run
        output = await run(*argv, seconds=READ_SECONDS)
        errors = output.stderr.splitlines()
        if optional or not has_pmxcfs:
            errors = [line for line in errors if not line.endswith(_MISSING)]
        if errors or output.status < 0:
            raise UnavailableError(output.error_summary, code=PROGRAM_FAILED)
        if len(output.stdout.encode()) >= limit("program_output_bytes"):
            raise UnavailableError(f"the output of {argv[0]} is too long", code=PROGRAM_FAILED)
        return output.stdout


def _proxmox_references(lines: str) -> tuple[list[Reference], dict[str, str]]:
    """Return the guests' disks, and `HypervisorFacts.guest_nodes`. This host's guests appear both below `local` and below `nodes`."""
    references, guest_nodes = [], {}
    matches = _GUEST_LINE.findall(lines)
    own_guests = {number for place, _, number, _ in matches if place == "local"}
    for place, directory, number, value in matches:
        guest = f"{'container' if directory == 'lxc' else 'VM'} {number}"
        for word in words_of(value):
            device = f"/dev/disk/by-id/{link}" if (link := lun_link(word)) else word
            if _CLUSTER_WIDE.match(device) or (place == "local" and device.startswith("/dev/")):
                text = f"the configuration of {guest} ({word})"
                references.append(Reference(device, text, guest=guest))
                if number not in own_guests:
                    guest_nodes[text] = place.removeprefix("nodes/")
    return references, guest_nodes
