"""The status of one resource on one node, and the responses that list such cells: the matrix, maps and paths."""

from collections.abc import Sequence
from typing import NotRequired, TypedDict

from apply.cells.multipath_map import PathCounts


class LivenessJson(TypedDict):
    """The liveness of a node, and the age of its last report."""

    state: str
    age_seconds: float | None


class GuestJson(TypedDict):
    """A guest. `id` is its Proxmox VE ID."""

    type: str
    id: int | None
    name: str | None


class GuestsJson(TypedDict):
    """Running guests. Unless the list is `complete`, there may be undetected guests."""

    running: list[GuestJson]
    omitted: int
    complete: bool


class ImpactJson(TypedDict):
    """The storages and guests that a problem affects on one node. `guests` is null if they are unknown.

    `last_reported` is true if the node no longer knows the state of LUNs that served no I/O, or no longer reports.
    """

    node: str
    storages: list[str]
    guests: GuestsJson | None
    last_reported: NotRequired[bool]


class AcceptanceJson(TypedDict):
    """An admin's acceptance of changed paths."""

    id: str
    by: str
    reason: str
    expires: str | None
    person: NotRequired[str]


class LastKnownJson(TypedDict):
    """The last known state of a resource whose state is now unknown."""

    state: str
    reasons: Sequence[str]


class CellStateJson(TypedDict):
    """The fields that the status of every kind of resource has."""

    state: str
    reasons: Sequence[str]
    observed_at: str | None
    seq: int
    last: NotRequired[LastKnownJson]
    acked: NotRequired[AcceptanceJson | None]


class PathSummaryJson(TypedDict):
    """A summary of the paths of a LUN on one node."""

    redundancy: str
    paths: PathCounts
    missing_paths: Sequence[str]
    failed_paths: Sequence[str]
    queueing: str
    flags: Sequence[str]


class CellJson(CellStateJson, PathSummaryJson):
    """The status of a LUN on one node."""

    flapping_paths: NotRequired[Sequence[str]]
    slow_paths: NotRequired[Sequence[str]]
    erring_paths: NotRequired[Sequence[str]]
    blocked_paths: NotRequired[Sequence[str]]
    guests: NotRequired[GuestsJson]
    age_seconds: NotRequired[float | None]


class GroupedCellJson(PathSummaryJson):
    """The status that some LUNs have on a node, without the times and the guests, in which they differ."""

    state: str
    reasons: Sequence[str]
    last: NotRequired[LastKnownJson]
    acked: AcceptanceJson | None
    flapping_paths: NotRequired[Sequence[str]]
    slow_paths: NotRequired[Sequence[str]]
    erring_paths: NotRequired[Sequence[str]]
    blocked_paths: NotRequired[Sequence[str]]


class ResourceCellJson(CellStateJson):
    """The status of any resource on one node. It has further fields that depend on the kind of resource."""

    redundancy: NotRequired[str]
    paths: NotRequired[PathCounts]
    flags: NotRequired[Sequence[str]]


class PathIoJson(TypedDict):
    """The recent I/O of a path, and its total errors and timeouts. A value is null if the path was idle or has not been read yet."""

    requests_per_second: float
    latency_seconds: float | None
    errors: int | None
    timeouts: int | None


_PathClass = TypedDict("_PathClass", {"class": str})


class PathJson(_PathClass):
    """A path. The fields that describe its disk are set only if the paths disagree. Only NVMe controllers have `state`."""

    id: str
    dev: str | None
    group: NotRequired[int]
    chk: NotRequired[str]
    dm: NotRequired[str]
    dev_state: NotRequired[str]
    access_state: NotRequired[str]
    state: NotRequired[str]
    serial: NotRequired[str]
    product: NotRequired[str]
    size_bytes: NotRequired[int]
    lun_number: NotRequired[int]
    priority: NotRequired[int | None]
    io: NotRequired[PathIoJson]


class PathReasonJson(TypedDict):
    """Why a path is down. If `reason` is null, `candidates` lists the possible reasons."""

    reason: str | None
    candidates: list[str]


class PathGroupJson(TypedDict):
    """A path group."""

    group: int
    paths: list[PathJson]
    active: NotRequired[bool]


class TopologyJson(TypedDict):
    """The device and the path groups of a map."""

    device: str | None
    path_groups: list[PathGroupJson]


class NodeMapJson(CellJson, TopologyJson):
    """A map on one node."""

    wwid: str
    alias: str | None
    vendor: str | None
    product: str | None
    size_bytes: int | None


class NodeReportJson(TypedDict):
    """The node that reports maps, and the age of its report."""

    node: str
    reporter: str
    age_seconds: float | None


class MapListJson(NodeReportJson):
    """The maps of one node."""

    maps: list[NodeMapJson]
    path_labels: dict[str, str]


class NodePathsJson(ResourceCellJson, TopologyJson):
    """The paths on one node, and their known reasons by path ID. It has further fields that depend on the kind of resource."""

    age_seconds: float | None
    path_reasons: NotRequired[dict[str, PathReasonJson]]


class NamespaceCellJson(TypedDict):
    """The status of a namespace on one node, with the state of its path through each controller."""

    state: str
    paths: dict[str, str]
    guests: NotRequired[GuestsJson]


class NamespaceJson(TypedDict):
    """A namespace of an NVMe subsystem. `not_visible_on` are the connected nodes that never had it."""

    nsid: int
    wwid: str
    size_bytes: int | None
    nodes: dict[str, NamespaceCellJson]
    state: str
    not_visible_on: NotRequired[list[str]]


class LunPathsJson(TypedDict):
    """The paths of a LUN or an NVMe subsystem on each node."""

    kind: str
    wwid: str
    nodes: dict[str, NodePathsJson]
    namespaces: NotRequired[list[NamespaceJson]]


class SinceJson(TypedDict):
    """The time at which a state began. If `since_before` is true, it may have begun earlier."""

    since: str
    since_before: bool


class RowKeyJson(TypedDict):
    """The identity of a resource."""

    kind: str
    id: str


class RowJson(RowKeyJson):
    """The status of a resource on each node."""

    alias: str | None
    state: str
    nodes: dict[str, ResourceCellJson]


class BriefRowJson(RowKeyJson, SinceJson):
    """A row for a table view. Each cell is a list that begins with the state, the usable paths and the expected paths.

    `other_problems` has the codes of the warnings and errors that the cells may not show, such as a double mount.
    """

    state: str
    other_problems: NotRequired[list[str]]
    alias: NotRequired[str | None]
    vendor: NotRequired[str | None]
    product: NotRequired[str | None]
    size_bytes: NotRequired[int | None]
    configured: NotRequired[bool]
    storages: NotRequired[list[str]]
    expected_nodes: NotRequired[list[str]]
    cells: dict[str, list[str | int | list[str] | None]]


class MatrixHeadJson(TypedDict):
    """The fields of the matrix other than its rows. `whole` and `gone` answer `changed_since`."""

    version: str
    kinds: list[str]
    next: str | None
    reporters: dict[str, LivenessJson]
    whole: NotRequired[bool]
    gone: NotRequired[list[RowKeyJson]]


class MatrixJson(MatrixHeadJson):
    """The status of every resource on every node."""

    resources: list[RowJson]


class BriefMatrixJson(MatrixHeadJson):
    """The matrix with `brief=true`."""

    resources: list[BriefRowJson]
