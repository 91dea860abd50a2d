"""Responses about the parts of the SAN, their labels, and the checks of their redundancy."""

from typing import NotRequired, TypedDict

from agent.responses.members import MaintenanceJson


class SanPartJson(TypedDict):
    """A port, adapter, controller, fabric or array. A value that is unknown or does not apply is null."""

    id: str
    kind: str
    name: str
    state: str
    node: str | None
    port: str | None
    paths: int
    paths_down: int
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
    """The paths between one host port and one array port."""

    node: str
    host_port: str | None
    array_port: str | None
    state: str
    paths: int
    paths_down: int


class SanCauseJson(TypedDict):
    """The parts whose failure explains failed paths."""

    id: str
    kind: str
    parts: list[str]
    alternatives: list[list[str]]
    message: str
    paths: int
    luns: int
    nodes: int
    paths_left: int
    truncated: NotRequired[bool]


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


class SanJson(TypedDict):
    """The parts of the SAN and their links."""

    parts: list[SanPartJson]
    links: list[SanLinkJson]
    causes: list[SanCauseJson]
    proposals: list[ProposalJson]
    confirmations: NotRequired[list[ConfirmationJson]]


class AuditAcceptanceJson(TypedDict):
    """An admin's reason for accepting a finding of the audit."""

    reason: str


class AuditFindingJson(TypedDict):
    """A weakness of the SAN."""

    id: str
    severity: str
    message: str
    parts: list[str]
    nodes: list[str]
    luns: list[str]
    in_status: bool
    hint: NotRequired[str]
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
