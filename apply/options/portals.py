"""Parsing of iSCSI and NVMe/TCP portals into one canonical form, `address:port`, for both user input and the portals of paths."""

import re
from dataclasses import dataclass
from ipaddress import ip_address

from apply.options.values import split_list
from store.errors import quote_for_message

DEFAULT_PORT = 3260
NVME_PORT = 4420
DEFAULT_WAIT_SECONDS = 120
"""The default `fast-io-fail-tmo` of an `nvmeof` storage, which is also that of Proxmox VE."""
DEFAULT_INTERFACE = "default"
"""The interface record of open-iscsi that leaves the choice of the initiator's address to routing."""
MAX_PORTALS = 32
"""The maximum number of portals per storage. It equals the number of a LUN's paths that are listed individually."""
TARGET_NAME = re.compile(r"(?:iqn\.[0-9]{4}-[0-9]{2}\.[A-Za-z0-9.:_-]{1,210}|eui\.[0-9A-Fa-f]{16}|naa\.(?:[0-9A-Fa-f]{16}){1,2})")
"""An iSCSI name (RFC 3720, section 3.2.6; at most 223 bytes)."""
SUBSYSTEM_NAME = re.compile(r"nqn\.[!-+.-~-]{1,219}")
"""An NVMe qualified name (NVMe base specification, section 4.5; at most 223 bytes), limited to the characters that a list allows."""
CONNECTABLE_SUBSYSTEM = re.compile(r"(?!nqn\.2014-08\.org\.nvmexpress\.discovery$)nqn\.[A-Za-z0-9._:-]{1,219}")
"""The name of a subsystem that a node may connect as root. No character is special to a shell, to systemd or to the kernel's options."""
PAIR_SEPARATOR = "@"
"""The character between a subsystem and a portal in the name of their approval."""


@dataclass(frozen=True)
class PortalList:
    """A list of portals, each an IP address with a port. The canonical form is sorted and has no duplicates."""

    default_port: int = DEFAULT_PORT

    @property
    def text(self) -> str:
        return (
            f"a list of at most {MAX_PORTALS} portals, each an IP address and a port, "
            f"such as 10.0.0.1:{self.default_port} or [2001:db8::1]:{self.default_port}"
        )

    def parse(self, value: str) -> str:
        portals = {canonical_portal(word, self.default_port): word for word in split_list(value)}
        if "" in portals:
            raise ValueError(f"{quote_for_message(portals[''])} is not a portal" if len(portals) > 1 else "")
        if not 0 < len(portals) <= MAX_PORTALS:
            raise ValueError(f"the list has {len(portals)}")
        return ",".join(sorted(portals))


def canonical_portal(text: str, default_port: int = DEFAULT_PORT) -> str:
    """Return the canonical `address:port`, with an IPv6 address in brackets, or "" if `text` is not a portal.

    Host names are rejected: paths identify their portal by address, so a name could not be compared with them. An IPv6 scope
    (`%eth0`) is rejected because it is meaningful on one node only.
    """
    host, port = text, str(default_port)
    bracketed = re.fullmatch(r"\[([^\]]*)\](?::(.*))?", text)
    if bracketed is not None:
        host, port = bracketed[1], bracketed[2] if bracketed[2] is not None else port
    elif text.count(":") == 1:
        host, _, port = text.partition(":")
    if "%" in host or not re.fullmatch(r"[0-9]{1,5}", port) or not 0 < int(port) < 65536:
        return ""
    try:
        return format_portal(host, int(port))
    except ValueError:
        return ""


def canonical_approval(text: str) -> str:
    """Return the canonical form of an iSCSI portal, or of an NVMe subsystem with a portal as `NQN@PORTAL`. Return "" if it is neither."""
    name, separator, portal = text.rpartition(PAIR_SEPARATOR)
    if not separator:
        return canonical_portal(text)
    portal = canonical_portal(portal, NVME_PORT)
    return f"{name}{separator}{portal}" if portal and CONNECTABLE_SUBSYSTEM.fullmatch(name) else ""


def format_portal(address: str, port: int) -> str:
    """Return the canonical text of a portal. Raise ValueError if `address` is not an IP address."""
    ip = ip_address(address)
    return f"[{ip}]:{port}" if ip.version == 6 else f"{ip}:{port}"
