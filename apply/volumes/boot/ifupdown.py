"""The interfaces that ifupdown or ifupdown2 brings up at boot, read from their files (interfaces(5)).

The files can contain keys and passwords. grep selects the wanted parts, so that no secret enters this process.
"""

import os
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network, ip_interface
from pathlib import Path
from typing import NamedTuple

from apply.host.run_command import ProgramRunner
from apply.volumes.boot.iscsi_settings import grep_lines
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.threads import run_in_thread

_MAIN_FILE = "etc/network/interfaces"
_MAX_INCLUDE_DEPTH = 8
_LOWER = ("bridge-ports", "bond-slaves", "slaves", "vlan-raw-device", "ovs-ports", "ovs-bonds", "vxlan-physdev", "tunnel-dev")
_UPPER = ("bond-master", "ovs-bridge", "vrf")
"""The options that name the interfaces which a stanza brings up with itself."""
_OPTIONS = "|".join(option.replace("-", "[-_]") for option in (*_LOWER, *_UPPER))
_WANTED = (
    rf"^\s*(auto|allow-\S+|iface|interface|source|source-directory|address|netmask|{_OPTIONS})\s.*"
    r"|^\s*(mapping|rename|template|%|<%)"
    r"|^\s*(CONFIGURE_INTERFACES=.?no|EXCLUDE_INTERFACES=.?[[:alnum:]])"
    r"|^\s*#|\bifup\b"
)
"""Of a command, only the word `ifup` is selected. The start of a comment is selected so that the word can be ignored there."""
_PLAIN_NAME = re.compile(r"[\w.:@-]+")
_METHODS = frozenset(
    {"static", "manual", "dhcp", "loopback", "auto", "bootp", "tunnel", "v4tunnel", "6to4", "ppp", "wvdial", "ipv4ll", "dynamic"}
)
_NAME_PATTERNS = frozenset({"all", "regex", "glob"})


class Stanza(NamedTuple):
    """The name of an `iface` stanza, the absolute path of its file on the host, and its method, such as `static`."""

    name: str
    file: str
    line: str = ""
    method: str = ""


@dataclass
class Interfaces:
    """The contents of all files."""

    by_address: dict[str, list[Stanza]] = field(default_factory=lambda: defaultdict(list))
    masks: dict[Stanza, dict[str, str]] = field(default_factory=lambda: defaultdict(dict))
    """The prefix length of each address of a stanza. The key of the option `netmask` is an empty string."""
    without_method: list[Stanza] = field(default_factory=list)
    """The stanzas with no known method. ifupdown2 needs none, but ifupdown then rejects all files."""
    dynamic: set[str] = field(default_factory=set)
    """The interfaces that get an address from DHCP or from a router."""
    classes: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """The interfaces of each class, such as `auto` and `hotplug`."""
    dependencies: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    doubt: str = ""
    """A construct that may bring up further interfaces."""
    has_exclusions: bool = False
    """Whether /etc/default/networking keeps the service from bringing up some interfaces."""

    def network_of(self, address: str, stanza: Stanza) -> IPv4Network | IPv6Network | None:
        """Return the subnet that a stanza gives to an address, or None if it names no valid one."""
        masks = self.masks[stanza]
        try:
            return ip_interface(f"{address}/{masks.get(address) or masks.get('', '')}").network
        except ValueError:
            return None

    def started_by(self, names: set[str]) -> set[str]:
        """Return these interfaces, and all that they bring up."""
        started, pending = set(names), list(names)
        while pending:
            name = pending.pop()
            vlan_parent = {name.rpartition(".")[0]} if "." in name else set()
            further = (self.dependencies.get(name, set()) | vlan_parent) - started
            started |= further
            pending += further
        return started


