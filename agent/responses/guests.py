"""Responses about the running guests."""

from typing import NotRequired, TypedDict

from agent.responses.cells import GuestJson
from agent.responses.headlines import HeadlineProblemJson
from store.codes.finding_json import FindingJson


class RunningGuestJson(GuestJson):
    """A guest with its node and the WWIDs of its LUNs. Unless the node's report is `current`, the guest may have stopped or moved."""

    node: str
    current: bool
    luns: list[str]


class GuestSummaryJson(RunningGuestJson):
    """`state` is the worst state of the guest's LUNs on its node. Unless their list is `complete`, the guest may use further LUNs."""

    state: str
    lun_names: list[str]
    complete: bool
    healthy_on: list[str]


class GuestGapJson(TypedDict):
    """A reason why guests or disks of a node may be missing from a list."""

    node: str
    message: str


class GuestListJson(TypedDict):
    """The running guests that use a LUN."""

    guests: list[GuestSummaryJson]
    gaps: list[GuestGapJson]


class GuestPathJson(TypedDict):
    """A path. `name` consists of the labels of its ports, whose IDs are those of `/v1/san`.

    `impairments` lists whether it is `slow`, `erring`, `flapping` or `blocked`.
    `reason` and `candidates` are set if it is known why it is down.
    """

    id: str
    name: str
    state: str
    host_port: str | None
    array_port: str | None
    impairments: NotRequired[list[str]]
    reason: NotRequired[str | None]
    candidates: NotRequired[list[str]]


class GuestDiskJson(TypedDict):
    """A LUN on the guest's node. `device` is set if the guest uses this path device instead of a map."""

    wwid: str
    name: str
    state: str
    device: str | None
    volume_groups: list[str]
    storages: list[str]
    usable_paths: int | None
    expected_paths: int | None
    paths: list[GuestPathJson]


class GuestTargetJson(TypedDict):
    """Whether all LUNs of the guest are healthy on another node: `yes`, `no` or `unknown`."""

    node: str
    answer: str
    reasons: list[str]


class GuestDetailsJson(GuestSummaryJson):
    """One guest. `volumes` has its logical volumes on LVM storages. `scope` states the limits of the answers in `targets`.

    `problems` are those of the status, with the harm and the severity that they have for this guest's LUNs on its node.
    """

    disks: list[GuestDiskJson]
    volumes: list[str]
    problems: list[HeadlineProblemJson]
    findings: list[FindingJson]
    targets: list[GuestTargetJson]
    gaps: list[GuestGapJson]
    scope: str
