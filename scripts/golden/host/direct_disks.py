"""The cell in which a node lists the disks that it uses without a map."""

from collections.abc import Iterator

import msgspec

from apply.cells.direct_disks import DirectDisk, DirectDiskReport, PathlessStorage, direct_disk_cells
from apply.cells.guests import Guest, Guests
from apply.cells.multipath_map import ListedPath, MapDetail
from store.health.cells import MULTIPATH_MAP, Cell

DISK = DirectDisk("36001405a", "sdb", "fc:0x2100000e1e000101>0x50014380242b0101", 2, ["mount:/srv"], confirmed=True)
BESIDE_MAP = msgspec.structs.replace(DISK, vendor="PURE", product="FlashArray", guests=Guests([Guest("vm", 104, "db1")]), has_map=True)
REPORT = DirectDiskReport([BESIDE_MAP], False, (PathlessStorage("nas", "10.0.1.10"),), ("/proc/PID/fd (Permission denied)",))


def direct_disk_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "disks.cell", msgspec.msgpack.encode(direct_disk_cells([DISK], 0.0)[0])
    yield "users.cell", msgspec.msgpack.encode(direct_disk_cells(REPORT.disks, 0.0, pathless=REPORT.pathless, unread=REPORT.unread)[0])


def blocked_disk_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cell of a disk whose port carries no I/O."""
    yield "disks.cell", msgspec.msgpack.encode(direct_disk_cells([msgspec.structs.replace(DISK, blocked=True)], 0.0)[0])


def image_guest_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cell of a mounted map with a guest's image file."""
    detail = MapDetail(used_by=["mount:/srv"], guests=Guests([], on_images=[Guest("libvirt", None, "shop1")]))
    yield "map.cell", msgspec.msgpack.encode(Cell(MULTIPATH_MAP, DISK.wwid, "healthy", (), detail.to_plain()))


def access_state_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cells of a disk and of a map whose ALUA state allows no I/O."""
    yield "disks.cell", msgspec.msgpack.encode(direct_disk_cells([msgspec.structs.replace(DISK, access_state="transitioning")], 0.0)[0])
    detail = MapDetail(path_list=[ListedPath(DISK.path, "active", access_state="transitioning")])
    yield "map.cell", msgspec.msgpack.encode(Cell(MULTIPATH_MAP, DISK.wwid, "healthy", (), detail.to_plain()))
