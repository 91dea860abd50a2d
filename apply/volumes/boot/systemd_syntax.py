"""The one parser of systemd's files (systemd.syntax(7)). It does no I/O, because its callers differ in what an unreadable file means."""

import re
from collections.abc import Iterable, Iterator

Section = dict[str, list[str]]
"""The values of each key, in the order of their lines."""

_ONLY_ADDED = frozenset({"After", "Before", "BindsTo", "Requires", "RequiresMountsFor", "Requisite", "Wants", "WantsMountsFor"})
"""The settings of a unit that an empty value does not reset."""
_LINE_END = re.compile(r"\r\n?|\n")


def logical_lines(text: str) -> Iterator[str]:
    """Yield the stripped lines. Comments are dropped before continued lines are joined, so a comment continues nothing."""
    start = ""
    for line in _LINE_END.split(text.removeprefix("\ufeff")):
        if line.lstrip().startswith(("#", ";")):
            continue
        backslashes = len(line) - len(line.rstrip("\\"))
        if backslashes % 2:
            start += f"{line[:-1]} "
        else:
            yield (start + line).strip()
            start = ""
    if start:
        yield start.strip()


def sections_of(text: str, *, strict: bool = True) -> list[tuple[str, Section]]:
    """Return the sections of a file of systemd or of a keyfile. Lines before the first section are ignored.

    If a header is not closed, raises ValueError, unless `strict` is off.
    """
    sections: list[tuple[str, Section]] = []
    for line in logical_lines(text):
        key, has_value, value = line.partition("=")
        if line.startswith("["):
            if strict and not line.endswith("]"):
                raise ValueError("invalid section header")
            sections.append((line[1:].removesuffix("]"), {}))
        elif has_value and sections:
            sections[-1][1].setdefault(key.strip(), []).append(value.strip())
    return sections


def unit_settings(texts: Iterable[str]) -> dict[str, list[str]]:
    """Return the values of each `Section.Name` in a unit's file and its drop-ins. An empty value removes the earlier ones.

    A broken header hides nothing, because the admin who repairs it expects the unit's device to be there.
    """
    settings: dict[str, list[str]] = {}
    sections = [section for text in texts for section in sections_of(text, strict=False)]
    for title, section in sections:
        for name, values in section.items():
            for value in values:
                if value:
                    settings.setdefault(f"{title}.{name}", []).append(value)
                elif name not in _ONLY_ADDED:
                    settings.pop(f"{title}.{name}", None)
    return settings
