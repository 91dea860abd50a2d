"""A cheap test for a change of libvirt's state files. A guest that pauses causes no event, and changes no open count."""

import os
from contextlib import suppress
from pathlib import Path

from apply.volumes.inventory.processes import LIBVIRT_STATE


def domains_stamp(root: Path) -> int:
    """Return a number that changes when libvirt writes or removes a state file. It opens none of them. This call blocks."""
    stamps = set()
    with suppress(OSError), os.scandir(root / LIBVIRT_STATE) as entries:
        for entry in entries:
            if entry.name.endswith(".xml"):
                with suppress(OSError):  # the domain has just ended
                    status = entry.stat()
                    stamps.add((entry.name, status.st_ino, status.st_mtime_ns, status.st_size))
    return hash(frozenset(stamps)) if stamps else 0
