"""Quarantine of a damaged database, which keeps it for inspection and makes way for a new one."""

import re
from contextlib import suppress
from pathlib import Path

from store.codes.files import STATE_DIR
from store.errors import UnavailableError

KEPT = 3
"""How many damaged databases are kept."""
_PARTS = ("", "-wal", "-shm")
_ASIDE = re.compile(r"\.damaged-(\d+)")


def set_aside(database: Path, why: str) -> Path:
    """Move a closed database and its journal to `<name>.damaged-<n>`, and return that path.

    `reason` is written to a `.why` file next to it. The oldest copies beyond `MAX_QUARANTINED` are deleted. Raises UnavailableError
    (`state-dir`) if the directory cannot be changed.
    """
    existing = {
        int(match[1]): path for path in database.parent.glob(f"{database.name}.damaged-*") if (match := _ASIDE.fullmatch(path.suffix))
    }
    target = database.with_name(f"{database.name}.damaged-{max(existing, default=0) + 1}")
    try:
        for number in sorted(existing, reverse=True)[KEPT - 1 :]:
            for suffix in (*_PARTS, ".why"):
                existing[number].with_name(existing[number].name + suffix).unlink(missing_ok=True)
        for suffix in _PARTS:
            with suppress(FileNotFoundError):
                database.with_name(database.name + suffix).replace(target.with_name(target.name + suffix))
        target.with_name(target.name + ".why").write_text(why + "\n", encoding="utf-8")
    except OSError as error:
        raise UnavailableError(
            f"{database}: the damaged file cannot be set aside: {error.strerror}",
            code=STATE_DIR,
        ) from None
    return target
