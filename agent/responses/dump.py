"""The dump, whose other sections have the types of the corresponding routes."""

from collections.abc import Sequence
from typing import Literal, NotRequired, TypedDict

from agent.responses.audit import AuditReportJson
from agent.responses.cells import NodeMapJson, NodeReportJson
from agent.responses.history import EventJson, HistoryJson, RolloutJson
from agent.responses.incidents import IncidentsJson
from agent.responses.membership import MemberJson, ReachJson
from agent.responses.problems import ProblemDetailsJson
from agent.responses.san import AuditJson, SanJson
from agent.responses.status import StatusJson
from agent.responses.storages import StorageJson
from agent.responses.tasks import TaskJson
from store.codes.finding_json import FindingJson


class NodeVersionsJson(TypedDict):
    """The versions that a node last reported."""

    node: str
    pathmesh: str | None
    multipath_tools: str | None
    level: int | None


class VersionsJson(TypedDict):
    """The cluster's feature level, and the versions of its nodes."""

    level: int
    nodes: list[NodeVersionsJson]


class MapJson(NodeMapJson):
    """A map with its users, which are null if they are unknown."""

    used_by: Sequence[str] | None


class NodeMapsJson(NodeReportJson):
    """The maps of one node."""

    maps: list[MapJson]


class MapsJson(TypedDict):
    """The maps of all nodes, except those that are `left_out` because of the size limit."""

    nodes: list[NodeMapsJson]
    left_out: list[str]


class DumpJson(TypedDict):
    """The state of an agent. The API returns only the requested sections.

    The sections that it returns by default reflect one moment. The others are read immediately afterwards.
    """

    schema: Literal[1]
    status: StatusJson
    config: str
    overrides: str
    acks: dict[str, dict[str, str]]
    san_keys: NotRequired[dict[str, dict[str, str]]]
    members: list[MemberJson]
    conflicts: list[str]
    clock: dict[str, int]
    state_hash: str
    counters: dict[str, int]
    versions: VersionsJson
    findings: list[FindingJson]
    reach: ReachJson
    storages: list[StorageJson]
    tasks: NotRequired[list[TaskJson]]
    san: NotRequired[SanJson]
    audit: NotRequired[AuditJson]
    host_audit: NotRequired[AuditReportJson]
    problems: NotRequired[list[ProblemDetailsJson]]
    incidents: NotRequired[IncidentsJson]
    maps: MapsJson
    rollout: RolloutJson | None
    history: HistoryJson | None
    events: list[EventJson] | None
    unavailable: NotRequired[dict[str, str]]
