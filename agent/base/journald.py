"""Formatting of standard error output for the systemd journal."""

import os
import sys

_PRIORITIES = {"critical": 2, "error": 3, "exception": 3, "warning": 4, "info": 6, "debug": 7}


def is_journal() -> bool:
    """Return whether standard error is connected to the journal.

    The presence of JOURNAL_STREAM is not enough, because child processes inherit the variable (systemd.exec(5)).
    """
    try:
        stream = os.fstat(sys.stderr.fileno())
    except (OSError, ValueError):
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{stream.st_dev}:{stream.st_ino}"


def with_priority(level: str, text: str) -> str:
    """Prefix every line with the syslog priority of `level`, because each line becomes a separate entry (sd-daemon(3))."""
    prefix = f"<{_PRIORITIES.get(level, _PRIORITIES['info'])}>"
    return prefix + text.replace("\n", "\n" + prefix)
