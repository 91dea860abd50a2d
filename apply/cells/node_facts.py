"""What a node tells of itself: its multipath-tools, and what it sees that nobody configured."""

from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from store.health.detail import Detail


class VisibleLun(Detail, frozen=True):
    """A LUN that the daemon sees and nobody configured; `paths` is their number. `local`: it is a disk of the node alone.

    `devs` are the device names of the paths, with blanks between.
    """

    wwid: str = ""
    vendor: str = ""
    product: str = ""
    size_bytes: int | None = None
    paths: int = 0
    local: bool | UnsetType = UNSET
    devs: str | UnsetType = UNSET


class MoreLuns(Detail, frozen=True):
    """Further LUNs of the kind, which the facts have no room for."""

    visible: Sequence[VisibleLun] = []


class NodeFacts(Detail, frozen=True):
    """The facts. `daemon` is a state of `apply.multipathd.facts.DaemonFacts`; `notes` are codes or sentences."""

    tools_version: str | None = None
    daemon: str = "unknown"
    notes: Sequence[str] = []
    visible: Sequence[VisibleLun] = []
    answered: float | UnsetType = UNSET
    """When multipathd last told of its maps (unix seconds); told only while it does not."""
    level: int | UnsetType = UNSET
    """The highest feature level that the agent speaks."""
    version: str | UnsetType = UNSET
    """The agent's version."""
    asks_for_paths: bool | UnsetType = UNSET
    """Whether the node lost what it had learned of its paths, and asks the others for it."""
    initiators: Sequence[str] | UnsetType = UNSET
    """The names by which it is logged in to iSCSI targets; UNSET if it is to none."""


class DaemonMeasures(Detail, frozen=True):
    """What changes without meaning anything."""

    pid: int = 0
    doing: str = ""
