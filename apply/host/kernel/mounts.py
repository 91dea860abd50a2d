"""The parser of mount tables (proc_pid_mountinfo(5))."""

import re
from collections.abc import Iterator
from typing import NamedTuple

_ESCAPE = re.compile(r"\\([0-7]{3})")


class Mount(NamedTuple):
    """One mount. `source` is needed because a file system that spans several devices has a device number of its own."""

    number: str
    where: str
    kind: str
    source: str
    options: str = ""
    """The options of the file system."""
    inside: str = "/"
    """The directory or file of the file system that is mounted."""


def parse_mounts(text: str) -> Iterator[Mount]:
    """Yield the mounts in a mountinfo file."""
    for line in text.split("\n"):
        head, _, tail = line.partition(" - ")
        fields = head.split(" ")
        kind, source, options, *_ = (*tail.split(" "), "", "")
        if len(fields) > 4:
            yield Mount(fields[2], unescaped(fields[4]), kind, unescaped(source), unescaped(options), unescaped(fields[3]))


def unescaped(text: str) -> str:
    """Return a field of mountinfo or fstab with its octal escapes resolved."""
    return _ESCAPE.sub(lambda match: chr(int(match[1], 8)), text)
