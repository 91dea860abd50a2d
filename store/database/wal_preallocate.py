"""Room in SQLite's write-ahead log, made at the start.

A commit that makes the file longer waits for the file system's journal too. SQLite uses the file again from its beginning after each
checkpoint, but removes it at a clean stop. Zeros are no valid frames, so it ignores them (sqlite.org/fileformat.html, 4.1).
"""

import os
import shutil
from contextlib import suppress
from pathlib import Path

PAGE = bytes(4096)
PAGES = 1024
"""A little more than SQLite fills before a checkpoint."""
SPARE_BYTES = 256 * 1024 * 1024
"""A disk with less room than this keeps it for others."""


def lengthen(database: Path) -> None:
    """Give the log its full length, if the disk allows. The caller holds the write lock; SQLite has no lock on this file to lose."""
    with suppress(OSError), Path(f"{database}-wal").open("r+b", buffering=0) as log:
        if shutil.disk_usage(database).free >= SPARE_BYTES:
            for _ in range(log.seek(0, os.SEEK_END) // len(PAGE), PAGES):
                log.write(PAGE)  # one by one: the kernel would keep a large write in large pieces, and go through one at each commit
            os.fdatasync(log)
