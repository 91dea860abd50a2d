"""Value types of settings. Each type parses and validates a TOML value, and describes the values that it accepts."""

import re
from abc import ABC, abstractmethod
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from pathlib import Path
from typing import Any

from store.document import parse_bool

UNIX_PATH_BYTES = 107
"""The longest path that a unix socket can be bound to (`sun_path` is 108 bytes with its NUL)."""

WILDCARDS = frozenset(("*", "0.0.0.0", "[::]"))
"""Host addresses that are valid for listening, but not for connecting."""

_HOST = r"(?:\*|\[[0-9A-Fa-f:.]+(?:%[A-Za-z0-9_.-]+)?\]|[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)"


class SettingType(ABC):
    """The type of a setting. `expected` describes the valid values."""

    expected: str

    @abstractmethod
    def parse(self, value: object) -> object:
        """Return the typed value for a TOML value, or raise `ValueError`."""

    def show(self, value: Any) -> str:
        """Format a typed value as TOML."""
        if isinstance(value, tuple | list):
            return f"[{', '.join(map(self.show, value))}]"
        if isinstance(value, bool):
            return "true" if value else "false"
        return str(value) if isinstance(value, int) else f'"{value}"'


class IntRange(SettingType):
    """An integer from `low` to `high`, inclusive."""

    def __init__(self, low: int, high: int) -> None:
        self.low, self.high = low, high
        self.expected = f"a whole number from {low} to {high}"

    def parse(self, value: object) -> int:
        if isinstance(value, bool) or not isinstance(value, int) or not self.low <= value <= self.high:
            raise ValueError
        return value


class BoolType(SettingType):
    """A TOML boolean, or a string with the same meaning."""

    expected = "true or false"

    def parse(self, value: object) -> bool:
        parsed = parse_bool(value) if isinstance(value, str) else value
        if not isinstance(parsed, bool):
            raise ValueError
        return parsed


class OneOf(SettingType):
    """One of a fixed set of strings, ignoring case."""

    def __init__(self, *words: str) -> None:
        self.words = words
        self.expected = " or ".join(f'"{word}"' for word in words)

    def parse(self, value: object) -> str:
        if not isinstance(value, str) or value.lower() not in self.words:
            raise ValueError
        return value.lower()


class PatternType(SettingType):
    """A string that fully matches a pattern."""

    def __init__(self, pattern: re.Pattern[str], expected: str) -> None:
        self.pattern, self.expected = pattern, expected

    def parse(self, value: object) -> str:
        if not isinstance(value, str) or not self.pattern.fullmatch(value):
            raise ValueError
        return value


class AbsolutePath(SettingType):
    """An absolute path. With `for_socket`, its length is limited to `UNIX_PATH_BYTES` bytes."""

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
    """An absolute path, or an empty string for none."""

    def __init__(self) -> None:
        super().__init__()
        self.expected = f'{self.expected}, or "" for none'

    def parse(self, value: object) -> Path | None:  # type: ignore[override]
        return None if value == "" else super().parse(value)

    def show(self, value: Any) -> str:
        return super().show(value or "")


class Networks(SettingType):
    """A list of IP networks. A single address counts as a network of one host."""

    expected = 'a list of IP networks or addresses without ports, such as ["10.0.1.0/24", "2001:db8::10"]'

    def parse(self, value: object) -> tuple[str, ...]:
        if not isinstance(value, list) or not all(isinstance(network, str) for network in value):
            raise ValueError
        return tuple(str(ip_network(network)) for network in value)


class DaemonSocket(SettingType):
    """The address of multipathd's socket: `@name` is in the abstract name space, anything else is a path."""

    expected = f'"@" and an abstract socket name, or an absolute path, at most {UNIX_PATH_BYTES} bytes'

    def parse(self, value: object) -> str:
        if not isinstance(value, str) or not re.fullmatch(r"[@/][^\0]+", value):
            raise ValueError
        if len(value.encode()) > UNIX_PATH_BYTES:
            raise ValueError
        return value


class EndpointType(SettingType):
    """HOST:PORT after a fixed prefix. `wildcard` allows the addresses that are only valid for listening."""

    def __init__(self, prefix: str, *, wildcard: bool) -> None:
        self.prefix, self.wildcard = prefix, wildcard
        self.expected = f'"{prefix}HOST:PORT" with an IPv6 address in [] and a port from 1 to 65535'
        if not wildcard:
            self.expected += ", not a wildcard address"
        self.pattern = re.compile(re.escape(prefix) + rf"({_HOST}):([0-9]{{1,5}})")

    def parse(self, value: object) -> str:
        match = self.pattern.fullmatch(value) if isinstance(value, str) else None
        if match is None or not 1 <= int(match[2]) <= 65535:
            raise ValueError
        if not self.wildcard and match[1] in WILDCARDS:
            raise ValueError
        return match[0]


class ListenAddress(EndpointType):
    """ADDRESS:PORT to listen on. Host names other than localhost are rejected, so that the agent never has to wait for DNS."""

    def __init__(self) -> None:
        super().__init__("", wildcard=True)
        self.expected = '"ADDRESS:PORT" with an IP address (IPv6 in [], 0.0.0.0 for all) or localhost, and a port from 1 to 65535'

    def parse(self, value: object) -> str:
        endpoint = super().parse(value)
        if (host := endpoint.rpartition(":")[0]) != "localhost":
            ip_address(host.strip("[]"))
        return endpoint


