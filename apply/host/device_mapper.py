"""The open counts of device-mapper devices, from the kernel's control device (include/uapi/linux/dm-ioctl.h).

This is the query behind `dmsetup info`. It opens no mapped device and does not wait for a suspended one. Starting the program in
every poll would cost more than all the rest of the poll.
"""

import errno
import fcntl
import os
import struct
from collections.abc import Iterable
from pathlib import Path

_HEADER = struct.Struct("=3I I 8x i 12x Q 264x")
"""`struct dm_ioctl`, with the fields `version`, `data_size`, `open_count` and `dev`."""
_VERSION = (4, 0, 0)
_DM_DEV_STATUS = 0xC0000000 | _HEADER.size << 16 | 0xFD07


def read_open_counts(numbers: Iterable[str], root: Path = Path("/")) -> dict[str, int]:
    """Return the open count of each device that still exists, by `major:minor`. This call blocks. Raises OSError."""
    counts = {}
    control = os.open(root / "dev/mapper/control", os.O_RDONLY)
    try:
        for number in filter(None, numbers):
            major, minor = map(int, number.split(":"))
            request = _HEADER.pack(*_VERSION, _HEADER.size, 0, os.makedev(major, minor))
            try:
                *_, counts[number], _ = _HEADER.unpack(fcntl.ioctl(control, _DM_DEV_STATUS, request))
            except OSError as error:
                if error.errno != errno.ENXIO:
                    raise
    finally:
        os.close(control)
    return counts
