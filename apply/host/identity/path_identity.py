"""The identity of a path, which is stable when the kernel renumbers its devices, and its text form for storage, gossip and display.

    fc:<host WWPN>><target WWPN>
    iscsi:<initiator address>><portal>,<tpgt>,<target name>     without a connection: iscsi:<initiator address>><target name>
    sas:<host adapter>><target SAS address>
    nvme:<transport>:<host_traddr>><traddr>:<trsvcid>           if its address is not known: nvme:<host adapter>><subsystem>
    other:<position in the device tree>[,<target port>]
    phantom                                                     a path without a device

The identities of one map form a multiset. Equal identities (several sessions to one portal, or a transport that reports no
endpoints) are distinguished by a count: `#2`, `#3`. Only their number is meaningful, not which path has which count.

The form `other` is used if the kernel reports no port names, as with virtio and test targets. For a SAS path without a SAS address, the
position contains the SCSI host's number, which the kernel can change (see `apply.health.renumbering`).
"""

import re
from enum import StrEnum

import msgspec

from apply.host.path_facts import IscsiPortal, NvmeAddress

UNKNOWN_ENDPOINT = "-"
"""An endpoint that this host cannot determine."""
UNREADABLE_PORT = "[unknown]"
"""multipathd's text for a Fibre Channel port that is no longer in sysfs. Stored baselines may have it as an endpoint."""
ANY_ENDPOINT = "*"
"""A wildcard endpoint, used because the initiator of a missing path is unknown."""
SAS_DEVICE = "/end_device-"
"""The text that shows that a position in the device tree is below a SAS port."""
_SAS_HOST_NUMBER = re.compile(r"(/(?:port|expander|end_device)-)[0-9]+(?=:)")
_COUNT = re.compile(r"(.*)#([2-9]|[1-9][0-9]{1,8})", re.DOTALL)
_TRANSPORT = re.compile(r"([a-z-]*):(.*)", re.DOTALL)
"""The kernel's name of the NVMe transport, which precedes the host endpoint. An adapter's address begins with a digit instead."""


class PathKind(StrEnum):
    """How a path is identified. Each value is the first word of the identity's text."""

    FC = "fc"
    ISCSI = "iscsi"
    SAS = "sas"
    NVME = "nvme"
    OTHER = "other"  # `target` is its position in the device tree
    PHANTOM = "phantom"
    FOREIGN = ""  # `target` is the whole text, which this version does not understand


_WITH_ENDPOINTS = frozenset({PathKind.FC, PathKind.ISCSI, PathKind.SAS, PathKind.NVME})
_SCSI = {PathKind.FC: "scsi:fcp", PathKind.ISCSI: "scsi:iscsi", PathKind.SAS: "scsi:sas"}


class PathIdentity(msgspec.Struct, frozen=True, gc=False):
    """The identity that distinguishes a path from all others of its map.

    `initiator` and `target` are its endpoints. `portal` (`address:port`) and `group` (the portal group tag) apply to iSCSI.
    `transport` applies to NVMe, and is None if the path's address is unknown. `count` numbers equal identities, starting at 1.
    """

    kind: PathKind
    initiator: str = ""
    target: str = ""
    portal: str = ""
    group: str = ""
    transport: str | None = None
    count: int = 1

    def text(self) -> str:
        """Return the text form, which `parse_path_identity` reads."""
        match self.kind:
            case PathKind.PHANTOM:
                text = PathKind.PHANTOM.value
            case PathKind.FOREIGN:
                text = self.target
            case PathKind.OTHER:
                text = f"other:{self.target}"
            case kind:
                text = f"{kind.value}:{self.host_endpoint}>{self.storage_endpoint}"
        return with_count_suffix(text, self.count)

    @property
    def host_endpoint(self) -> str:
        """The host endpoint in text form. Empty if the identity has no endpoints."""
        return self.initiator if self.transport is None else f"{self.transport}:{self.initiator}"

    @property
    def storage_endpoint(self) -> str:
        """The storage endpoint in text form."""
        return f"{self.portal},{self.group},{self.target}" if self.portal else self.target

    @property
    def protocol(self) -> str:
        """The transport in multipathd's notation, such as scsi:fcp. Empty if the identity does not specify it."""
        if self.kind is PathKind.NVME:
            return f"nvme:{self.transport}" if self.transport else ""
        return _SCSI.get(self.kind, "")

    @property
    def has_endpoints(self) -> bool:
        """Whether both endpoints are known."""
        return self.kind in _WITH_ENDPOINTS and self.initiator not in ("", UNKNOWN_ENDPOINT) and self.target not in ("", UNKNOWN_ENDPOINT)

    @property
    def is_partial(self) -> bool:
        """Whether this is a Fibre Channel path whose port has vanished, or an iSCSI path without a connection.

        For such an iSCSI path, the kernel reports no initiator, and eventually no portal.
        """
        if self.kind is PathKind.FC:
            return UNKNOWN_ENDPOINT in (self.initiator, self.target)
        return self.kind is PathKind.ISCSI and (self.initiator == UNKNOWN_ENDPOINT or not self.portal)

    def is_part_of(self, whole: "PathIdentity") -> bool:
        """Return whether this equals the identity `whole` with a port, its initiator or its portal missing."""
        if not self.is_partial or whole.kind is not self.kind:
            return False
        if self.target not in (UNKNOWN_ENDPOINT, whole.target):
            return False
        return self.initiator in (UNKNOWN_ENDPOINT, whole.initiator) and (
            not self.portal or self.storage_endpoint == whole.storage_endpoint
        )


