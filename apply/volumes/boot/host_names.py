"""The host's own name after the next boot (hostname(5)), and the addresses that it then knows without DNS (hosts(5)). All calls block."""

import socket
from ipaddress import ip_address
from pathlib import Path

from apply.host.kernel.files import read_or_empty

HOSTNAME, HOSTS = "/etc/hostname", "/etc/hosts"


def next_host_name(root: Path) -> str:
    """Return the name that the boot gives the host. Without a stored name, it is assumed to get the present one again."""
    lines = _lines(root, HOSTNAME)
    return lines[0][0] if lines else socket.gethostname()


def listed_addresses(root: Path, name: str) -> set[str]:
    """Return the addresses that /etc/hosts has for a name, in canonical form."""
    return {
        canonical for address, *names in _lines(root, HOSTS) if name.lower() in map(str.lower, names) and (canonical := as_address(address))
    }


def as_address(text: str) -> str:
    """Return the canonical form of an IP address, or an empty string for any other text."""
    try:
        return str(ip_address(text.strip("[]")))
    except ValueError:
        return ""


def _lines(root: Path, file: str) -> list[list[str]]:
    lines = (line.partition("#")[0].split() for line in read_or_empty(root / file.lstrip("/")).splitlines())
    return [words for words in lines if words]
