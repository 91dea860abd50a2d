"""The file systems for one host, thin pools and libvirt guests that a node has now, and the other nodes' uses of the same volumes."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET, UnsetType

from apply.cells.audit.facts import Facts
from store.health.detail import Detail


class RivalMount(Detail, frozen=True, omit_defaults=True):
    """Another node's mount. By listing it, a node confirms that it has kept its own mount since it saw this one's report."""

    node: str = ""
    token: str = ""
    target: str = ""
    read_only: bool = False
    has_confirmed: bool = False
    """Whether the other node has confirmed the same about this node's mount."""
    is_open: bool = False


class CurrentMount(Detail, frozen=True, omit_defaults=True):
    """One mounted file system, however many mount points it has, or one active thin pool or guest, whose `target` is its name."""

    volumes: Sequence[tuple[str, str]] = ()
    """Each of its LUNs, with a text that names its place on that LUN alike on all nodes. The text is empty for the whole LUN."""
    target: str = ""
    read_only: bool = False
    """Of a guest: whether it is paused."""
    identity: str = ""
    """A hash by which the node recognizes the mount in its next reading."""
    token: str = ""
    """A random name that the mount has until the node finds it unmounted or remounted."""
    rivals: Sequence[RivalMount] = ()
    instance: str = ""
    """Like `identity`, but a remount does not change it."""
    is_hidden: bool = False
    """Whether the host's mount table lacks the file system."""
    co_writers: Mapping[str, str] = {}
    """The nodes that had the file system mounted for writing together with this instance, each with the token of its last such mount."""
    is_open: bool = False
    """Of a pool: whether one of its thin volumes is open."""
    guest_uuid: str = ""
    halted_on: Sequence[str] = ()
    """Of a guest that an I/O error has paused: the LUNs of all its disks, including those that are not among the `volumes`."""


class CurrentMountFacts(Facts, frozen=True):
    """The mounts of one node. Those that a new reading could not reproduce are also stored, in the same form."""

    SUBJECT = "current-mounts"

    mounts: Sequence[CurrentMount] = ()
    omitted: int = 0
    """The number of mounts that do not fit into the cell."""
    ended: Sequence[CurrentMount] = ()
    """The tokens of ended mounts, with the proven writing rivals that have outlasted them."""
    pools: Sequence[CurrentMount] | UnsetType = UNSET
    """The active thin pools."""
    omitted_pools: int = 0
    guests: Sequence[CurrentMount] | UnsetType = UNSET
    """The libvirt guests, with the disks that only they may write to."""
    omitted_guests: int = 0
    guests_unknown: str = ""
    """The reason why `guests` may be incomplete or out of date."""
    snapshots: Sequence[CurrentMount] | UnsetType = UNSET
    """The active copy-on-write snapshots of LVM, with only `volumes`, `target` and `token`."""
    omitted_snapshots: int | UnsetType = UNSET
    departed_guests: Sequence[CurrentMount] = ()
    """The guests whose process has ended while an I/O error had paused them, until a node reports them again."""

    @property
    def has_all_guests(self) -> bool:
        """Whether `guests` is complete."""
        return self.guests is not UNSET and not self.guests_unknown and not self.omitted_guests
