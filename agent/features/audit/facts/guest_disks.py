"""The places of libvirt guests' disks on shared LUNs, named alike on all nodes. All calls block.

An image file is found by its path and the mount table. Neither the file nor its file system is accessed, because both can hang.
"""

import os
from collections.abc import Iterable
from functools import cached_property
from itertools import takewhile
from pathlib import Path, PurePosixPath

from agent.features.audit.facts.kernel_mounts import short_hash, volumes_of
from agent.features.audit.layers.mount_table import MountTable
from apply.health.identify_paths import identify_path
from apply.host.kernel.system import source_of
from apply.tasks.inspection.domains import Domain
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import present_device
from apply.volumes.inventory.reader import Inventory

Volumes = set[tuple[str, str]]
"""As in `CurrentMount`."""
_MAX_LINKS = 40
"""As in the kernel."""


class GuestDisks:
    """One scan of the host below `root`."""

    def __init__(self, root: Path) -> None:
        self.inventory = Inventory(root)
        self._root = root
        self._backings = Backings(self.inventory, identify_path)

    def volumes(self, domain: Domain, paths: Iterable[str]) -> Volumes:
        """Return the places of those devices and image files that are on shared LUNs.

        Outside a fabric, different disks can have one WWID. The domain's UUID then takes the role of a file system's.
        """
        volumes = Volumes()
        for path in paths:
            kernel, image = self._locate(path)
            if kernel:
                volumes.update((lun, place + image) for lun, place in volumes_of(self._backings, kernel, domain.uuid))
        return volumes

    def luns(self, paths: Iterable[str]) -> set[str]:
        """Return all LUNs below these devices and image files."""
        return {lun for path in paths for lun in self._backings.of(self._locate(path)[0]).luns}

    def device(self, path: str) -> str:
        """Return the kernel name of a path in /dev, or an empty string. A mapped device has its name even before udev has linked it."""
        if path.startswith("/dev/mapper/") and path in self._mapped:
            return self._mapped[path]
        return present_device(path, self._root)

    def follow_links(self, path: str) -> str:
        """Return a path after the symbolic links on the host's own disks. Those on a LUN or a network file system stay."""
        for _ in range(_MAX_LINKS):
            whole = PurePosixPath(path)
            places = takewhile(self._is_local, (*reversed(whole.parents), whole))
            link = next((place for place in places if os.path.islink(f"{self._root}{place}")), None)  # noqa: PTH114 (it never raises)
            if link is None:
                break
            target = (self._root / link.relative_to("/")).readlink()
            if target.is_relative_to(self._root):
                target = "/" / target.relative_to(self._root)
            path = os.path.normpath(link.parent / target / whole.relative_to(link))
        return path

    def _is_local(self, place: PurePosixPath) -> bool:
        if place.is_relative_to("/dev"):
            return False
        mount = self._mounts.by_place.get(self._mounts.place_containing(str(place)))
        if mount is None or mount.where == "/" or mount.kind in ("tmpfs", "zfs"):
            return True
        return mount.source.startswith("/dev/") and not self.luns([str(place)])

    def _locate(self, path: str) -> tuple[str, str]:
        """Return the kernel name of a path's block device, and for an image file its place in the file system."""
        if path.startswith("/dev/"):
            return self.device(path), ""
        mount = self._mounts.by_place.get(self._mounts.place_containing(path))
        if mount is None or not mount.source.startswith("/dev/") or not PurePosixPath(path).is_relative_to(mount.where):
            return "", ""
        inside = mount.inside / PurePosixPath(path).relative_to(mount.where)
        return source_of(self._root, mount), f"/file-{short_hash(str(inside))}"

    @cached_property
    def _mapped(self) -> dict[str, str]:
        return {f"/dev/mapper/{device.name}": device.kernel for device in self.inventory.mapper_devices()}

    @cached_property
    def _mounts(self) -> MountTable:
        return MountTable(self.inventory.mounts)