def is_loopback(endpoint: str) -> bool:
    """Return whether HOST:PORT is a loopback endpoint."""
    host = endpoint.rpartition(":")[0].lower()
    return host in ("localhost", "[::1]") or bool(re.fullmatch(r"127(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3}", host))


class ServerEndpoint(EndpointType):
    """HOST:PORT of a server that this node connects to."""

    def __init__(self) -> None:
        super().__init__("", wildcard=False)
        self.expected = self.expected.partition(";")[0]


class LoopbackEndpoint(EndpointType):
    """A loopback HOST:PORT, which cannot be reached from other hosts."""

    def __init__(self) -> None:
        super().__init__("", wildcard=False)
        self.expected = '"HOST:PORT" with a loopback address (127.0.0.1, [::1] or localhost) and a port from 1 to 65535'

    def parse(self, value: object) -> str:
        endpoint = super().parse(value)
        if not is_loopback(endpoint):
            raise ValueError
        return endpoint


class HttpsOrigin(SettingType):
    """An HTTPS origin (RFC 6454). It is converted to the form that browsers send in `Origin`, so that it can be compared as text."""

    expected = '"https://HOST" or "https://HOST:PORT" in ASCII, with an IPv6 address in [], and without a path, user name or password'

    def parse(self, value: object) -> str:
        if not isinstance(value, str) or not value.isascii():
            raise ValueError
        match = re.fullmatch(r"https://(\[[0-9a-f:]+\]|[a-z0-9.-]{1,253})(?::([0-9]{1,5}))?/?", value.lower())
        if match is None or not 1 <= (port := int(match[2] or 443)) <= 65535:
            raise ValueError
        return f"https://{self._parse_host(match[1])}" + ("" if port == 443 else f":{port}")

    @staticmethod
    def _parse_host(host: str) -> str:
        if host.startswith("["):
            address = IPv6Address(host[1:-1])
            if address.is_unspecified or address.ipv4_mapped:  # Python and browsers format a mapped address differently
                raise ValueError
            return f"[{address}]"
        labels = host.split(".")
        if not all(re.fullmatch(r"(?!-)[a-z0-9-]{1,63}(?<!-)", label) for label in labels):
            raise ValueError
        # A browser reads a host that ends in a number as an IPv4 address, and rewrites short forms such as 10.1.
        if re.fullmatch(r"[0-9]+|0x[0-9a-f]*", labels[-1]) and IPv4Address(host).is_unspecified:
            raise ValueError
        return host


MAIL_ADDRESS = re.compile(r"[\w+=%'-]{1,64}(?:\.[\w+=%'-]{1,64}){0,8}(?:@[A-Za-z0-9-]{1,63}(?:\.[A-Za-z0-9-]{1,63}){0,8})?", re.ASCII)


class MailAddresses(SettingType):
    """A list of mail addresses, or a single address. Duplicates are removed, ignoring case."""

    MAX_COUNT = 8
    expected = f'a list of at most {MAX_COUNT} plain mail addresses, such as ["storage@example.org", "root"]'

    def parse(self, value: object) -> tuple[str, ...]:
        addresses: list[Any] = value if isinstance(value, list) else [value]
        if len(addresses) > self.MAX_COUNT or not all(
            isinstance(address, str) and MAIL_ADDRESS.fullmatch(address) for address in addresses
        ):
            raise ValueError
        return tuple({address.lower(): address for address in addresses}.values())


def is_url(text: str) -> bool:
    """Return whether `text` is an HTTP or HTTPS URL that can be requested without further escaping."""
    from urllib.parse import urlsplit  # imported late: every command loads the settings, and few settings files contain a URL

    match = re.fullmatch(rf"(?=[!-~]+$)https?://(?:[^/?#\[\]]*@)?(?!\*){_HOST}(?::[0-9]{{1,5}})?(?:[/?].*)?", text)
    try:
        return match is not None and urlsplit(text).port != 0
    except ValueError:
        return False


class UrlOrFile(SettingType):
    """A URL, or the path of a file that contains one."""

    expected = "an http:// or https:// URL in ASCII without spaces, or the absolute path of a file that contains the URL"

    def parse(self, value: object) -> str:
        return value if isinstance(value, str) and is_url(value) else str(AbsolutePath().parse(value))


_DECIMAL_MISTAKES = frozenset({400, 440, 444, 500})
"""Read-only modes mistakenly written as decimal integers. They equal 0620, 0670, 0674 and 0764, which would grant write access."""


class FileMode(SettingType):
    """The permission bits of a file, in octal."""

    expected = 'permission bits in octal, "0600" to "0777" (or 0o660 without quotes)'

    def parse(self, value: object) -> int:
        if isinstance(value, str) and re.fullmatch(r"0?[0-7]{3}", value):
            value = int(value, 8)
        elif isinstance(value, int) and value in _DECIMAL_MISTAKES:
            raise ValueError
        if isinstance(value, bool) or not isinstance(value, int) or not 0o600 <= value <= 0o777:
            raise ValueError
        return value

    def show(self, value: Any) -> str:
        return f'"{value:04o}"'
