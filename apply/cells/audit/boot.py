"""The facts that decide whether a node's storage returns after a reboot and survives one failure.

A field whose name ends in `unknown` has the reason why a fact could not be determined.
"""

from collections.abc import Mapping, Sequence
from enum import StrEnum

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from apply.cells.storage_lock import StorageLock
from store.health.detail import Detail

UNLIMITED = -1
NOT_ALLOWED = "wwids"
RENAMED = "renamed"
NO_PARTITIONS = "skip_kpartx"
FIRMWARE, PROXMOX, LIBVIRT = "firmware", "proxmox", "libvirt"
BY_INITRAMFS, BY_DISCOVERY = OTHER_LOGINS = ("the initramfs may log in", "iscsid may log in after a discovery")
"""The values of `BootFacts.owner_unknown` that do not stand for an unreadable fact."""


class Start(StrEnum):
    """Whether a service starts at boot."""

    ENABLED = "enabled"
    ON_DEMAND = "on-demand"
    """The unit is disabled, but its client starts it."""
    DISABLED = "disabled"
    MASKED = "masked"
    NEEDS_FILE = "needs-file"
    KERNEL_OPTION = "kernel-option"
    UNKNOWN = "unknown"
    """The host has no such unit."""


class Service(Detail, frozen=True):
    """A systemd service. `obstacle` is the missing file or the kernel option that prevents its start."""

    unit: str = ""
    start: Start = Start.UNKNOWN
    obstacle: str = ""

    @property
    def stays_stopped(self) -> bool:
        """Whether the service is known not to start."""
        return self.start not in (Start.ENABLED, Start.ON_DEMAND, Start.UNKNOWN)


class Login(StrEnum):
    """How a session would be logged in again. The `IDLE` states are those of a record without a session."""

    MANAGED = "managed"
    """Proxmox VE, libvirt or the firmware logs in."""
    AUTOMATIC = "automatic"
    LEADING = "leading"
    """The record is automatic, but `node.leading_login` may prevent its login."""
    ON_BOOT = "onboot"
    MANUAL = "manual"
    NO_RECORD = "no-record"
    NO_DEVICE = "no-device"
    """The interface record is bound to a network interface that does not exist."""
    IDLE_AUTOMATIC = "idle-automatic"
    IDLE_MANUAL = "idle-manual"


class RecordFault(StrEnum):
    """A setting of a record with which the next login does not give the same session."""

    CHAP = "chap"
    SCAN = "scan"
    PINGS = "pings"
    SESSION_COUNT = "session-count"
    LOGIN_TIMEOUT = "login-timeout"
    DIGEST = "digest"
    INITIATOR = "initiator"
    INTERFACE = "interface"


class Logins(Detail, frozen=True):
    """The targets that have the same state at one portal and interface. `portal_group` is set only if a record must be created."""

    portal: str = ""
    interface: str = ""
    state: Login = Login.MANUAL
    portal_group: str = ""
    targets: Sequence[str] = ()
    owner: str = ""
    """The program that logs in to these targets: `FIRMWARE`, `PROXMOX` or `LIBVIRT`. Unless the state is `MANAGED`, that is not enough."""
    in_fstab: bool = False
    """Whether /etc/fstab mounts a LUN of the sessions before the `owner` starts."""
    guests: Sequence[str] = ()
    """The first guests that start at boot and need a LUN that has only late sessions, such as these."""
    faults: Sequence[str] = ()
    """Each `RecordFault` of the sessions' records."""

    @property
    def has_session(self) -> bool:
        """Whether the targets have a session, in any state."""
        return self.state not in (Login.IDLE_AUTOMATIC, Login.IDLE_MANUAL)


