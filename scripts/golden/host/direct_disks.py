"""The cell in which a node lists the disks that it uses without a map."""

import msgspec

from apply.cells.direct_disks import DirectDisk, DirectDiskReport, PathlessStorage
from apply.cells.guests import Guest, Guests

DISK = DirectDisk("36001405a", "sdb", "fc:0x2100000e1e000101>0x50014380242b0101", 2, ["mount:/srv"], confirmed=True)
BESIDE_MAP = msgspec.structs.replace(DISK, vendor="PURE", product="FlashArray", guests=Guests([Guest("vm", 104, "db1")]), has_map=True)
REPORT = DirectDiskReport([BESIDE_MAP], False, (PathlessStorage("nas", "10.0.1.10"),), ("/proc/PID/fd (Permission denied)",))
