"""Responses about the nodes of the cluster: their membership, connectivity, join tokens and feature level."""

from collections.abc import Mapping
from typing import NotRequired, TypedDict

from agent.responses.cells import GuestsJson, LivenessJson
from agent.responses.host import ApplyOutcomeJson
from agent.responses.writes import RecordedJson
from store.codes.finding_json import HintJson, MessageJson, ProblemJson


class MaintenanceJson(TypedDict):
    """A maintenance window."""

    reason: str
    since: str
    expires: str | None


class NodeMaintenanceJson(MaintenanceJson):
    """A node's maintenance window, with the node and the user that started it."""

    author: str | None
    person: str | None


class MemberJson(TypedDict):
    """A node of the cluster, and its liveness as the responding node sees it."""

    name: str
    role: str
    state: str
    liveness: str
    maintenance: NodeMaintenanceJson | None
    connected: bool
    actor: str
    public_key: str
    endpoints: list[str]
    age_seconds: float | None


class MembersJson(TypedDict):
    """All nodes, including those that have left."""

    members: list[MemberJson]


class MaintenanceChangeJson(RecordedJson):
    """The result of starting or ending a node's maintenance. A start lists the node's current `guests` and its `mounts` on LUNs."""

    name: str
    maintenance: NodeMaintenanceJson | None
    guests: NotRequired[GuestsJson]
    mounts: NotRequired[list[str]]


class ObstacleJson(MessageJson):
    """A reason why a node does not count as back."""


class ReadinessJson(TypedDict):
    """Whether a node is back. If only its new report is missing, pass `request` to the next query to go on waiting for it."""

    name: str
    ready: bool
    waiting_for: list[ObstacleJson]
    request: int | None


class TokenJson(TypedDict):
    """A join token, without its secret."""

    id: str
    role: str
    uses_left: int
    expires: str
    state: str


class TokensJson(TypedDict):
    """The join tokens of this node."""

    tokens: list[TokenJson]


class NewTokenJson(TypedDict):
    """A new join token. No other response contains the secret."""

    token: str
    id: str
    expires: str
    warning: NotRequired[str]
    """Why another host cannot reach the address in the token."""


class RevokedTokenJson(TypedDict):
    """The ID of a revoked join token."""

    revoked: str


class NodeReachJson(LivenessJson):
    """The connections of one node. The lists are null if its report is not current."""

    node: str
    unheard: list[str] | None
    unreached: list[str] | None
    sees: Mapping[str, str]


class ConnectionFailureJson(HintJson):
    """The last reason why the connection from the answering `node` to `peer` has failed."""

    node: str
    peer: str
    reason: str
    message: str


class ReachJson(TypedDict):
    """The connections between all nodes."""

    nodes: list[NodeReachJson]
    one_way: list[dict[str, str]]
    cut: list[list[str]]
    problems: list[str]
    failures: list[ConnectionFailureJson]


class LeaveJson(TypedDict):
    """The result of leaving the cluster. `known_by` are the nodes that have received the change."""

    left: str
    known_by: list[str]
    purged: ApplyOutcomeJson | None
    warnings: list[str]
    dry_run: bool


class MemberLevelJson(TypedDict):
    """The highest feature level that a node supports, or null if it is unknown."""

    name: str
    level: int | None


class LevelJson(TypedDict):
    """The feature level of the cluster, and the highest level that all nodes support."""

    level: int
    highest: int
    members: list[MemberLevelJson]


class SettingChangeJson(TypedDict):
    """An effective option of a LUN, before and after the feature level is raised."""

    option: str
    now: str | None
    then: str


class LunEffectJson(TypedDict):
    """The effective options of a LUN that change."""

    wwid: str
    alias: str | None
    settings: list[SettingChangeJson]


class LevelChangesJson(TypedDict):
    """The effects of raising the feature level."""

    luns: list[LunEffectJson]
    more_luns: int
    sections: list[str]
    warnings: list[ProblemJson]


class RaisedLevelJson(LevelJson, RecordedJson):
    """The result of raising the feature level."""

    changes: LevelChangesJson
