"""The programs that Pathmesh is compared with. They are unpacked from Debian's packages into the lab's cache, and never installed."""

import tempfile
from pathlib import Path

from scripts.hostlab import cache
from scripts.hostlab.packages import Archive, release


def debian_program(package: str, name: str) -> Path:
    """Return the path of a program in the package's /usr/bin. Raises LabError if the package cannot be downloaded."""

    def unpack(directory: Path) -> None:
        with tempfile.TemporaryDirectory(dir=directory) as work:
            Archive(Path(work)).unpack([package], directory)

    return cache.build_entry(cache.entry_path(package, release()), unpack) / "usr/bin" / name
