"""The traits of each transport. Rules read these traits, and never compare a path or a port with a transport's name.

The command line uses this module too, so it must stay cheap to import.

`transport_of` returns `None` for a transport from a later version, and a rule must then give its cautious answer.
`tests/apply/host/identity/test_transports.py` scans the source for comparisons with names.
"""

from enum import StrEnum
from typing import NamedTuple


class Medium(StrEnum):
    """A kind of cabling. Links of different media share no fabric."""

    FC = "fc"
    IP = "ip"
    SAS = "sas"


class Transport(NamedTuple):
    """The traits of one transport."""

    prefix: str
    """The first word of its path identities and port IDs."""
    medium: Medium
    is_scsi: bool = True
    """Whether it carries SCSI commands. Otherwise each subsystem has its own NVMe controllers."""
    has_fabric: bool = True
    """Whether switches lie between the host and the array."""
    has_service_port: bool = False
    """Whether the ID of an array port ends with a TCP port."""
    has_sessions: bool = False
    """Whether each path belongs to an iSCSI session, and its identity ends with that session's target."""
    needs_iscsid: bool = False
    """Whether an interrupted path returns only if iscsid is running."""
    is_given_up: bool = False
    """Whether the kernel gives a path up after a long outage, so that it returns only if an admin connects it."""
    may_be_local: bool = False
    """Whether it also attaches disks inside the host."""


_NVME = Transport("nvme", Medium.IP, is_scsi=False, has_service_port=True, is_given_up=True, may_be_local=True)
_NVME_OVER_FC = Transport("nvme", Medium.FC, is_scsi=False)
"""For path identities only. The ports of such a path are ordinary Fibre Channel ports."""

TRANSPORTS = (
    Transport("fc", Medium.FC),
    Transport("iscsi", Medium.IP, has_service_port=True, has_sessions=True, needs_iscsid=True),
    Transport("sas", Medium.SAS, has_fabric=False, may_be_local=True),
    _NVME,
)
_BY_PREFIX = {transport.prefix: transport for transport in TRANSPORTS}
PREFIX_PATTERN = f"(?:{'|'.join(_BY_PREFIX)}):"
"""A regular expression for the beginning of a path identity or a port ID."""


def nvme_port(portal: str) -> str:
    """Return the ID of the array port of NVMe/TCP at a portal."""
    return f"{_NVME.prefix}:{portal}"


def transport_of(path_or_port: str) -> Transport | None:
    """Return the transport of a path identity or a port ID.

    None stands for an unknown port, a path that names no transport, or a transport of a later version. Such a transport may have
    any trait, so the caller must give its cautious answer.
    """
    prefix, colon, rest = path_or_port.partition(":")
    transport = _BY_PREFIX.get(prefix) if colon else None
    if transport is _NVME and rest.startswith("fc:") and ">" in rest:
        return _NVME_OVER_FC
    return transport


def medium_of(path_or_port: str) -> Medium | None:
    """Return the medium of a path identity or a port ID, or None if its transport is unknown."""
    transport = transport_of(path_or_port)
    return transport.medium if transport is not None else None


def is_in_session(path_or_port: str) -> bool:
    """Return whether a path or a port is known to belong to an iSCSI session."""
    transport = transport_of(path_or_port)
    return transport is not None and transport.has_sessions


def may_be_given_up(path_or_port: str) -> bool:
    """Return whether a path, or the paths to a port, are known not to return automatically after a long outage."""
    transport = transport_of(path_or_port)
    return transport is not None and transport.is_given_up


def is_nvme(path_or_port: str) -> bool:
    """Return whether a path or a port is known to carry only NVMe commands."""
    transport = transport_of(path_or_port)
    return transport is not None and not transport.is_scsi
