"""Lines on standard error as systemd's journal takes them."""

import os
import sys

_PRIORITIES = {"critical": 2, "error": 3, "exception": 3, "warning": 4, "info": 6, "debug": 7}


def is_journal() -> bool:
    """Whether standard error leads to the journal. The variable alone does not tell: children inherit it (systemd.exec(5))."""
    try:
        stream = os.fstat(sys.stderr.fileno())
    except (OSError, ValueError):
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{stream.st_dev}:{stream.st_ino}"


def with_priority(level: str, text: str) -> str:
    """`text` with the priority of a log level before each line, for each becomes an entry of its own (sd-daemon(3))."""
    prefix = f"<{_PRIORITIES.get(level, _PRIORITIES['info'])}>"
    return prefix + text.replace("\n", "\n" + prefix)
