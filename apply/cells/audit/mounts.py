"""The facts that show whether a node's file systems and volume groups return after a reboot, and which of its LUNs did not."""

from collections.abc import Sequence

import msgspec
from msgspec import UNSET, UnsetType

from apply.cells.audit.boot import Service
from apply.cells.audit.facts import Facts
from apply.cells.storage_lock import StorageLock
from store.health.detail import Detail

NO_NETDEV, OPTIONAL_NO_NETDEV, EARLY_SWAP = "no-netdev", "optional-no-netdev", "early-swap"
"""The faults of an entry on a network. The boot does not wait for an optional one. For swap, an older systemd ignores `_netdev`."""
PATH_DEVICE, KERNEL_NAME, MISSING, ELSEWHERE, OTHER_TYPE = "path-device", "kernel-name", "missing", "elsewhere", "other-type"
NOT_OPENED = "not-opened"
"""The faults of an entry's source."""
ABSENT_SOURCE = "the source does not exist"
ON_ACCESS = "the source does not exist, but may be set up on the first access"
INITRAMFS = "the initramfs may log in to the target"
OWN_ORDER = "the entry sets its own place in the order of the boot"
UNKNOWN_SYSTEMD = "it is unknown whether this version of systemd supports _netdev for swap"
"""The doubts about an entry that an admin can settle, unlike a fact that could not be read."""
OMITS_EXCLUSIVE = "the node has more file systems than it can report for the comparison between nodes"
"""The reason in `MountFacts.unknown` that concerns only `exclusive`."""
STARTING = "the host is still starting"
"""The doubt about a LUN or a mount that may only be late."""
HAS_COPY, NO_SOURCE, OTHER_SOURCE = "has-copy", "no-source", "other-source"
"""The reasons why a missing mount must not simply be repeated."""


class MountEntry(Detail, frozen=True):
    """An entry of fstab or crypttab, or a mount unit, whose source is or was on a LUN."""

    file: str = ""
    source: str = ""
    target: str = ""
    """It is empty in the one entry that stands for all sound entries of a node that cannot list them."""
    luns: Sequence[str] = ()
    source_fault: str = ""
    stable_source: str = ""
    """A lasting name of the device that is mounted at the target, if the source has a fault."""
    needs_network: bool = msgspec.field(name="is_iscsi", default=False)
    """Whether the source is on iSCSI, or on NVMe over TCP or RDMA. It is sent as `is_iscsi`."""
    order_fault: str = ""
    source_doubt: str = ""
    order_doubt: str = ""
    """The reasons why the source, or the need for `_netdev`, cannot be checked."""
    depends_on: str = ""
    """The mount point above the entry's source or target, if the entry is listed only because that is mounted after the network."""
    has_copy: bool = False
    """Whether the source leads to another device with the same file system as the mounted one."""
    rival_sources: Sequence[str] | UnsetType = UNSET
    """The sources of all lines of fstab with this target, in their order. It is set only for a fault, and only if there are several."""


class ExclusiveMount(Detail, frozen=True):
    """A mount, or with `at_boot` an entry, of a file system on LUNs that only one host may mount."""

    uuid: str = ""
    luns: Sequence[str] = ()
    target: str = ""
    at_boot: bool = False
    read_only: bool = False


class MountFacts(Facts, frozen=True):
    """The entries that a node sets up at boot."""

    SUBJECT = "mounts"

    entries: Sequence[MountEntry] = ()
    unknown: str = ""
    """The reason why there may be further entries."""
    starter: Service = Service()
    """The unit that mounts the entries with `_netdev`, if fstab has such an entry on a LUN."""
    guest_disks: Sequence[MountEntry] = ()
    """The disks on LUNs of the guests that start at boot. The `target` of each is its guest."""
    guests_unknown: str = ""
    exclusive: Sequence[ExclusiveMount] | None = None

    @property
    def entries_unknown(self) -> str:
        """The reason why `entries` may lack a fault."""
        return "" if self.unknown == OMITS_EXCLUSIVE else self.unknown


