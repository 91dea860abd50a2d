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
from store.shell import shell_command
from store.text_decoding import NOT_TEXT, BadLine, InvalidText, read_settings_text

MAX_CHAP_BYTES = 255
"""The longest name or password that open-iscsi can store (AUTH_STR_MAX_LEN, less the terminating NUL)."""

_PAIR = ("username", "password")
_MUTUAL = ("username_in", "password_in")
_NAMES: Mapping[str, tuple[str, ...]] = {
    "login": ("target", "portals", *_PAIR, *_MUTUAL),
    "discovery": ("portals", *_PAIR, *_MUTUAL),
}
_TABLE_HEADER = re.compile(r"\s*\[{1,2}\s*([\w-]+)\s*\]{1,2}\s*(?:#.*)?")
_ASSIGNMENT = re.compile(r"\s*([\w-]+)\s*=")
_EXPECTED = "expected a name, `=` and a quoted string"
_ERROR_LINE = re.compile(r"at line ([0-9]+)")


@dataclass(frozen=True, slots=True)
class ChapCredentials:
    """The initiator's CHAP credentials, and for mutual CHAP those that the target must present."""

    username: str
    password: str = field(repr=False)
    username_in: str = ""
    password_in: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class ChapFile:
    """The parsed CHAP file. If it has any errors, it contains no credentials."""

    path: Path
    logins: Mapping[tuple[str, str], ChapCredentials] = field(default_factory=dict)
    """The login credentials, by lower-case target name and portal."""
    discoveries: Mapping[str, ChapCredentials] = field(default_factory=dict)
    """The discovery credentials, by portal."""
    errors: Sequence[BadLine] = ()

    def login(self, target: str, portal: str) -> ChapCredentials | None:
        """Return the credentials for a target at a portal. Both must match."""
        return self.logins.get((target.lower(), portal))


def read_chap_file(path: Path) -> ChapFile:
    """Read the file. A missing file has no credentials. A file that other users can read or write is rejected."""
    try:
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:  # do not block on a FIFO
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode):
                return ChapFile(path, errors=[BadLine(0, "not a regular file")])
            data = file.read(limit("chap_file_bytes") + 1)
    except FileNotFoundError:
        return ChapFile(path)
    except OSError as error:
        return ChapFile(path, errors=[BadLine(0, error.strerror or "the file cannot be read")])
    errors = list(_permission_errors(path, status))
    if len(data) > limit("chap_file_bytes"):
        return ChapFile(path, errors=[*errors, BadLine(0, f"the file is larger than {limit('chap_file_bytes')} bytes")])
    parsed = parse_chap_file(path, data)
    return parsed if not errors else ChapFile(path, errors=[*errors, *parsed.errors])


def _permission_errors(path: Path, status: os.stat_result) -> Iterator[BadLine]:
    """Yield errors for an unsafe owner or mode. The group bits also reflect access that an ACL grants."""
    if status.st_uid not in (0, os.geteuid()):
        command = shell_command("chown", "root", path)
        yield BadLine(0, f"the file is owned by user {status.st_uid} instead of root. Run `{command}` and change the passwords")
    if status.st_mode & 0o077:
        command = shell_command("chmod", "600", path)
        yield BadLine(0, f"the file is accessible to other users. Run `{command}`, and change the passwords if the file may have been read")


def parse_chap_file(path: Path, data: bytes) -> ChapFile:
    """Parse the file's content. If there are errors, the result contains no credentials."""
    try:
        text = read_settings_text(data)
    except InvalidText as error:  # its message could reveal part of a password
        return ChapFile(path, errors=[BadLine(issue.line, NOT_TEXT) for issue in error.issues])
    parser = _Parser()
    for table in _split_tables(text.split("\n"), parser.errors):
        parser.add_table(table)
    if parser.errors:
        return ChapFile(path, errors=sorted(parser.errors))
    return ChapFile(path, parser.logins, parser.discoveries)


class _Table(NamedTuple):
    """A `[[login]]` or `[[discovery]]` table. Each assignment has its line number, its name, and its lines up to the next one."""

    kind: str
    line: int
    assignments: list[tuple[int, str, list[str]]]


def _split_tables(lines: Sequence[str], errors: list[BadLine]) -> list[_Table]:
    tables: list[_Table] = []
    for number, line in enumerate(lines, start=1):
        head, assignment = _TABLE_HEADER.fullmatch(line), _ASSIGNMENT.match(line)
        if head is not None:
            if head[1] not in _NAMES:
                errors.append(BadLine(number, "expected [[login]] or [[discovery]]"))
            tables.append(_Table(head[1] if head[1] in _NAMES else "login", number, []))
        elif assignment is not None:
            if not tables:
                errors.append(BadLine(number, "expected [[login]] or [[discovery]] before this line"))
                tables.append(_Table("login", number, []))
            tables[-1].assignments.append((number, assignment[1], [line]))
        elif tables and tables[-1].assignments:
            tables[-1].assignments[-1][2].append(line)
        elif _has_content(line):
            errors.append(BadLine(number, _EXPECTED))
    return tables