class BootFacts(Facts, frozen=True):
    """The services and iSCSI logins of a node."""

    SUBJECT = "boot"

    daemons: Sequence[Service] = ()
    """multipathd and iscsid, if the host needs them."""
    login_service: Service = Service()
    """The service that logs in to the automatic records."""
    agent: Service | None = None
    """Pathmesh's service, or None if the host is not a node."""
    logins: Sequence[Logins] = ()
    platform: str = ""
    """The platform, such as Kubernetes, whose sessions are not among the `logins`."""
    initiator: str = ""
    other_initiators: Sequence[str] = ()
    """The name in the host's file, and the names of the sessions that differ from it."""
    iscsi_unknown: str = ""
    owner_unknown: str = ""
    """Why a session without an automatic record may be logged in again nevertheless."""
    fstab_unknown: str = ""
    guests_unknown: str | None = None
    """None only without `logins`."""


class LunGroup(Detail, frozen=True):
    """LUNs with equal facts."""

    queue_seconds: int | None = None
    """How long I/O is queued without a path: 0, a number of seconds, `UNLIMITED`, or None if that is unknown."""
    obstacle: str = ""
    """Why a map in use would not return as it is: `NOT_ALLOWED`, `RENAMED`, `NO_PARTITIONS`, or the file and line of a blacklist rule."""
    luns: Sequence[str] = ()
    only_iscsi: bool | None = None
    """Whether all paths are iSCSI paths."""
    spare_sources: tuple[str, ...] = ()
    """The source addresses of the sessions to the LUN's target that provide no path to the LUN."""


class GuestGroup(Detail, frozen=True):
    """A guest's volume group. `volumes`, in the order of removal, and the guest's `disks` are device-mapper names or paths."""

    name: str = ""
    volumes: Sequence[str] = ()
    disks: Sequence[str] = ()
    luns: Sequence[str] = ()
    uuid: str | UnsetType = UNSET
    is_of_peer: bool | UnsetType = UNSET
    """Whether only another node's report shows that the disk is a guest's."""


class BootLunFacts(Facts, frozen=True):
    """The maps of a node."""

    SUBJECT = "boot-luns"

    groups: Sequence[LunGroup] = ()
    guest_groups: Sequence[GuestGroup] = ()
    obstacles_unknown: str = ""
    guests_unknown: str = ""
    platform: str = ""
    """The platform, such as Kubernetes, that attaches volumes to the node."""


class SharedGroup(Detail, frozen=True):
    """The group of a shared storage of Proxmox VE, with the first of the volumes that LVM activates at boot."""

    name: str = ""
    lock: StorageLock = StorageLock()
    guest_volumes: Sequence[str] = ()
    other_volumes: Sequence[str] = ()
    """The volumes that Proxmox VE has not created. A host may need them at boot."""
    unknown: str = ""


class SharedGroupFacts(Facts, frozen=True):
    """The groups of shared storages that a node autoactivates or cannot check."""

    SUBJECT = "boot-groups"

    groups: Sequence[SharedGroup] = ()
    has_flag: bool = True
    """Whether the node's LVM can turn off autoactivation in a group's metadata."""
    examined: int | None = None
    """The number of shared groups that LVM has found."""


class Family(Detail, frozen=True):
    """A thin pool with its volumes, or a volume with its copy-on-write snapshots. Only one host may have it active.

    `names` has the pool or the snapshots, and `volumes` all members.
    """

    names: Sequence[str] = ()
    is_pool: bool = False
    volumes: Sequence[str] = ()


class AutoactivatedGroup(Detail, frozen=True):
    """A group of which the boot activates something. `has_plain` means that this includes a volume that is in no family."""

    name: str = ""
    luns: Sequence[str] = ()
    families: Sequence[Family] = ()
    has_plain: bool = False
    has_system_id: bool = False


class ListBasis(Detail, frozen=True):
    """The host's part of the arguments of `list_without`."""

    volumes: Mapping[str, Sequence[str]] = {}
    groups: Sequence[str] = ()
    present: Sequence[str] | None = None


class AutoactivationFacts(Facts, frozen=True):
    """The groups on LUNs that a node autoactivates. If the `basis` does not fit into the cell, the families list no `volumes` either."""

    SUBJECT = "autoactivation"

    groups: Sequence[AutoactivatedGroup] = ()
    basis: ListBasis | None = None
