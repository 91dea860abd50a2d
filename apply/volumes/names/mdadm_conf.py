"""The reader of mdadm.conf(5)."""

import re
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple

from apply.host.kernel.files import KernelFiles

_FILES = ("etc/mdadm.conf", "etc/mdadm.conf.d/*.conf", "etc/mdadm/mdadm.conf", "etc/mdadm/mdadm.conf.d/*.conf")
_COMMENT = re.compile(r"(?m)(?:^|[ \t])#.*")
_CONTINUATION = re.compile(r"\n+[ \t]+")
_QUOTE = re.compile("[\"']")


class ConfLine(NamedTuple):
    """One line with its continuations. `keyword` has the three letters that mdadm reads, in upper case."""

    file: str
    keyword: str
    words: list[str]


def read_mdadm_conf(files: KernelFiles) -> list[ConfLine]:
    """Return the lines of all of mdadm's files, without quotes. This call blocks."""
    lines = []
    for file in (file for pattern in _FILES for file in files.matching(pattern)):
        text = _CONTINUATION.sub(" ", _COMMENT.sub("", files.text(file)))
        for words in map(str.split, _QUOTE.sub("", text).splitlines()):
            if words:
                lines.append(ConfLine(f"/{file}", words[0][:3].upper(), words[1:]))
    return lines


def listed_devices(line: ConfLine) -> list[str]:
    """Return the patterns of a DEVICE line, or those of the option `devices` in an ARRAY line."""
    if line.keyword == "DEV":
        return line.words
    options = [word.partition("=") for word in line.words if line.keyword == "ARR"]
    return [pattern for option, _, value in options if option.lower() == "devices" for pattern in value.split(",")]


def scanned_patterns(lines: Iterable[ConfLine]) -> list[str]:
    """Return the patterns of the DEVICE lines, or none if mdadm accepts every device."""
    patterns = [word for line in lines if line.keyword == "DEV" for word in line.words]
    return [] if "partitions" in map(str.lower, patterns) else patterns


def matching_pattern(patterns: Iterable[str], paths: Sequence[str]) -> str:
    """Return the first pattern that matches one of a device's paths, or an empty string. As in mdadm, no wildcard matches a slash."""
    for pattern in patterns:
        if any(path.count("/") == pattern.count("/") and fnmatchcase(path, pattern) for path in paths):
            return pattern
    return ""
