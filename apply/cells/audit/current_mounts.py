"""The file systems for one host that a node has mounted now, and the other nodes' mounts of the same volumes."""

from collections.abc import Sequence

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


class CurrentMount(Detail, frozen=True, omit_defaults=True):
    """One mounted file system, however many mount points it has."""

    volumes: Sequence[tuple[str, str]] = ()
    """Each of its LUNs, with a text that names its place on that LUN alike on all nodes. The text is empty for the whole LUN."""
    target: str = ""
    read_only: bool = False
    identity: str = ""
    """A hash by which the node recognizes the mount in its next reading."""
    token: str = ""
    """A random name that the mount has until the node finds it unmounted or remounted."""
    rivals: Sequence[RivalMount] = ()


class CurrentMountFacts(Facts, frozen=True):
    """The mounts of one node. Those with rivals are also stored, in the same form."""

    SUBJECT = "current-mounts"

    mounts: Sequence[CurrentMount] = ()
    omitted: int = 0
    """The number of mounts that do not fit into the cell."""
