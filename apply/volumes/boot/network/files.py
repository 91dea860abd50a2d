"""Access to the files of the network managers. They can contain secrets, so their text must not reach a verdict."""

import os
import re
from collections.abc import Iterable
from pathlib import Path

from apply.volumes.boot.systemd_syntax import Section
from store.limits import limit


def text_of(file: Path) -> str:
    """Return the start of a regular file, or an empty string if there is none. Raises OSError if it is unreadable."""
    if not file.is_file():
        return ""
    with file.open(errors="replace") as opened:
        return opened.read(limit("program_output_bytes"))


def entries_of(directory: Path) -> list[Path]:
    """Return the sorted contents of a directory, or none if it is missing. Unlike `glob`, raises OSError if it is unreadable."""
    return sorted(directory.iterdir()) if directory.is_dir() else []


def with_contents(root: Path, *names: str) -> list[Path]:
    """Return those of the paths that exist, and the contents of the directories among them, two levels deep."""
    paths = [root / name for name in names if os.path.lexists(root / name)]
    children = [child for path in paths for child in entries_of(path)]
    return [*paths, *children, *(grandchild for child in children for grandchild in entries_of(child))]


def by_precedence(directories: Iterable[Path], suffix: str) -> list[Path]:
    """Return the files with a suffix, sorted by name. A file hides those of the same name in later directories."""
    files: dict[str, Path] = {}
    for directory in directories:
        for file in entries_of(directory):
            if file.name.endswith(suffix) and not file.name.startswith("."):
                files.setdefault(file.name, file)
    return [files[name] for name in sorted(files)]


def first_with(files: Iterable[Path], pattern: str) -> Path | None:
    """Return the first file in which a line matches a regular expression."""
    return next((file for file in files if re.search(pattern, text_of(file), re.MULTILINE)), None)


def mentioning(files: Iterable[Path], value: str) -> Path | None:
    """Return the first file that `mentions` a value."""
    return next((file for file in files if mentions(text_of(file), value)), None)


def mentions(text: str, value: str) -> bool:
    """Return whether a text has a name, an address or a number outside a comment."""
    return value in text and re.search(rf"^[^#\n]*(?<![\w.]){re.escape(value)}(?![\w.])", text, re.MULTILINE) is not None


def merged(sections: Iterable[tuple[str, Section]], name: str) -> Section:
    """Return all sections with this name as one. An empty value removes the earlier values of its key."""
    result: Section = {}
    for section in (section for title, section in sections if title == name):
        for key, values in section.items():
            for value in values:
                result[key] = [*result.get(key, []), value] if value else []
    return result


def last(section: Section, key: str) -> str:
    """Return the value of a key that has only one."""
    return (section.get(key) or [""])[-1]
