"""Responses about the agent itself: probes, checks, test alerts and web sessions."""

from collections.abc import Mapping
from typing import NotRequired, TypedDict, final

from agent.responses.problems import ListedProblemJson
from store.codes.finding_json import FindingJson


class AliveJson(TypedDict):
    """The agent responds."""

    ok: bool


class ReadyJson(TypedDict):
    """The agent has the cluster's state."""

    ready: bool
    node: str
    caught_up: bool


class DoctorFindingJson(FindingJson):
    """A finding. If it is `listed`, it is a part of one of the `problems`."""

    listed: bool


class DoctorJson(TypedDict):
    """The findings on this node. `recommendations` require no action. `node` is null if the command line reaches no agent.

    `problems` are those of the status that concern this node, and `other_problems` counts the remaining errors and warnings.
    """

    node: str | None
    findings: list[DoctorFindingJson]
    recommendations: NotRequired[list[FindingJson]]
    problems: NotRequired[list[ListedProblemJson]]
    other_problems: NotRequired[int]


class CheckResultJson(TypedDict):
    """A result for a monitoring plugin."""

    status: str
    summary: str
    values: Mapping[str, int]


@final
class LunCheckJson(CheckResultJson):
    """The result for one LUN."""

    id: str


@final
class CheckJson(CheckResultJson):
    """The overall result, and on request the result for each LUN."""

    luns: NotRequired[list[LunCheckJson]]


class DeliveryJson(TypedDict):
    """The result of a test alert. `said` is the destination's response."""

    destination: str
    sent: bool
    error: str | None
    note: str
    said: str


class AlertTestJson(TypedDict):
    """The results for all destinations of a node."""

    node: str
    destinations: list[DeliveryJson]


class WhoamiJson(TypedDict):
    """The client and the agent. `may_write` is null if the client's groups cannot be looked up."""

    uid: int
    user: str
    may_write: bool | None
    session: str | None
    node: str
    cluster: str
    version: str


class WebLinkJson(TypedDict):
    """A single-use link to the web page. `local_url` bypasses the proxy."""

    url: str
    local_url: str
    expires_seconds: int


class WebSessionJson(TypedDict):
    """A session of the web page."""

    label: str
    uid: int
    user: str
    began: str
    expires: str


@final
class WebSessionsJson(TypedDict):
    """The open web sessions."""

    sessions: list[WebSessionJson]


@final
class EndedSessionsJson(TypedDict):
    """The web sessions that were ended."""

    ended: list[WebSessionJson]
