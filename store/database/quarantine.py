"""Quarantine of a damaged database, which keeps it for inspection and makes way for a new one."""

import re
from contextlib import suppress
from pathlib import Path

from store.codes.files import STATE_DIR
from store.errors import UnavailableError

MAX_QUARANTINED = 3
"""How many damaged databases are kept."""
_FILE_SUFFIXES = ("", "-wal", "-shm")
_QUARANTINE_SUFFIX = re.compile(r"\.damaged-(\d+)")


def quarantine_database(database: Path, reason: str) -> Path:
    """Move a closed database and its journal to `<name>.damaged-<n>`, and return that path.

    `reason` is written to a `.why` file next to it. The oldest copies beyond `MAX_QUARANTINED` are deleted. Raises UnavailableError
    (`state-dir`) if the directory cannot be changed.
    """
    existing = {
        int(match[1]): path
        for path in database.parent.glob(f"{database.name}.damaged-*")
        if (match := _QUARANTINE_SUFFIX.fullmatch(path.suffix))
    }
    target = database.with_name(f"{database.name}.damaged-{max(existing, default=0) + 1}")
    try:
        for number in sorted(existing, reverse=True)[MAX_QUARANTINED - 1 :]:
            for suffix in (*_FILE_SUFFIXES, ".why"):
                existing[number].with_name(existing[number].name + suffix).unlink(missing_ok=True)
        for suffix in _FILE_SUFFIXES:
            with suppress(FileNotFoundError):
                database.with_name(database.name + suffix).replace(target.with_name(target.name + suffix))
        target.with_name(target.name + ".why").write_text(reason + "\n", encoding="utf-8")
    except OSError as error:
        raise UnavailableError(
            f"{database}: the damaged file cannot be set aside: {error.strerror}",
            code=STATE_DIR,
        ) from None
    return target
