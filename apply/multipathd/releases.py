"""The release of a multipathd, and the commands that depend on it. This module does no I/O.

multipath-tools 0.8.7, which RHEL 9 is based on, sends no reply at all to a `raw format` listing without rows. That silence cannot be
told from a daemon that hangs, so this release is asked for the form without `raw`. Its reply is empty without rows. Otherwise it has
a header line, and blanks after each field. Source: `show_paths` and `show_maps` in multipathd/cli_handlers.c.
"""

import re

VERSION_COMMAND = "show maps version"
"""An invalid command. Every multipathd replies with its help text, whose heading contains the version."""
_VERSION = re.compile(r"multipath-tools v([0-9]{1,9})\.([0-9]{1,9})(?:\.([0-9]{1,9}))?")
_SILENT_RELEASE = (0, 8, 7)
_RAW_LISTINGS = ("show maps raw format ", "show paths raw format ")


def parse_version(reply: str) -> tuple[int, int, int] | None:
    """Return the version in the reply to `VERSION_COMMAND`, or None if it has none."""
    match = _VERSION.search(reply)
    return None if match is None else (int(match[1]), int(match[2]), int(match[3] or 0))


def padded_listing(command: str, version: tuple[int, int, int] | None) -> str | None:
    """Return the command to send instead of a listing that this release may leave unanswered, or None to send it unchanged."""
    if version == _SILENT_RELEASE and command.startswith(_RAW_LISTINGS):
        return command.replace(" raw ", " ", 1)
    return None


def without_header(reply: str) -> str:
    """Return the rows of a padded listing. A single line is no header, and is kept so that the caller can reject it."""
    return reply.partition("\n")[2] or reply
