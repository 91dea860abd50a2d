"""Responses about the parts of the SAN, their labels, and the checks of their redundancy."""

from collections.abc import Sequence
from typing import NotRequired, TypedDict

from agent.responses.cells import PathReasonJson
from agent.responses.membership import MaintenanceJson
from agent.responses.ok_to_stop import OkToStopJson
from agent.responses.writes import RecordedJson
from store.codes.finding_json import HintJson


class SanPartJson(TypedDict):
    """A port, adapter, controller, fabric or array. A value that is unknown or does not apply is null.

    `dead_lun_paths` is the sum of that field of its links. These paths do not affect the `state`.
    """

    id: str
    kind: str
    name: str
    state: str
    node: str | None
    port: str | None
    paths: int
    paths_down: int
    dead_lun_paths: int
    luns: int
    nodes: int
    controller: str | None
    controller_source: str | None
    fabric: str | None
    adapter: str | None
    array: str | None
    label: dict[str, str] | None
    maintenance: MaintenanceJson | None


class SanLinkJson(TypedDict):
    """The paths between one host port and one array port.

    Of the `paths_down` of a working link, `dead_lun_paths` belong to LUNs that have no path for a reason of their own. `reasons` has the
    known reasons of the other paths that are down or flapping.
    """

    node: str
    host_port: str | None
    array_port: str | None
    state: str
    paths: int
    paths_down: int
    dead_lun_paths: int
    reasons: NotRequired[list[PathReasonJson]]


class SanCauseJson(TypedDict):
    """The parts whose failure explains failed paths. In `/v1/san`, a cause of the kind `lun` has the known `reasons` of its paths."""

    id: str
    kind: str
    parts: list[str]
    alternatives: list[list[str]]
    message: str
    paths: int
    luns: int
    nodes: int
    paths_left: int
    link: NotRequired[str]
    """The link that the message names instead of the first part, because either end of it may be at fault."""
    truncated: NotRequired[bool]
    lacks_access: NotRequired[bool]
    """Whether the ALUA state of all remaining paths of a LUN allows no I/O. They count as one in `paths_left`."""
    lacks_reports: NotRequired[bool]
    """Whether `paths_left` omits a node whose paths are unknown."""
    flapping: NotRequired[bool]
    reasons: NotRequired[list[PathReasonJson]]


class ProposalJson(TypedDict):
    """Ports that seem to belong to one controller, and the command that confirms it."""

    controller: str
    ports: list[str]
    basis: str
    command: str


class ConfirmationJson(TypedDict):
    """A fact that the hosts cannot see, and that an admin has confirmed."""

    id: str
    message: str
    reason: str


class OfflineSessionJson(TypedDict):
    """An iSCSI session that is not logged in and has no disk."""

    node: str
    target: str
    portal: str


class SanJson(TypedDict):
    """The parts of the SAN and their links. `omitted_sessions` counts the `offline_sessions` that exceed a node's limit."""

    parts: list[SanPartJson]
    links: list[SanLinkJson]
    causes: list[SanCauseJson]
    proposals: list[ProposalJson]
    confirmations: NotRequired[list[ConfirmationJson]]
    path_labels: NotRequired[dict[str, str]]
    offline_sessions: NotRequired[list[OfflineSessionJson]]
    omitted_sessions: NotRequired[int]


class AuditAcceptanceJson(TypedDict):
    """An admin's reason for accepting a finding of the audit."""

    reason: str


class AuditFindingJson(HintJson):
    """A weakness of the SAN."""

    id: str
    severity: str
    message: str
    parts: list[str]
    nodes: list[str]
    luns: list[str]
    in_status: bool
    code: str
    without_map: bool
    accepted: AuditAcceptanceJson | None


class UnusedAcceptanceJson(TypedDict):
    """An acceptance whose weakness does not exist now."""

    id: str
    message: str
    reason: str


class AuditJson(TypedDict):
    """The weaknesses of the SAN."""

    findings: list[AuditFindingJson]
    not_checked: list[str]
    unused_acceptances: list[UnusedAcceptanceJson]


class PartLunsJson(TypedDict):
    """The LUNs, nodes and NVMe subsystems that have a path through one part."""

    luns: list[str]
    nodes: list[str]
    subsystems: list[str]


class PartMaintenanceJson(RecordedJson):
    """The result of starting or ending the maintenance of a part. `check` says whether the part can be stopped."""

    part: str
    maintenance: MaintenanceJson | None
    warnings: list[str]
    check: NotRequired[OkToStopJson]


class LabelJson(TypedDict):
    """The labels of a port."""

    port: str
    name: str | None
    controller: str | None
    fabric: str | None
    array: str | None


class LabelsJson(TypedDict):
    """The labels of ports."""

    labels: list[LabelJson]


class LabelChangeJson(LabelsJson, RecordedJson):
    """The ports whose labels have changed, each with all its labels."""

    warnings: Sequence[str]


class ConfirmationChangeJson(RecordedJson):
    """The confirmations that were added or revoked."""

    confirmations: list[ConfirmationJson]


class AuditChangeJson(RecordedJson):
    """The findings of the audit that were accepted, or whose acceptance was revoked."""

    ids: list[str]
    accepted: bool


class PortLunJson(TypedDict):
    """A LUN on one node that has paths to a retired port."""

    node: str
    wwid: str
    alias: str | None


class AcceptedPortLunJson(PortLunJson):
    """A LUN whose paths `given_up` are no longer expected."""

    given_up: Sequence[str]
    paths: Sequence[str]
    warning: str | None


class SkippedPortLunJson(PortLunJson):
    """A LUN whose paths to the port are still expected."""

    gone: Sequence[str]
    message: str


class ForgottenPortsJson(RecordedJson):
    """The result of retiring array ports. `shown` is a hash of the listed changes."""

    ports: list[str]
    accepted: list[AcceptedPortLunJson]
    left_out: list[SkippedPortLunJson]
    path_labels: NotRequired[dict[str, str]]
    unknown_nodes: Sequence[str]
    shown: str
    edits: list[str]
