"""Small files that outlive the agent's process, but not the host's boot.

They are in the unit's `RuntimeDirectory`, which is in memory, so the event loop may use them while the disks hang. Without that
directory nothing is kept. Without `RuntimeDirectoryPreserve`, systemd empties it at each restart. No caller may depend on a file.
"""

import contextlib
import os
from pathlib import Path

import structlog

from store import atomic_file

log = structlog.get_logger("agent")


class RuntimeFiles:
    """The agent's files in `directory`. No method raises an error."""

    def __init__(self, directory: Path | None) -> None:
        self.directory = directory

    def read(self, name: str) -> bytes | None:
        """Return the content of a file, or None if it is missing or unreadable."""
        if self.directory is None:
            return None
        try:
            return (self.directory / name).read_bytes()
        except OSError:
            return None

    def write(self, name: str, content: bytes) -> bool:
        """Replace a file, and return whether that has worked. A failure removes the file, because its content is outdated."""
        if self.directory is None:
            return False
        try:
            atomic_file.write(self.directory / name, content)
        except OSError as error:
            log.warning("failed to write runtime file", file=str(self.directory / name), why=error.strerror)
            self.remove(name)
            return False
        return True

    def remove(self, name: str) -> None:
        """Remove a file if it exists."""
        if self.directory is not None:
            with contextlib.suppress(OSError):
                (self.directory / name).unlink()


def unit_runtime_files() -> RuntimeFiles:
    """Return the files in the directory that systemd has given to this process. A drop-in may have added others after it."""
    directory = os.environ.get("RUNTIME_DIRECTORY", "").partition(":")[0]
    return RuntimeFiles(Path(directory) if directory else None)
