"""Preallocation of SQLite's write-ahead log (WAL) at startup.

A commit that extends the file must also wait for the file system's journal. SQLite reuses the file from its beginning after each
WAL checkpoint, but deletes it on a clean shutdown. Zeros are not valid frames, so SQLite ignores the padding
(sqlite.org/fileformat.html, 4.1).
"""

import os
import shutil
from contextlib import suppress
from pathlib import Path

ZERO_PAGE = bytes(4096)
WAL_PAGES = 1024
"""The preallocated size in pages, slightly more than SQLite writes between WAL checkpoints."""
MIN_FREE_BYTES = 256 * 1024 * 1024
"""Preallocation is skipped if the disk has less free space than this."""


def preallocate(database: Path) -> None:
    """Extend the WAL to its full size if the disk has space.

    The caller holds the write lock. Closing the file here is safe, because SQLite holds no lock on the WAL file itself.
    """
    with suppress(OSError), Path(f"{database}-wal").open("r+b", buffering=0) as log:
        if shutil.disk_usage(database).free >= MIN_FREE_BYTES:
            for _ in range(log.seek(0, os.SEEK_END) // len(ZERO_PAGE), WAL_PAGES):
                # Write page by page. The kernel would cache one large write in large chunks and process a whole chunk at every commit.
                log.write(ZERO_PAGE)
            os.fdatasync(log)
