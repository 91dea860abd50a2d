"""The seeded generator of mutants: mechanical changes to what a setup has stored.

This module knows neither the audit nor the formats of the files. Keep it so, or the mutants become mistakes that somebody chose.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random

_WORD = re.compile(r"\w+")
_VALUE = re.compile(r"""[^\s,=\[\]{}<>"']+""")
_PAIRS = (("yes", "no"), ("Yes", "No"), ("true", "false"), ("on", "off"), ("automatic", "manual"), ("auto", "manual"), ("static", "dhcp"))
_OPPOSITES = dict(_PAIRS) | {second: first for first, second in _PAIRS}


@dataclass(frozen=True)
class Stored:
    """One thing that a step has stored.

    `kind` is `file` for a whole file, `lines` for the step's part of a file, `link`, `unit`, `package` or `switch`.
    `name` is its path or name, or the command that alters a switch.
    """

    kind: str
    name: str
    lines: tuple[str, ...] = ()


@dataclass(frozen=True)
class Change:
    """One change of the stored thing `name`. The action `edit` replaces the line `old` with `new`, or removes it if `new` is None."""

    action: str
    name: str
    old: str = ""
    new: str | None = None
    occurrence: int = 0
    """The number of equal lines before the line `old`."""

    def __str__(self) -> str:
        if self.action != "edit":
            return f"{self.action} {self.name}"
        if self.new is None:
            return f"{self.name}: remove {self.old.strip()!r}"
        return f"{self.name}: {self.old.strip()!r} becomes {self.new.strip()!r}"

    def edited(self, text: str) -> str:
        """Return the file's text after an `edit`. Raises ValueError if it lacks the line."""
        lines = text.splitlines()
        positions = [position for position, line in enumerate(lines) if line == self.old]
        if len(positions) <= self.occurrence:
            raise ValueError(f"{self.name} has no line {self.old!r}")
        position = positions[self.occurrence]
        lines[position : position + 1] = [] if self.new is None else [self.new]
        return "".join(f"{line}\n" for line in lines)


def stored_between(before: Mapping[str, str | None], after: Mapping[str, str | None]) -> list[Stored]:
    """Return what a step has added. The arguments contain the text of each file by its path, and None for a link."""
    stored = []
    for path, text in sorted(after.items()):
        if text is None:
            stored += [] if path in before else [Stored("link", path)]
        elif path not in before:
            stored.append(Stored("file", path, _settings(text)))
        else:
            old_lines = set((before[path] or "").splitlines())
            if added := tuple(line for line in _settings(text) if line not in old_lines):
                stored.append(Stored("lines", path, added))
    return stored


def _settings(text: str) -> tuple[str, ...]:
    return tuple(line for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#"))


def mutate(random: Random, stored: Stored) -> Change:
    """Return one random change of a stored thing."""
    if stored.kind == "unit":
        return Change(random.choice(("disable", "mask")), stored.name)
    if stored.kind == "package":
        return Change("uninstall", stored.name)
    if stored.kind == "switch":
        return Change("run", stored.name)
    if not stored.lines or (stored.kind == "file" and random.random() < 0.25):
        return Change(random.choice(("remove", "rename")), stored.name)
    position = random.randrange(len(stored.lines))
    line = stored.lines[position]
    edit = random.choice((_remove_line, _remove_value, _alter_value, _alter_value))
    return Change("edit", stored.name, line, edit(random, line), stored.lines[:position].count(line))


def _remove_line(_random: Random, _line: str) -> None:
    return None


def _remove_value(random: Random, line: str) -> str | None:
    values = list(_VALUE.finditer(line))
    if len(values) < 2:
        return None
    value = random.choice(values[1:])
    before, after = line[: value.start()], line[value.end() :]
    if after.startswith(","):
        return before + after[1:]
    return before.removesuffix(",") + after


def _alter_value(random: Random, line: str) -> str | None:
    values = [value for value in _VALUE.finditer(line) if _WORD.search(value[0])]
    if not values:
        return None
    value = random.choice(values)
    word = random.choice(list(_WORD.finditer(line, value.start(), value.end())))
    return line[: word.start()] + random.choice(_alterations(word[0])) + line[word.end() :]


def _alterations(word: str) -> Sequence[str]:
    if word in _OPPOSITES:
        return [_OPPOSITES[word]]
    if word.isdecimal():
        return sorted({str(int(word) + 1), f"{word}0", "0"} - {word})
    return [word + word[-1], word[:-1] or "x"]
