"""The parser of this node's CHAP file, which assigns credentials to targets and portals. The file never leaves the host.

Error messages give line numbers and never quote the file, because any word may be a password, even in the wrong place. For the same
reason, errors of the TOML parser are replaced: they quote the text and keep a reference to all of it.

Each assignment is parsed separately, so that all errors are reported together, each with its line.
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
"""The longest name or password that open-iscsi can store (AUTH_STR_MAX_LEN, less the terminating NUL)."""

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
    """An error in the CHAP file. Line 0 refers to the file as a whole."""

    line: int
    what: str

    def __str__(self) -> str:
        return f"line {self.line}: {self.what}" if self.line else self.what


@dataclass(frozen=True, slots=True)
class Chap:
    """The initiator's CHAP credentials, and for mutual CHAP those that the target must present."""

    username: str
    password: str = field(repr=False)
    username_in: str = ""
    password_in: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class ChapFile:
    """The parsed CHAP file. If it has any errors, it contains no credentials."""

    path: Path
    logins: Mapping[tuple[str, str], Chap] = field(default_factory=dict)
    """The login credentials, by lower-case target name and portal."""
    discoveries: Mapping[str, Chap] = field(default_factory=dict)
    """The discovery credentials, by portal."""
    faults: Sequence[Fault] = ()

    def login(self, target: str, portal: str) -> Chap | None:
        """Return the credentials for a target at a portal. Both must match."""
        return self.logins.get((target.lower(), portal))


def read(path: Path) -> ChapFile:
    """Read the file. A missing file has no credentials. A file that other users can read or write is rejected."""
    try:
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:  # do not block on a FIFO
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode):
                return ChapFile(path, faults=[Fault(0, "it is no file")])
            data = file.read(limit("chap_file_bytes") + 1)
    except FileNotFoundError:
        return ChapFile(path)
    except OSError as error:
        return ChapFile(path, faults=[Fault(0, error.strerror or "it cannot be read")])
    errors = list(_open_to_others(path, status))
    if len(data) > limit("chap_file_bytes"):
        return ChapFile(path, faults=[*errors, Fault(0, f"it has more than {limit('chap_file_bytes')} bytes")])
    parsed = parse(path, data)
    return parsed if not errors else ChapFile(path, faults=[*errors, *parsed.faults])


def _open_to_others(path: Path, about: os.stat_result) -> Iterator[Fault]:
    """Yield errors for an unsafe owner or mode. The group bits also reflect access that an ACL grants."""
    if about.st_uid not in (0, os.geteuid()):
        yield Fault(0, f"it belongs to the user {about.st_uid}, not to root: `chown root {path}`, and change the passwords")
    if about.st_mode & 0o077:
        yield Fault(0, f"others than its owner may use it: `chmod 600 {path}`, and change the passwords if somebody has read it")


def parse(path: Path, data: bytes) -> ChapFile:
    """Parse the file's content. If there are errors, the result contains no credentials."""
    try:
        text = read_text(data)
    except InvalidText as error:  # its message could reveal part of a password
        return ChapFile(path, faults=[Fault(issue.line, "a character is not UTF-8") for issue in error.issues])
    parser = _Reading()
    for table in _parts(text.split("\n"), parser.faults):
        parser.take(table)
    if parser.faults:
        return ChapFile(path, faults=sorted(parser.faults))
    return ChapFile(path, parser.logins, parser.discoveries)


class _Part(NamedTuple):
    """A `[[login]]` or `[[discovery]]` table. Each assignment has its line number, its name, and its lines up to the next one."""

    kind: str
    line: int
    assignments: list[tuple[int, str, list[str]]]


def _parts(lines: Sequence[str], faults: list[Fault]) -> list[_Part]:
    tables: list[_Part] = []
    for number, line in enumerate(lines, start=1):
        head, assignment = _PART.fullmatch(line), _ASSIGNMENT.match(line)
        if head is not None:
            if head[1] not in _NAMES:
                faults.append(Fault(number, "expected [[login]] or [[discovery]]"))
            tables.append(_Part(head[1] if head[1] in _NAMES else "login", number, []))
        elif assignment is not None:
            if not tables:
                faults.append(Fault(number, "expected [[login]] or [[discovery]] before it"))
                tables.append(_Part("login", number, []))
            tables[-1].assignments.append((number, assignment[1], [line]))
        elif tables and tables[-1].assignments:
            tables[-1].assignments[-1][2].append(line)
        elif _says_something(line):
            faults.append(Fault(number, _EXPECTED))
    return tables


def _says_something(line: str) -> bool:
    return bool(line.strip()) and not line.lstrip().startswith("#")


def _toml(name: str, text: list[str]) -> tuple[object, int]:
    """Parse one assignment. Return its value, or None and the zero-based index of the line at which parsing failed."""
    try:
        return tomllib.loads("\n".join(text))[name], 0
    except RecursionError:
        return None, 0
    except ValueError as error:
        position = _PLACE.search(str(error))
        return None, min(int(position[1]), len(text)) - 1 if position else 0


class _Reading:
    """The credentials and errors collected so far."""

    def __init__(self) -> None:
        self.logins: dict[tuple[str, str], Chap] = {}
        self.discoveries: dict[str, Chap] = {}
        self.faults: list[Fault] = []
        self._lines: dict[tuple[str, str], int] = {}

    def take(self, part: _Part) -> None:
        """Validate one table, and add either its credentials or its errors."""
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
        required = [name for name in _NAMES[part.kind] if name not in _MUTUAL or any(other in lines for other in _MUTUAL)]
        missing = [name for name in required if name not in lines]
        if missing:
            self._fault(part.line, f"[[{part.kind}]] lacks {' and '.join(missing)}")
        portals = self._portals(lines.get("portals", 0), values.get("portals"))
        strings = {name: self._word(lines[name], name, values[name]) for name in lines if name != "portals"}
        if strings.get("password_in") and strings["password_in"] == strings.get("password"):
            self._fault(lines["password_in"], "password_in is the same as password: open-iscsi refuses that (RFC 7143, section 9.2.1)")
        target = strings.pop("target", "").lower()
        others = {self._lines.setdefault((target, portal), part.line) for portal in portals} - {part.line}
        if others:
            self._fault(lines["portals"], f"there are credentials for one of these portals in the part of line {min(others)} already")
        if len(self.faults) == before:
            chap = Chap(**strings)
            if part.kind == "login":
                self.logins.update({(target, portal): chap for portal in portals})
            else:
                self.discoveries.update(dict.fromkeys(portals, chap))

    def _fault(self, line: int, what: str) -> None:
        self.faults.append(Fault(line, what))

    def _value(self, line: int, name: str, text: list[str]) -> object:
        """Return the assigned value, or None if it is invalid. A value may span several lines, or be followed by stray text."""
        value, error_offset = _toml(name, text)
        if value is None and len(text) > 1:
            first_line_value, _ = _toml(name, text[:1])
            if first_line_value is not None:
                self._fault(
                    line + next((number for number, following in enumerate(text) if number and _says_something(following)), error_offset),
                    _EXPECTED,
                )
                return first_line_value
        if value is None:
            example = "['10.0.1.10', '10.0.2.10']" if name == "portals" else "'text'"
            self._fault(line + error_offset, f"{name} cannot be read; write {name} = {example}")
        return value

    def _word(self, line: int, name: str, value: object) -> str:
        """Return a name or password if it fits into one line of an open-iscsi record. Otherwise add an error."""
        if value is None:
            return ""  # the error was already recorded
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
