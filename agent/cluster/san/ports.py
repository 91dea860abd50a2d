"""Port IDs: the two ends of a path, and the spellings in which people write them.

    fc:<WWPN as 16 lower-case hex digits>      host and array; also for NVMe over Fibre Channel, which uses the same ports
    iscsi:<address>                            host
    iscsi:<address>:<TCP port>                 array; without the target name, because some arrays have one for each LUN
    sas:<adapter>, sas:<16 hex digits>         host, array
    nvme:<address>, nvme:<address>:<port>      host, array

An empty ID is an unknown end. The ID of a host port is unique only within its node.
"""

import re
from functools import lru_cache
from ipaddress import ip_address

from apply.host.identity.path_identity import (
    ANY_ENDPOINT,
    UNKNOWN_ENDPOINT,
    UNREADABLE_PORT,
    PathKind,
    parse_path_identity,
    with_any_target,
)
from apply.host.identity.transports import TRANSPORTS
from apply.options.portals import canonical_portal

_TRANSPORTS = frozenset(transport.prefix for transport in TRANSPORTS)
_PCIE_PORT = re.compile(r"nvme:[0-9a-f]{4,5}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7].*")
_WWN = re.compile(r"(?:nn-(?:0x)?[0-9a-f]{16}:)?(?:pn-|naa\.|wwpn[.:-]?)?(?:0x)?((?:[0-9a-f]{2}[:. -]?){7}[0-9a-f]{2})")


def path_ends(identity: str) -> tuple[str, str]:
    """Return the IDs of the host port and the array port of a path identity (`apply.host.identity.path_identity`)."""
    return _path_ends(with_any_target(identity))


@lru_cache(maxsize=1024)  # the LUNs of an array share their ports
def _path_ends(identity: str) -> tuple[str, str]:
    path = parse_path_identity(identity)
    match path.kind:
        case PathKind.FC | PathKind.SAS:
            return _wwn_port(path.kind, path.initiator), _wwn_port(path.kind, path.target)
        case PathKind.ISCSI:
            return _port("iscsi", _address(path.initiator) or path.initiator), _port("iscsi", canonical_portal(path.portal) or path.portal)
        case PathKind.NVME if path.transport == "fc":
            return _wwn_port("fc", path.initiator), _wwn_port("fc", path.target.removesuffix(":none"))
        case PathKind.NVME if path.transport:
            address, _, service = path.target.rpartition(":")
            portal = canonical_portal(f"[{address}]:{service}")
            return _port("nvme", _address(path.initiator) or path.initiator), _port("nvme", portal or path.target)
    return "", ""


def normalize_port(text: str) -> str:
    """Return the port ID for any usual spelling of a WWPN, an address or a portal, or "" if the text is none of these.

    Without a prefix, a WWN is read as Fibre Channel and an address as iSCSI. Use `names_port` to compare text with a known port.
    """
    transport, rest = _split(text)
    if transport in ("", "fc", "sas") and (wwn := _wwn(rest)):
        return f"{transport or 'fc'}:{wwn}"
    if transport in ("", "iscsi", "nvme") and (address := _address(rest) or canonical_portal(rest.partition(",")[0])):
        return f"{transport or 'iscsi'}:{address}"
    return _port(transport, rest) if transport in ("sas", "nvme") else ""


def names_port(text: str, port: str) -> bool:
    """Return whether the text is a spelling of this port. The transport and the TCP port may be omitted."""
    (wanted, rest), (transport, _, name) = _split(text), port.partition(":")
    if wanted not in ("", transport):
        return False
    if rest == name.lower() or normalize_port(f"{transport}:{rest}") == port:
        return True
    return bool(address := _address(rest)) and address == _address(name.rpartition(":")[0]) and not _address(name)


def port_name(port: str) -> str:
    """Return the name of a port that has no label."""
    return port.partition(":")[2]


def iscsi_port(address: str) -> str:
    """Return the ID of the iSCSI port with a host's address or with a canonical portal."""
    return f"iscsi:{address}"


def is_pcie_port(port: str) -> bool:
    """Return whether an array port is the PCI address of an NVMe disk inside the host."""
    return _PCIE_PORT.fullmatch(port) is not None


def _split(text: str) -> tuple[str, str]:
    """Return the transport prefix, which may be empty, and the remaining text in lower case."""
    text = text.strip().lower()
    word, _, rest = text.partition(":")
    is_wwn = word == "fc" and _wwn(text)  # its first byte is 0xfc
    return (word, rest) if word in _TRANSPORTS and not is_wwn else ("", text)


def _port(transport: str, name: str) -> str:
    return "" if name in ("", UNKNOWN_ENDPOINT, UNREADABLE_PORT, ANY_ENDPOINT) else f"{transport}:{name}"


def _wwn_port(transport: str, text: str) -> str:
    """Return the ID of a port that is usually named by a WWN. The kernel reports zeros for a port that it no longer knows."""
    wwn = _wwn(text.lower())
    return "" if wwn == "0" * 16 else _port(transport, wwn or text)


def _wwn(text: str) -> str:
    match = _WWN.fullmatch(text)
    return re.sub(r"[:. -]", "", match[1]) if match is not None else ""


def _address(text: str) -> str:
    try:
        return str(ip_address(text.removeprefix("[").removesuffix("]")))
    except ValueError:
        return ""