class NeededVolume(Detail, frozen=True):
    """An active logical volume that an entry needs at boot."""

    name: str = ""
    obstacles: Sequence[str] = ()
    """The fields of `lvs` and the settings of lvm.conf that keep the next boot from activating it."""
    doubt: str = ""


class NeededGroup(Detail, frozen=True):
    """An active volume group that the host mounts, or that a storage names."""

    name: str = ""
    luns: Sequence[str] = ()
    hidden: bool = False
    """Whether LVM does not find all of the group's physical volumes."""
    doubt: str = ""
    volumes: Sequence[NeededVolume] = ()
    devices: Sequence[str] = ()
    """The lasting names of the physical volumes with active logical volumes, if the group is hidden."""
    lock: StorageLock | None = None
    """The lock that a change of the group needs. It is set only if a volume has an obstacle."""


class NeededGroupFacts(Facts, frozen=True):
    """The volume groups that a node must find again."""

    SUBJECT = "needed-groups"

    groups: Sequence[NeededGroup] = ()
    unknown: str = ""
    misses_links: bool = False
    """Whether LVM's filters see only the kernel's names of devices at boot. It is set only if a group is hidden."""


class AbsentLun(Detail, frozen=True):
    """A LUN that the host needed in the earlier boot `last_boot`, and has not had since."""

    wwid: str = ""
    users: Sequence[str] = ()
    last_boot: str = ""
    doubt: str = ""
    """Why the LUN may still appear, or may no longer be needed."""


OUTAGE_MARK = "@"


class MissingMount(Detail, frozen=True):
    """A mount that the boot starts, and that the host has not had since `last_boot`.

    That is the ID of an earlier boot. If an outage has ended the mount, `OUTAGE_MARK` and the uptime in seconds follow the ID.
    """

    target: str = ""
    luns: Sequence[str] = ()
    last_boot: str = ""
    unit: str = ""
    """The name of the admin's mount unit. It is empty for a line of fstab."""
    is_shared: bool = False
    """Whether it is a cluster file system."""
    obstacle: str = ""
    doubt: str = ""


class CopiedContent(Detail, frozen=True):
    """A physical volume or a file system that is on several LUNs, or that the host has used on another LUN than its original."""

    content: str = ""
    """The type and the UUID, separated by a space."""
    luns: Sequence[str] = ()
    original: str = ""
    """It is empty if it is unknown, and need not be among `luns`."""
    used: Sequence[str] = ()
    strayed: Sequence[str] = ()
    """Those of `luns` that the host has used in place of the original, most recently starting in the boot `since`."""
    since: str = ""
    place: str = ""
    """The mount point. It is empty for a physical volume."""
    group: str = ""
    is_named_by_content: bool = False
    is_late: bool = False
    """Whether the original may still appear."""

    @property
    def successor(self) -> str:
        """The LUN that is the original after an admin has accepted the move."""
        if self.original in self.used or (not self.used and self.original in self.luns):
            return self.original
        return min(self.used or self.strayed, default="")


class ReturnFacts(Detail, frozen=True):
    """The mounts and the data that have not returned as they were. `mounts` and `contents` count all that were examined."""

    mounts: int = 0
    missing: Sequence[MissingMount] = ()
    contents: int = 0
    copies: Sequence[CopiedContent] = ()
    unknown: str = ""


class NeededLunFacts(Facts, frozen=True):
    """The LUNs that a node needs after a boot."""

    SUBJECT = "needed-luns"

    present: int = 0
    """The number of needed LUNs that the host has."""
    absent: Sequence[AbsentLun] = ()
    mounted: Sequence[tuple[str, str]] = ()
    """The LUN and the mount point of each mount that no entry starts at boot. They show a peer that its mount has moved here."""
    unknown: str = ""
    returned: ReturnFacts | None = None
