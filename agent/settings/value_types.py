"""What a setting accepts: each kind parses a TOML value to its type and says in words what it expected."""

import re
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any, Protocol

from store.booleans import truth

UNIX_PATH_BYTES = 107
"""The longest path that a unix socket can be bound to (`sun_path` is 108 bytes with its NUL)."""

WILDCARDS = frozenset(("*", "0.0.0.0", "[::]"))
"""Hosts that a socket can listen on and nobody can connect to."""

_HOST = r"(?:\*|\[[0-9A-Fa-f:.]+(?:%[A-Za-z0-9_.-]+)?\]|[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)"


class SettingKind(Protocol):
    """What a setting accepts: `parse` returns the typed value or raises ValueError, `expected` says it in words."""

    expected: str

    def parse(self, value: object) -> object: ...

    def show(self, value: Any) -> str: ...


class _Plain:
    """The common half of all kinds: how a value is written in TOML."""

    expected = ""

    def show(self, value: Any) -> str:
        if isinstance(value, bool):
            return "true" if value else "false"
        return str(value) if isinstance(value, int) else f'"{value}"'


class Whole(_Plain):
    """A whole number from `low` to `high`, both included."""

    def __init__(self, low: int, high: int) -> None:
        self.low, self.high = low, high
        self.expected = f"a whole number from {low} to {high}"

    def parse(self, value: object) -> int:
        if isinstance(value, bool) or not isinstance(value, int) or not self.low <= value <= self.high:
            raise ValueError
        return value


class Flag(_Plain):
    """A TOML boolean, or a word that says the same."""

    expected = "true or false"

    def parse(self, value: object) -> bool:
        said = truth(value) if isinstance(value, str) else value
        if not isinstance(said, bool):
            raise ValueError
        return said


class OneOf(_Plain):
    """One of a few words, in upper or lower case."""

    def __init__(self, *words: str) -> None:
        self.words = words
        self.expected = " or ".join(f'"{word}"' for word in words)

    def parse(self, value: object) -> str:
        if not isinstance(value, str) or value.lower() not in self.words:
            raise ValueError
        return value.lower()


class Matching(_Plain):
    """Text that matches a pattern as a whole."""

    def __init__(self, pattern: re.Pattern[str], expected: str) -> None:
        self.pattern, self.expected = pattern, expected

    def parse(self, value: object) -> str:
        if not isinstance(value, str) or not self.pattern.fullmatch(value):
            raise ValueError
        return value


class AbsolutePath(_Plain):
    """An absolute path; as the path of a socket it is at most `UNIX_PATH_BYTES` bytes long."""

    def __init__(self, *, for_socket: bool = False) -> None:
        self.for_socket = for_socket
        self.expected = f"an absolute path of at most {UNIX_PATH_BYTES} bytes" if for_socket else "an absolute path"

    def parse(self, value: object) -> Path:
        if not isinstance(value, str) or not value.startswith("/") or "\0" in value:
            raise ValueError
        if self.for_socket and len(value.encode()) > UNIX_PATH_BYTES:
            raise ValueError
        return Path(value)


class PathOrNone(AbsolutePath):
    """An absolute path, or the empty text for none."""

    def __init__(self) -> None:
        super().__init__()
        self.expected = f'{self.expected}, or "" for none'

    def parse(self, value: object) -> Path | None:  # type: ignore[override]
        return None if value == "" else super().parse(value)

    def show(self, value: Any) -> str:
        return super().show(value or "")


class Networks(_Plain):
    """A list of IP networks; an address is a network of one."""

    expected = 'a list of IP networks or addresses without ports, as ["10.0.1.0/24", "2001:db8::10"]'

    def parse(self, value: object) -> tuple[str, ...]:
        if not isinstance(value, list) or not all(isinstance(each, str) for each in value):
            raise ValueError
        return tuple(str(ip_network(each)) for each in value)

    def show(self, value: Any) -> str:
        return "[" + ", ".join(f'"{each}"' for each in value) + "]"


class DaemonSocket(_Plain):
    """The address of multipathd's socket: `@name` is in the abstract name space, anything else is a path."""

    expected = f'"@" and an abstract socket name, or an absolute path, at most {UNIX_PATH_BYTES} bytes'

    def parse(self, value: object) -> str:
        if not isinstance(value, str) or not re.fullmatch(r"[@/][^\0]+", value):
            raise ValueError
        if len(value.encode()) > UNIX_PATH_BYTES:
            raise ValueError
        return value


