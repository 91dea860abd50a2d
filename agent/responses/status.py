"""Responses that show the status of the cluster, its nodes, LUNs and NVMe subsystems."""

from collections.abc import Mapping, Sequence
from typing import NotRequired, TypedDict, final

from agent.responses.cells import (
    CellJson,
    CellStateJson,
    GroupedCellJson,
    GuestsJson,
    ImpactJson,
    NamespaceJson,
    PathSummaryJson,
    SinceJson,
)
from agent.responses.host import ApplyJson
from agent.responses.luns import AbsenceJson, NoMapJson
from agent.responses.membership import MaintenanceJson
from agent.responses.problems import ClusterProblemJson
from agent.responses.san import SanCauseJson
from agent.responses.trials import TrialJson
from store.codes.finding_json import FindingJson, ProblemJson


class ConsumerJson(TypedDict):
    """A storage that uses a LUN, directly or `via` another storage."""

    storage: str
    type: str
    via: str | None


class LunIdentityJson(TypedDict):
    """The names of a LUN, and its disk."""

    wwid: str
    alias: str | None
    configured: bool
    vendor: str | None
    product: str | None
    size_bytes: int | None


class LunJson(LunIdentityJson, SinceJson):
    """A LUN and its status on each node."""

    device: str
    state: str
    expected_nodes: list[str]
    expected_source: str
    consumers: list[ConsumerJson]
    nodes: dict[str, CellJson]


class AffectedLunJson(LunJson):
    """A LUN with the impact of its problems."""

    affects: list[ImpactJson]


class LunValueJson(TypedDict):
    """The value that an option of a LUN has on some nodes, and its source."""

    option: str
    value: str | None
    source: str
    file: str | None
    nodes: list[str]


@final
class LunDetailsJson(AffectedLunJson):
    """A LUN with its problems and their impact."""

    findings: list[FindingJson]
    path_labels: dict[str, str]
    values: list[LunValueJson]
    no_map: list[NoMapJson]
    not_visible: list[AbsenceJson]


class NvmeControllerJson(TypedDict):
    """A controller of an NVMe subsystem."""

    id: str
    state: str


class SubsystemCellJson(CellStateJson, PathSummaryJson):
    """The status of an NVMe subsystem on one node."""

    controllers: list[NvmeControllerJson]
    namespace_count: int
    lost_namespace_count: int
    age_seconds: float | None


class SubsystemJson(SinceJson):
    """A native NVMe subsystem."""

    nqn: str
    product: str | None
    serial: str | None
    state: str
    namespaces: list[NamespaceJson]
    nodes: dict[str, SubsystemCellJson]


@final
class SubsystemDetailsJson(SubsystemJson):
    """An NVMe subsystem with its problems. `wwid` repeats its NQN. `namespace` is the WWID of the requested namespace, if any."""

    wwid: str
    namespace: str | None
    findings: list[FindingJson]
    affects: list[ImpactJson]
    path_labels: dict[str, str]
    not_visible: list[AbsenceJson]


class DirectDiskJson(TypedDict):
    """A path device that is used without a map."""

    wwid: str
    dev: str
    path: str
    paths: int
    used_by: Sequence[str]
    confirmed: bool
    vendor: NotRequired[str]
    product: NotRequired[str]
    guests: NotRequired[GuestsJson]
    has_map: NotRequired[bool]


class DirectDisksJson(TypedDict):
    """The path devices that a node uses without a map. Unless the list is `complete`, there may be more."""

    complete: bool
    disks: list[DirectDiskJson]


class LastNodeStateJson(TypedDict):
    """The last known states of an unreachable node."""

    daemon: str
    apply: str | None


class NodeJson(TypedDict):
    """The status of a node. `cells` counts its maps by state."""

    node: str
    state: str
    role: str
    mode: str | None
    maintenance: bool
    age_seconds: float | None
    observed_at: str | None
    tools_version: str | None
    daemon: str
    apply: ApplyJson
    cells: Mapping[str, int]
    notes: Sequence[str]
    note_codes: list[str]
    direct_disks: DirectDisksJson
    last: NotRequired[LastNodeStateJson]


class NodesJson(TypedDict):
    """All nodes, and the problems of disks that are used without a map."""

    nodes: list[NodeJson]
    san_errors: list[FindingJson]
    direct_use: list[FindingJson]


class ConfigStatusJson(TypedDict):
    """The version of the configuration, and its problems."""

    digest: str
    overrides_digest: str
    edits: int
    conflicts: int
    problems: list[ProblemJson]


class OutageJson(SanCauseJson):
    """A common cause of failed paths, with its impact."""

    maintenance: bool
    affects: list[ImpactJson]


class OpenMaintenanceJson(MaintenanceJson):
    """An open maintenance window. Its `kind` is node or part, and `id` is the argument for the command that ends it."""

    kind: str
    id: str
    title: str


class ClusterStatusJson(TypedDict):
    """The fields that both forms of the status have."""

    schema: int
    generated: str
    node: str
    cluster: str
    verdict: str
    cluster_state: str
    config: ConfigStatusJson
    trials: NotRequired[list[TrialJson]]
    maintenance: NotRequired[list[OpenMaintenanceJson]]
    acceptances: NotRequired[dict[str, int]]
    paths_not_learned: NotRequired[list[str]]
    luns_without_map: NotRequired[list[str]]
    problems: list[ClusterProblemJson]
    findings: list[FindingJson]
    causes: list[OutageJson]
    path_labels: dict[str, str]
    drift: list[FindingJson]
    affects: list[ImpactJson]
    counts: Mapping[str, int]
    subsystems: list[SubsystemJson]
    nodes: list[NodeJson]


class StatusJson(ClusterStatusJson):
    """The status of the cluster. `counts` counts the LUNs by state."""

    luns: list[LunJson]


class GroupedLunJson(LunIdentityJson):
    """A LUN with its position in `groups`. If it has a `target`, `iqn.*` in the paths of its cells stands for that iSCSI name."""

    state: str
    group: int
    target: str | None


class GroupedStatusJson(ClusterStatusJson):
    """The status of the cluster, with each distinct cell listed once. Each group has a position in `cells` for each node."""

    luns: list[GroupedLunJson]
    groups: list[dict[str, int]]
    cells: list[GroupedCellJson]