def _has_content(line: str) -> bool:
    return bool(line.strip()) and not line.lstrip().startswith("#")


def _parse_assignment(name: str, text: list[str]) -> tuple[object, int]:
    """Parse one assignment. Return its value, or None and the zero-based index of the line at which parsing failed."""
    try:
        return tomllib.loads("\n".join(text))[name], 0
    except RecursionError:
        return None, 0
    except ValueError as error:
        position = _ERROR_LINE.search(str(error))
        return None, min(int(position[1]), len(text)) - 1 if position else 0


class _Parser:
    """The credentials and errors collected so far."""

    def __init__(self) -> None:
        self.logins: dict[tuple[str, str], ChapCredentials] = {}
        self.discoveries: dict[str, ChapCredentials] = {}
        self.errors: list[BadLine] = []
        self._lines: dict[tuple[str, str], int] = {}

    def add_table(self, table: _Table) -> None:
        """Validate one table, and add either its credentials or its errors."""
        before = len(self.errors)
        lines: dict[str, int] = {}
        values: dict[str, object] = {}
        for number, name, text in table.assignments:
            if name not in _NAMES[table.kind]:
                self._add_error(number, f"unknown name ([[{table.kind}]] accepts {', '.join(_NAMES[table.kind])})")
            elif name in lines:
                self._add_error(number, f"{name} is already set in line {lines[name]}. Start each target with [[{table.kind}]]")
            else:
                lines[name] = number
                values[name] = self._value(number, name, text)
        required = [name for name in _NAMES[table.kind] if name not in _MUTUAL or any(other in lines for other in _MUTUAL)]
        missing = [name for name in required if name not in lines]
        if missing:
            self._add_error(table.line, f"[[{table.kind}]] is missing {' and '.join(missing)}")
        portals = self._portals(lines.get("portals", 0), values.get("portals"))
        strings = {name: self._string(lines[name], name, values[name]) for name in lines if name != "portals"}
        if strings.get("password_in") and strings["password_in"] == strings.get("password"):
            self._add_error(lines["password_in"], "password_in must differ from password, as open-iscsi requires (RFC 7143, section 9.2.1)")
        target = strings.pop("target", "").lower()
        others = {self._lines.setdefault((target, portal), table.line) for portal in portals} - {table.line}
        if others:
            self._add_error(lines["portals"], f"the table in line {min(others)} already has credentials for one of these portals")
        if len(self.errors) == before:
            chap = ChapCredentials(**strings)
            if table.kind == "login":
                self.logins.update({(target, portal): chap for portal in portals})
            else:
                self.discoveries.update(dict.fromkeys(portals, chap))

    def _add_error(self, line: int, message: str) -> None:
        self.errors.append(BadLine(line, message))

    def _value(self, line: int, name: str, text: list[str]) -> object:
        """Return the assigned value, or None if it is invalid. A value may span several lines, or be followed by stray text."""
        value, error_offset = _parse_assignment(name, text)
        if value is None and len(text) > 1:
            first_line_value, _ = _parse_assignment(name, text[:1])
            if first_line_value is not None:
                self._add_error(
                    line + next((number for number, following in enumerate(text) if number and _has_content(following)), error_offset),
                    _EXPECTED,
                )
                return first_line_value
        if value is None:
            example = "['10.0.1.10', '10.0.2.10']" if name == "portals" else "'text'"
            self._add_error(line + error_offset, f"{name} cannot be parsed. Use the form {name} = {example}")
        return value

    def _string(self, line: int, name: str, value: object) -> str:
        """Return a name or password if it fits into one line of an open-iscsi record. Otherwise add an error."""
        if value is None:
            return ""  # the error was already recorded
        if not isinstance(value, str):
            self._add_error(line, f"{name} must be a string. Use the form {name} = 'text'")
        elif name == "target" and not TARGET_NAME.fullmatch(value.lower()):
            self._add_error(line, "target must be an iSCSI name, such as iqn.2001-05.com.example:a")
        elif not value or value != value.strip() or not value.isprintable():
            self._add_error(line, f"{name} is empty, begins or ends with a space, or contains a non-printable character")
        elif len(value.encode()) > MAX_CHAP_BYTES:
            self._add_error(line, f"{name} is longer than {MAX_CHAP_BYTES} bytes")
        else:
            return value
        return ""

    def _portals(self, line: int, value: object) -> set[str]:
        if value is None:
            return set()
        words = split_list(value) if isinstance(value, str) else value if isinstance(value, list) else []
        portals = {canonical_portal(word) if isinstance(word, str) else "" for word in words}
        if not portals or "" in portals:
            self._add_error(
                line, "portals must be IP addresses, each with a port unless it is 3260, such as ['10.0.1.10', '[2001:db8::1]:3261']"
            )
        return portals - {""}
