"""The file with this node's CHAP credentials: for which target and portals each is. It never leaves the host.

Of what the file says only the places of its faults are told, never a word of it: any of them may be a password, also where another word
should stand. For the same reason a fault of the TOML reader is told in our words: it would quote the text, and carry all of it.

Each assignment is read by itself, so that all faults are told at once, each with its line.
"""

import os
import re
import stat
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from apply.options.portals import TARGET_NAME, canonical_portal
from apply.options.values import split_list
from store.limits import limit
from store.text_decoding import InvalidText, read_text

MOST_BYTES = 255
"""The longest name or password that open-iscsi holds (AUTH_STR_MAX_LEN with its NUL)."""

_PAIR = ("username", "password")
_MUTUAL = ("username_in", "password_in")
_NAMES: Mapping[str, tuple[str, ...]] = {
    "login": ("target", "portals", *_PAIR, *_MUTUAL),
    "discovery": ("portals", *_PAIR, *_MUTUAL),
}
_PART = re.compile(r"\s*\[{1,2}\s*([\w-]+)\s*\]{1,2}\s*(?:#.*)?")
_ASSIGNMENT = re.compile(r"\s*([\w-]+)\s*=")
_EXPECTED = "expected a name, `=` and a text in quotes"
_PLACE = re.compile(r"at line ([0-9]+)")


class Fault(NamedTuple):
    """What is wrong, and in which line; 0: with the file as a whole."""

    line: int
    what: str

    def __str__(self) -> str:
        return f"line {self.line}: {self.what}" if self.line else self.what


@dataclass(frozen=True, slots=True)
class Chap:
    """User and password that this node shows; and those that the target has to show, or nothing."""

    username: str
    password: str = field(repr=False)
    username_in: str = ""
    password_in: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class ChapFile:
    """What the file says; nothing at all if something is wrong with it."""

    path: Path
    logins: Mapping[tuple[str, str], Chap] = field(default_factory=dict)
    """By target, in lower case, and portal."""
    discoveries: Mapping[str, Chap] = field(default_factory=dict)
    """For asking a portal for its targets."""
    faults: Sequence[Fault] = ()

    def login(self, target: str, portal: str) -> Chap | None:
        """The credentials for a target at a portal; both have to be what the file says."""
        return self.logins.get((target.lower(), portal))


def read(path: Path) -> ChapFile:
    """Read the file; one that is not there says nothing. It is not used if others can read or change it."""
    try:
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:  # a pipe must not hold anybody up
            about = os.fstat(file.fileno())
            if not stat.S_ISREG(about.st_mode):
                return ChapFile(path, faults=[Fault(0, "it is no file")])
            data = file.read(limit("chap_file_bytes") + 1)
    except FileNotFoundError:
        return ChapFile(path)
    except OSError as error:
        return ChapFile(path, faults=[Fault(0, error.strerror or "it cannot be read")])
    faults = list(_open_to_others(path, about))
    if len(data) > limit("chap_file_bytes"):
        return ChapFile(path, faults=[*faults, Fault(0, f"it has more than {limit('chap_file_bytes')} bytes")])
    found = parse(path, data)
    return found if not faults else ChapFile(path, faults=[*faults, *found.faults])


def _open_to_others(path: Path, about: os.stat_result) -> Iterator[Fault]:
    """Group bits also stand for what an access list grants."""
    if about.st_uid not in (0, os.geteuid()):
        yield Fault(0, f"it belongs to the user {about.st_uid}, not to root: `chown root {path}`, and change the passwords")
    if about.st_mode & 0o077:
        yield Fault(0, f"others than its owner may use it: `chmod 600 {path}`, and change the passwords if somebody has read it")


def parse(path: Path, data: bytes) -> ChapFile:
    """What these bytes say; with faults they say nothing else."""
    try:
        text = read_text(data)
    except InvalidText as error:  # its words would show a piece of a password
        return ChapFile(path, faults=[Fault(issue.line, "a character is not UTF-8") for issue in error.issues])
    reading = _Reading()
    for part in _parts(text.split("\n"), reading.faults):
        reading.take(part)
    if reading.faults:
        return ChapFile(path, faults=sorted(reading.faults))
    return ChapFile(path, reading.logins, reading.discoveries)


class _Part(NamedTuple):
    """A `[[login]]` or `[[discovery]]`: the line in which it begins, and its assignments, each with the lines up to the next."""

    kind: str
    line: int
    assignments: list[tuple[int, str, list[str]]]


def _parts(lines: Sequence[str], faults: list[Fault]) -> list[_Part]:
    parts: list[_Part] = []
    for number, line in enumerate(lines, start=1):
        head, assignment = _PART.fullmatch(line), _ASSIGNMENT.match(line)
        if head is not None:
            if head[1] not in _NAMES:
                faults.append(Fault(number, "expected [[login]] or [[discovery]]"))
            parts.append(_Part(head[1] if head[1] in _NAMES else "login", number, []))
        elif assignment is not None:
            if not parts:
                faults.append(Fault(number, "expected [[login]] or [[discovery]] before it"))
                parts.append(_Part("login", number, []))
            parts[-1].assignments.append((number, assignment[1], [line]))
        elif parts and parts[-1].assignments:
            parts[-1].assignments[-1][2].append(line)
        elif _says_something(line):
            faults.append(Fault(number, _EXPECTED))
    return parts


