"""The response of the audit."""

from typing import Literal, TypedDict

CheckStatus = Literal["warning", "not-checked", "accepted", "passed"]


class AuditPlaceJson(TypedDict):
    """The nodes and LUNs of a result. `where` describes them briefly."""

    nodes: list[str]
    luns: list[str]
    where: str


class AuditReasonJson(TypedDict):
    """The reason for which an admin has accepted a warning."""

    reason: str


class AuditWarningJson(AuditPlaceJson):
    """A warning. `accept_command` accepts it by its `id`."""

    id: str
    evidence: str
    consequence: str
    cure: str
    accept_command: str
    accepted: AuditReasonJson | None


class AuditGapJson(AuditPlaceJson):
    """The reason why something was not checked."""

    reason: str


class AuditNoteJson(AuditPlaceJson):
    """A statement that is no warning."""

    text: str


class AuditCheckJson(TypedDict):
    """One check. Its status is the first that applies to any node: warning, not-checked, accepted or passed."""

    code: str
    title: str
    title_de: str
    status: CheckStatus
    warnings: list[AuditWarningJson]
    not_checked: list[AuditGapJson]
    notes: list[AuditNoteJson]


class AuditSummaryJson(TypedDict):
    """The number of checks with each status."""

    passed: int
    warning: int
    accepted: int
    not_checked: int


class AuditUnusedJson(TypedDict):
    """An acceptance whose warning does not exist now."""

    id: str
    message: str
    reason: str


class AuditReportJson(TypedDict):
    """The audit. `refreshed` is whether the nodes were asked to read their facts again. `cluster` is null without an agent."""

    cluster: str | None
    nodes: list[str]
    version: str
    time: float
    refreshed: bool
    summary: AuditSummaryJson
    checks: list[AuditCheckJson]
    unused_acceptances: list[AuditUnusedJson]