PHANTOM = PathIdentity(PathKind.PHANTOM)


def parse_path_identity(text: str) -> PathIdentity:
    """Parse the text form of an identity. This never raises: unknown or malformed text becomes a `FOREIGN` identity with that text."""
    numbered = _COUNT.fullmatch(text)
    plain, count = (numbered[1], int(numbered[2])) if numbered is not None else (text, 1)
    word, colon, rest = plain.partition(":")
    near, arrow, far = rest.partition(">")
    match word:
        case "fc" | "sas" if arrow:
            return PathIdentity(PathKind(word), near, far, count=count)
        case "iscsi" if arrow:
            portal, group, target = far.split(",") if far.count(",") == 2 and not far.startswith(",") else ("", "", far)
            return PathIdentity(PathKind.ISCSI, near, target, portal, group, count=count)
        case "nvme" if arrow:
            prefixed = _TRANSPORT.fullmatch(near)
            transport, initiator = (prefixed[1], prefixed[2]) if prefixed is not None else (None, near)
            return PathIdentity(PathKind.NVME, initiator, far, transport=transport, count=count)
        case "other" if colon:
            return PathIdentity(PathKind.OTHER, target=rest, count=count)
        case "phantom" if not colon:
            return PathIdentity(PathKind.PHANTOM, count=count)
    return PathIdentity(PathKind.FOREIGN, target=plain, count=count)


def with_any_target(text: str) -> str:
    """Return an identity with the same ports that all iSCSI targets behind one portal share. Any other identity is unchanged.

    Some arrays have a target for each LUN. This saves parsing thousands of identities to find a few links.
    """
    ports, _, target = text.rpartition(",")
    has_portal = ports.startswith("iscsi:") and ">" in ports
    return f"{ports},{ANY_ENDPOINT}" if has_portal and target.startswith("iqn.") else text


def without_host_number(text: str) -> str:
    """Return the text by which to compare an identity with those of earlier boots.

    A SAS path without a SAS address is identified by its position, such as `port-2:0/end_device-2:0`. The first number of each
    name is that of the SCSI host, which the kernel assigns in order of discovery. Any other identity is unchanged.
    """
    return _SAS_HOST_NUMBER.sub(r"\1", text) if text.startswith("other:") else text


def with_count_suffix(text: str, count: int) -> str:
    """Return the text of the `count`-th of several equal identities."""
    return text if count == 1 else f"{text}#{count}"


def iscsi_identity(initiator: str, target: str, portal: IscsiPortal | None) -> PathIdentity:
    """Return the identity of an iSCSI path. `portal` is None if its session has no connection."""
    if portal is None:
        return PathIdentity(PathKind.ISCSI, initiator, target)
    address = f"[{portal.address}]" if ":" in portal.address else portal.address
    return PathIdentity(PathKind.ISCSI, initiator, target, f"{address}:{portal.port}", str(portal.tpgt))


def nvme_identity(address: NvmeAddress) -> PathIdentity:
    """Return the identity of a path through an NVMe controller."""
    service = f":{address.trsvcid}" if address.trsvcid else ""
    return PathIdentity(PathKind.NVME, address.host_traddr or UNKNOWN_ENDPOINT, f"{address.traddr}{service}", transport=address.transport)