def _says_something(line: str) -> bool:
    return bool(line.strip()) and not line.lstrip().startswith("#")


def _toml(name: str, text: list[str]) -> tuple[object, int]:
    """What is assigned to the name; or None, and in which of these lines (from 0) TOML ends."""
    try:
        return tomllib.loads("\n".join(text))[name], 0
    except RecursionError:
        return None, 0
    except ValueError as error:
        place = _PLACE.search(str(error))
        return None, min(int(place[1]), len(text)) - 1 if place else 0


class _Reading:
    """What was read so far."""

    def __init__(self) -> None:
        self.logins: dict[tuple[str, str], Chap] = {}
        self.discoveries: dict[str, Chap] = {}
        self.faults: list[Fault] = []
        self._lines: dict[tuple[str, str], int] = {}

    def take(self, part: _Part) -> None:
        """Read one part; what is wrong in it is added to the faults."""
        before = len(self.faults)
        lines: dict[str, int] = {}
        values: dict[str, object] = {}
        for number, name, text in part.assignments:
            if name not in _NAMES[part.kind]:
                self._fault(number, f"unknown name; [[{part.kind}]] has {', '.join(_NAMES[part.kind])}")
            elif name in lines:
                self._fault(number, f"{name} stands in line {lines[name]} already; another target begins with [[{part.kind}]]")
            else:
                lines[name] = number
                values[name] = self._value(number, name, text)
        wanted = [name for name in _NAMES[part.kind] if name not in _MUTUAL or any(other in lines for other in _MUTUAL)]
        missing = [name for name in wanted if name not in lines]
        if missing:
            self._fault(part.line, f"[[{part.kind}]] lacks {' and '.join(missing)}")
        portals = self._portals(lines.get("portals", 0), values.get("portals"))
        words = {name: self._word(lines[name], name, values[name]) for name in lines if name != "portals"}
        if words.get("password_in") and words["password_in"] == words.get("password"):
            self._fault(lines["password_in"], "password_in is the same as password: open-iscsi refuses that (RFC 7143, section 9.2.1)")
        target = words.pop("target", "").lower()
        others = {self._lines.setdefault((target, portal), part.line) for portal in portals} - {part.line}
        if others:
            self._fault(lines["portals"], f"there are credentials for one of these portals in the part of line {min(others)} already")
        if len(self.faults) == before:
            chap = Chap(**words)
            if part.kind == "login":
                self.logins.update({(target, portal): chap for portal in portals})
            else:
                self.discoveries.update(dict.fromkeys(portals, chap))

    def _fault(self, line: int, what: str) -> None:
        self.faults.append(Fault(line, what))

    def _value(self, line: int, name: str, text: list[str]) -> object:
        """What is assigned; None if that cannot be read. A value may go over several lines, or something else may follow it."""
        found, wrong = _toml(name, text)
        if found is None and len(text) > 1:
            alone, _ = _toml(name, text[:1])
            if alone is not None:
                self._fault(line + next((number for number, more in enumerate(text) if number and _says_something(more)), wrong), _EXPECTED)
                return alone
        if found is None:
            written = "['10.0.1.10', '10.0.2.10']" if name == "portals" else "'text'"
            self._fault(line + wrong, f"{name} cannot be read; write {name} = {written}")
        return found

    def _word(self, line: int, name: str, value: object) -> str:
        """A name or a password, as open-iscsi can keep it in a line of its records."""
        if value is None:
            return ""  # that was told
        if not isinstance(value, str):
            self._fault(line, f"{name} is no text; write {name} = 'text'")
        elif name == "target" and not TARGET_NAME.fullmatch(value.lower()):
            self._fault(line, "target is no iSCSI name, as iqn.2001-05.com.example:a")
        elif not value or value != value.strip() or not value.isprintable():
            self._fault(line, f"{name} is empty, begins or ends with a blank, or has a character that does not show")
        elif len(value.encode()) > MOST_BYTES:
            self._fault(line, f"{name} is longer than {MOST_BYTES} bytes")
        else:
            return value
        return ""

    def _portals(self, line: int, value: object) -> set[str]:
        if value is None:
            return set()
        words = split_list(value) if isinstance(value, str) else value if isinstance(value, list) else []
        portals = {canonical_portal(word) if isinstance(word, str) else "" for word in words}
        if not portals or "" in portals:
            self._fault(line, "portals are IP addresses, each with a port if it is not 3260, as ['10.0.1.10', '[2001:db8::1]:3261']")
        return portals - {""}
