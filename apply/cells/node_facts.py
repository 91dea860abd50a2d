"""The contents of the cells (health reports) that describe a node itself: its multipath-tools and the unconfigured LUNs it sees."""

from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from apply.cells.published_finding import NoteValues
from store.health.detail import Detail


class VisibleLun(Detail, frozen=True):
    """An unconfigured LUN that multipathd sees.

    `paths` is the number of its paths, and `devs` has their device names, separated by spaces. `local` marks a disk that only this
    node has. `retired` marks a LUN that was retired on this node, and that a scan has found again.
    """

    wwid: str = ""
    vendor: str = ""
    product: str = ""
    size_bytes: int | None = None
    paths: int = 0
    local: bool | UnsetType = UNSET
    devs: str | UnsetType = UNSET
    retired: bool | UnsetType = UNSET


class MoreLuns(Detail, frozen=True):
    """Unconfigured LUNs that do not fit into `NodeFacts`."""

    visible: Sequence[VisibleLun] = []


class OfflineSession(Detail, frozen=True):
    """An iSCSI session that is not logged in and has no disk, so that no path shows it."""

    target: str = ""
    portal: str = ""


class NodeFacts(Detail, frozen=True):
    """The facts about one node. `daemon` is a state of `apply.multipathd.facts.DaemonFacts`. `notes` are codes or sentences."""

    tools_version: str | None = None
    daemon: str = "unknown"
    notes: Sequence[str] = []
    visible: Sequence[VisibleLun] = []
    answered: float | UnsetType = UNSET
    """When multipathd last listed its maps (unix seconds). Reported only while it does not respond."""
    level: int | UnsetType = UNSET
    """The highest feature level that the agent supports."""
    version: str | UnsetType = UNSET
    """The agent's version."""
    series: str | UnsetType = UNSET
    """The agent's series (`store.series`). The series 0.1 does not report it."""
    asks_for_paths: bool | UnsetType = UNSET
    """Whether the node has lost its path baselines and requests them from its peers."""
    initiators: Sequence[str] | UnsetType = UNSET
    """The initiator names of the node's iSCSI sessions, and the host NQNs and host IDs of its NVMe controllers, or UNSET."""
    keeps_find_multipaths: bool | UnsetType = UNSET
    """Whether the node leaves `find_multipaths` to the host's own files."""
    mode: str | UnsetType = UNSET
    """The setting `multipath.mode`, or UNSET for `manage`."""
    distribution: str | UnsetType = UNSET
    """The family of the host's distribution (see `store.codes.distributions`)."""
    backports: Sequence[str] | UnsetType = UNSET
    """The keywords that multipathd supports although its release is older. UNSET until it has answered."""
    omitted_maps: int | UnsetType = UNSET
    """The least number of maps and NVMe subsystems that have no cell, because they exceed a limit or are unreadable."""
    check_interval: int | UnsetType = UNSET
    """The longest time in seconds between two checks of a path by multipathd. UNSET if it is unknown."""
    clock_corrected_by: int | UnsetType = UNSET
    """The seconds by which the wall clock was moved forward since the agent started. UNSET for 0."""
    crashes: int | UnsetType = UNSET
    """How often the agent has crashed in its current crash loop. UNSET outside such a loop."""
    duplicate_peers: Sequence[str] | UnsetType = UNSET
    """The peers from which the node currently hears two agents. UNSET if there is none."""
    booting: bool | UnsetType = UNSET
    """True in the first two minutes after the host's boot."""
    awaits_disks: bool | UnsetType = UNSET
    """True while a logged-in iSCSI session has no disk, and that is no problem yet."""
    offline_sessions: Sequence[OfflineSession] | UnsetType = UNSET
    omitted_sessions: int | UnsetType = UNSET
    """The number of further `offline_sessions`, which exceed the limit."""
    note_values: NoteValues | UnsetType = UNSET

    @property
    def omits_maps(self) -> bool:
        """Whether the node has maps that it does not report."""
        return bool(self.omitted_maps)

    @property
    def monitor_only(self) -> bool:
        """Whether the node is in monitor mode, in which it does not change its host."""
        return self.mode == "monitor"


class DaemonMeasures(Detail, frozen=True):
    """Volatile values of multipathd that do not affect health."""

    pid: int = 0
    doing: str = ""
