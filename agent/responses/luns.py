"""Responses that list unconfigured LUNs, or that accept a change of a LUN's paths, disk or size."""

from collections.abc import Mapping, Sequence
from typing import NotRequired, TypedDict, final

from agent.responses.writes import RecordedJson
from store.codes.finding_json import HintJson, StepJson


class SightingJson(TypedDict):
    """The number of paths that one node has to a LUN."""

    paths: int


class VisibleLunJson(TypedDict):
    """A LUN that is visible but not configured."""

    wwid: str
    vendor: str | None
    product: str | None
    size_bytes: int | None
    nodes: dict[str, SightingJson]
    retired: NotRequired[bool]
    local: NotRequired[bool]


class NoMapJson(HintJson):
    """Why a LUN has paths but no map on these nodes, and the step that creates it. Without `causes`, no setting forbids the map.

    A cause is allow-list, blacklist, missing-property, sizes-differ, in-use, no-multipathd, native-multipath-off, retired or unknown.
    `general_hint` has the placeholder WWID, so that it is the same for LUNs with the same step.
    """

    wwid: str
    nodes: list[str]
    causes: list[str]
    message: str
    general_hint: str


class AbsenceJson(HintJson):
    """Why a node lacks LUNs or namespaces that other nodes have. `reason` is not-connected, not-presented or unknown.

    `ports` are the array ports that the message names, and `initiators` the node's names for the array.
    """

    node: str
    wwids: list[str]
    reason: str
    ports: list[str]
    initiators: list[str]
    message: str


class PortGapJson(HintJson):
    """How far an initiator gets on a node that sees no SAN LUN. `gap` is the first stage that it lacks: link, target, login or lun.

    `protocol` is fc, iscsi or nvme. With ip, `initiator` is a network interface.
    """

    node: str
    protocol: str
    initiator: str
    gap: str
    targets: list[str]
    message: str


@final
class ScanJson(TypedDict):
    """The LUNs that are visible but not configured. `no_map` covers all LUNs with several paths, even if they are blacklisted."""

    luns: list[VisibleLunJson]
    no_map: NotRequired[list[NoMapJson]]
    without_luns: NotRequired[list[PortGapJson]]


class ConfirmedDiskJson(RecordedJson):
    """The serial numbers and products that are confirmed to be one disk, and those that each node reports."""

    wwid: str
    alias: str | None
    shown: dict[str, list[str]]
    nodes: dict[str, dict[str, list[str]]]


class AcceptedSizeJson(RecordedJson):
    """The accepted size of a LUN, and the size of its map on each node."""

    wwid: str
    alias: str | None
    size_bytes: int
    map_sizes: Mapping[str, int]


class NodeAcceptanceJson(TypedDict):
    """The paths that a node now expects, and those that it no longer expects."""

    node: str
    paths: list[str]
    given_up: list[str]
    failing: NotRequired[list[str]]
    warning: NotRequired[str]
    still_expected: NotRequired[bool]
    hint: NotRequired[str]
    steps: NotRequired[list[StepJson]]


class AcceptedNamespacesJson(TypedDict):
    """The namespaces that a node no longer expects. `remaining` counts those that need another request."""

    node: str
    given_up: Sequence[str]
    remaining: int


class SkippedNodeJson(TypedDict):
    """A node whose paths were not accepted."""

    node: str
    code: str


class AcceptedPathsJson(RecordedJson):
    """The result of accepting a LUN's paths."""

    accepted: list[NodeAcceptanceJson]
    namespaces: NotRequired[list[AcceptedNamespacesJson]]
    path_labels: NotRequired[dict[str, str]]
    left_out: list[SkippedNodeJson]


class AdapterLunJson(TypedDict):
    """A LUN with its paths through a new adapter."""

    wwid: str
    alias: str | None
    new: Sequence[str]


class AcceptedAdapterLunJson(AdapterLunJson):
    """A LUN whose new paths replace the paths `given_up`."""

    given_up: Sequence[str]
    paths: Sequence[str]


class SkippedAdapterLunJson(AdapterLunJson):
    """A LUN whose new paths cannot replace the paths that are `gone`."""

    gone: Sequence[str]
    message: str


class AcceptedAdapterJson(RecordedJson):
    """The result of accepting an adapter. `shown` is a hash of the listed changes."""

    node: str
    accepted: list[AcceptedAdapterLunJson]
    left_out: list[SkippedAdapterLunJson]
    path_labels: NotRequired[dict[str, str]]
    shown: str
    edits: list[str]


class NodeUsersJson(TypedDict):
    """The active volumes, mounts and processes on a LUN on one node. `state` is in-use, no-users or unknown.

    `references` has the entries that name the LUN, as in fstab or a stopped guest. `unknown` says why either list may be incomplete.
    """

    state: str
    users: list[str]
    references: list[str]
    unknown: list[str]


class LunUsersJson(TypedDict):
    """The users of a LUN on each node."""

    wwid: str
    alias: str | None
    nodes: dict[str, NodeUsersJson]
