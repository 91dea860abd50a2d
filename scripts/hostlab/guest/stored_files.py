"""Print the host's stored configuration as JSON: the text of each file by its path, and null for a link.

With an argument, only the files that have changed since the previous call are printed.
"""

import json
import os
import sys
from pathlib import Path

DIRECTORIES = ("/etc", "/var/lib/iscsi")
BACKUPS = ("/etc/lvm/archive", "/etc/lvm/backup", "/etc/lvm/devices/backup")
STAMP = Path("/run/stored-files")


def main() -> None:
    """Print the files."""
    since = STAMP.stat().st_ctime_ns if sys.argv[1:] else 0
    STAMP.touch()
    files: dict[str, str | None] = {}
    for top in DIRECTORIES:
        for directory, _, names in os.walk(top):
            for path in (Path(directory, name) for name in names if directory not in BACKUPS):
                if path.lstat().st_ctime_ns >= since:
                    files[str(path)] = None if path.is_symlink() else path.read_text(errors="replace")
    json.dump(files, sys.stdout)


if __name__ == "__main__":
    main()