async def read_interfaces(root: Path, programs: ProgramRunner) -> Interfaces:
    """Return the configuration of the next boot. Raises UnavailableError if a file cannot be read."""
    parser = _Parser(root)
    files, seen = [await run_in_thread(_main_file, root), root / "etc/default/networking"], set[Path]()
    for _ in range(_MAX_INCLUDE_DEPTH):
        seen.update(files)
        matches = await grep_lines(programs, "--with-filename", "--null", "--line-number", "--only-matching", _WANTED, *map(str, files))
        files = sorted(await run_in_thread(parser.parse, matches) - seen)
        if not files:
            return parser.interfaces
    raise UnavailableError("the files of ifupdown include each other too deeply", code=PROGRAM_FAILED)


def _main_file(root: Path) -> Path:
    """Return the main file. Proxmox VE replaces it with the pending changes at boot."""
    pending = root / f"{_MAIN_FILE}.new"
    return pending if pending.exists() and (root / "usr/bin/pmxcfs").exists() else root / _MAIN_FILE


class _Parser:
    """The parser of grep's matches. All calls block."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self.interfaces = Interfaces()

    def parse(self, matches: list[str]) -> set[Path]:
        """Add the matches of some files, and return the files that they include."""
        included: set[Path] = set()
        current: dict[Path, Stanza] = {}
        comment = None
        for match in matches:
            name, _, numbered = match.partition("\0")
            file, (number, _, text) = Path(name), numbered.partition(":")
            if text.strip() == "#" or comment == (file, number):
                comment = (file, number)
                continue
            keyword, *words = text.partition("#")[0].split() or [""]
            if "\\" in text:
                self.interfaces.doubt = "a continued line"
            if keyword in ("source", "source-directory"):
                included.update(self._included(file, keyword, words))
            elif keyword in ("iface", "interface") and words:
                stanza = current[file] = Stanza(words[0], f"/{file.relative_to(self._root)}", number, "".join(words[2:3]))
                if stanza.method not in _METHODS and "inherits" not in words:
                    self.interfaces.without_method.append(stanza)
                if {"dhcp", "auto"}.intersection(words[2:]):
                    self.interfaces.dynamic.add(words[0])
            else:
                self._add(keyword, words, current.get(file))
        return included

    def _add(self, keyword: str, words: list[str], stanza: Stanza | None) -> None:
        interfaces = self.interfaces
        if keyword == "auto" or keyword.startswith("allow-"):
            interfaces.classes[keyword.removeprefix("allow-")].update(self._names(words))
        elif keyword == "address":
            if stanza is not None:
                for address, prefix in _addresses(words):
                    interfaces.by_address[address].append(stanza)
                    interfaces.masks[stanza][address] = prefix
        elif keyword == "netmask":
            if stanza is not None:
                interfaces.masks[stanza][""] = "".join(words[:1])
        elif keyword.replace("_", "-") in (*_LOWER, *_UPPER):
            if stanza is not None:
                interfaces.dependencies[stanza.name].update(self._names(words))
        elif "_INTERFACES=" in keyword:
            interfaces.has_exclusions = True
        else:
            interfaces.doubt = "a mapping, a template or a command that runs ifup"

    def _names(self, words: list[str]) -> list[str]:
        if not _NAME_PATTERNS.isdisjoint(words) or not all(map(_PLAIN_NAME.fullmatch, words)):
            self.interfaces.doubt = "a pattern of names"
        return words

    def _included(self, file: Path, keyword: str, patterns: list[str]) -> Iterator[Path]:
        for pattern in patterns:
            absolute = os.path.normpath(Path("/", file.parent.relative_to(self._root), pattern))
            if re.search(r"""[$`"'{~]|\*\*""", pattern) or not absolute.strip("/"):
                self.interfaces.doubt = "a `source` line that the audit cannot expand"
                continue
            paths = list(self._root.glob(absolute.lstrip("/")))
            if keyword == "source-directory":
                paths = [path for directory in paths for path in directory.glob("*") if re.fullmatch(r"[\w-]+", path.name)]
            yield from (path for path in paths if path.is_file() and not path.name.startswith("."))


def _addresses(words: list[str]) -> Iterator[tuple[str, str]]:
    for word in words:
        try:
            yield str(ip_interface(word).ip), word.partition("/")[2]
        except ValueError:
            continue