class Endpoint(_Plain):
    """HOST:PORT after a fixed prefix. `wildcard` allows the addresses that only a listening socket can have."""

    def __init__(self, prefix: str, *, wildcard: bool) -> None:
        self.prefix, self.wildcard = prefix, wildcard
        self.expected = f'"{prefix}HOST:PORT" with an IPv6 address in [] and a port from 1 to 65535'
        if not wildcard:
            self.expected += "; not a wildcard, peers connect to it"
        self.pattern = re.compile(re.escape(prefix) + rf"({_HOST}):([0-9]{{1,5}})")

    def parse(self, value: object) -> str:
        found = self.pattern.fullmatch(value) if isinstance(value, str) else None
        if found is None or not 1 <= int(found[2]) <= 65535:
            raise ValueError
        if not self.wildcard and found[1] in WILDCARDS:
            raise ValueError
        return found[0]


class ListenAddress(Endpoint):
    """ADDRESS:PORT to listen at; no name, for the agent would have to wait for DNS."""

    def __init__(self) -> None:
        super().__init__("", wildcard=True)
        self.expected = '"ADDRESS:PORT" with an IP address (IPv6 in [], 0.0.0.0 for all) or localhost, and a port from 1 to 65535'

    def parse(self, value: object) -> str:
        found = super().parse(value)
        if (host := found.rpartition(":")[0]) != "localhost":
            ip_address(host.strip("[]"))
        return found


def is_loopback(endpoint: str) -> bool:
    """Whether HOST:PORT is of the loopback."""
    host = endpoint.rpartition(":")[0].lower()
    return host in ("localhost", "[::1]") or bool(re.fullmatch(r"127(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3}", host))


class Server(Endpoint):
    """HOST:PORT of a server that this node connects to."""

    def __init__(self) -> None:
        super().__init__("", wildcard=False)
        self.expected = self.expected.partition(";")[0]


class Loopback(Endpoint):
    """HOST:PORT of the loopback, which nobody reaches from outside the host."""

    def __init__(self) -> None:
        super().__init__("", wildcard=False)
        self.expected = '"HOST:PORT" of the loopback (127.0.0.1, [::1] or localhost) and a port from 1 to 65535'

    def parse(self, value: object) -> str:
        found = super().parse(value)
        if not is_loopback(found):
            raise ValueError
        return found


MAIL_ADDRESS = re.compile(r"[\w+=%'-]{1,64}(?:\.[\w+=%'-]{1,64}){0,8}(?:@[A-Za-z0-9-]{1,63}(?:\.[A-Za-z0-9-]{1,63}){0,8})?", re.ASCII)


class MailAddresses(_Plain):
    """A list of mail addresses, or one; each counts once."""

    MOST = 8
    expected = f'a list of at most {MOST} plain mail addresses, as ["storage@example.org", "root"]'

    def parse(self, value: object) -> tuple[str, ...]:
        found: list[Any] = value if isinstance(value, list) else [value]
        if len(found) > self.MOST or not all(isinstance(each, str) and MAIL_ADDRESS.fullmatch(each) for each in found):
            raise ValueError
        return tuple({each.lower(): each for each in found}.values())

    def show(self, value: Any) -> str:
        return "[" + ", ".join(map(super().show, value)) + "]"


def is_url(text: str) -> bool:
    """Whether it is an http or https URL that can be asked for as it stands."""
    from urllib.parse import urlsplit  # few settings have one, and each command reads them

    found = re.fullmatch(rf"(?=[!-~]+$)https?://(?:[^/?#\[\]]*@)?(?!\*){_HOST}(?::[0-9]{{1,5}})?(?:[/?].*)?", text)
    try:
        return found is not None and urlsplit(text).port != 0
    except ValueError:
        return False


class UrlOrFile(_Plain):
    """A URL, or the path of a file that holds one."""

    expected = "an http:// or https:// URL in ASCII without blanks, or the absolute path of a file that holds one"

    def parse(self, value: object) -> str:
        return value if isinstance(value, str) and is_url(value) else str(AbsolutePath().parse(value))


_MEANT_OCTAL = frozenset({400, 440, 444, 500})
"""Modes that nobody may write to, as people write them. As numbers they would be 0620, 0670, 0674 and 0764, which let others write."""


class Mode(_Plain):
    """The permission bits of a file, in octal."""

    expected = 'permission bits in octal, "0600" to "0777" (or 0o660 without quotes)'

    def parse(self, value: object) -> int:
        if isinstance(value, str) and re.fullmatch(r"0?[0-7]{3}", value):
            value = int(value, 8)
        elif isinstance(value, int) and value in _MEANT_OCTAL:
            raise ValueError
        if isinstance(value, bool) or not isinstance(value, int) or not 0o600 <= value <= 0o777:
            raise ValueError
        return value

    def show(self, value: Any) -> str:
        return f'"{value:04o}"'
