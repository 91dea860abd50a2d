"""A node's connections to the arrays: those that it has, and the settings with which a lost one is made again. None is a secret."""

from collections.abc import Mapping, Sequence
from enum import StrEnum

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from store.health.detail import Detail

NVME_CONFIG = "/etc/nvme/config.json"


class Key(StrEnum):
    """What is known about the CHAP credentials or the DH-HMAC-CHAP key of a connection. Without a value, the command needs none."""

    STORED = "stored"
    """nvme-cli's config.json has the key."""
    NEEDED = "needed"
    UNKNOWN = "unknown"


class ConnectionSettings(Detail, frozen=True, omit_defaults=True):
    """The settings of one iSCSI session or NVMe controller. The field names are stored."""

    path: str = ""
    """The path identity, which has the addresses and the iSCSI target."""
    lun: str = ""
    """One of the LUNs or subsystems that have lost this path."""
    interface: str = ""
    """open-iscsi's interface record, or the network interface to which the controller is bound."""
    key: str = ""
    lacks_record: bool = False
    """Whether open-iscsi has no node record for the session."""
    nqn: str = ""
    host_nqn: str = ""
    host_id: str = ""
    timeouts: Mapping[str, int] = {}
    """The values that differ from the kernel's defaults, by the name of their option in `nvme connect`."""
    flags: Sequence[str] = ()
    """The options of `nvme connect` that have no value."""


class ReachedPort(Detail, frozen=True, omit_defaults=True):
    """An array port with a working connection, whether or not that leads to a disk."""

    id: str = ""
    targets: Sequence[str] = ()
    """The lower-case iSCSI targets or NVMe subsystems. The list is empty for Fibre Channel, and if there are too many."""
    loss_seconds: int | None = None
    """The shortest `ctrl_loss_tmo` of the port's NVMe controllers, or `UNLIMITED`."""


class Protocol(StrEnum):
    """The protocol of an initiator. `IP` stands for a network interface, which can serve iSCSI and NVMe."""

    FC = "fc"
    ISCSI = "iscsi"
    NVME = "nvme"
    IP = "ip"


class Stage(StrEnum):
    """The stages on the way from a port to a disk, in their order."""

    LINK = "link"
    TARGET = "target"
    LOGIN = "login"
    LUN = "lun"


class Reach(Detail, frozen=True):
    """The first `Stage` that an initiator does not reach, and the targets with which it stops there."""

    protocol: str = ""
    initiator: str = ""
    gap: str = ""
    targets: Sequence[str] = ()


class ConnectionFacts(Facts, frozen=True):
    """The array ports that a node reaches, and the names by which arrays know the node."""

    SUBJECT = "connections"

    ports: Sequence[ReachedPort] = ()
    complete: bool = False
    """Whether `ports` has all ports of iSCSI, Fibre Channel and NVMe."""
    iscsi_names: Sequence[str] = ()
    wwpns: Sequence[str] = ()
    host_nqns: Sequence[str] = ()
    host_nqns_by_subsystem: Mapping[str, Sequence[str]] | UnsetType = UNSET
    """The host NQNs by lower-case subsystem, if the node uses several."""
    reach: Sequence[Reach] | UnsetType = UNSET
    """The Fibre Channel ports, sessions and controllers, if the node sees no SAN LUN."""
    default_nvme_names: Sequence[str] | UnsetType = UNSET
    """The host NQN and the lower-case host ID with which nvme-cli would connect."""
    subsystem_waits: Mapping[str, int] | UnsetType = UNSET
    """How long I/O waits without a path to each NVMe subsystem, in seconds or as `UNLIMITED`."""
