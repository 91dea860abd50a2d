"""Problems as a person counts them: one for each cause, or for each finding that no cause explains."""

from typing import Literal, TypedDict

from agent.responses.cells import GuestJson, SinceJson
from store.codes.finding_json import FindingJson, NoticeJson

Harm = Literal["no-disk", "fewer-paths", "other", "unknown"]


class AffectedGuestJson(GuestJson):
    """A running guest, its node, and the `harm` that the problem does to it. It is `unknown` if the node no longer reports."""

    node: str
    harm: Harm


class ProblemImpactJson(TypedDict):
    """The guests and storages that a problem affects.

    `guests` lists those without a disk first, and `more_guests` counts the omitted ones. The nodes in `guests_unknown` may have others.
    `guests_without_disk` and `guests_with_fewer_paths` include omitted guests. A LUN serves no I/O on the `nodes_without_disk`.
    """

    guests: list[AffectedGuestJson]
    more_guests: int
    guests_unknown: list[str]
    storages: list[str]
    guests_without_disk: int
    guests_with_fewer_paths: int
    nodes_without_disk: list[str]


class ClusterProblemJson(NoticeJson, SinceJson, ProblemImpactJson):
    """A problem of the resources `ids` on `nodes`. Its `id` is the same on all nodes, and its `hint` is the next step.

    `cause` is the ID of its cause in the SAN, if it has one. `reason` is why its paths are down, if that has chosen the `hint`.
    `last_reported` has the errors in the last report of nodes that no longer report. `acceptable` is whether the next step offers to
    accept the problem.
    """

    id: str
    cause: str | None
    reason: str | None
    ids: list[str]
    nodes: list[str]
    last_reported: list[FindingJson]
    acceptable: bool


class ListedProblemJson(ClusterProblemJson):
    """A problem with the `codes` of its findings, except the warnings that a failed part explains."""

    codes: list[str]


class ProblemsJson(TypedDict):
    """Problems, the worst first."""

    problems: list[ClusterProblemJson]


class ProblemPathJson(TypedDict):
    """A path of one node that is failed, lost, suspect, slow, erring or flapping, and the number of LUNs that use it.

    `reason` is why it is down. If that is null, `candidates` may list the possible reasons. `why` has either in words, and `evidence`
    the observations behind it. A path whose LUNs have different reasons is listed once for each. `commands` connect the path
    again. They lack any key that it needs. `caveats` says so, by command.
    """

    node: str
    id: str
    name: str
    state: str
    luns: int
    reason: str | None
    candidates: list[str]
    why: str
    evidence: list[str]
    commands: list[str]
    caveats: dict[str, str]


class RequestedIdJson(TypedDict):
    """An ID that the status does not list, with the current `problems` that it stands for, and a `remark` on what it is."""

    id: str
    problems: list[str]
    remark: str


class ProblemDetailsJson(ClusterProblemJson):
    """A problem with all of its findings, whose hints include further and dangerous steps."""

    symptoms: list[FindingJson]
    paths: list[ProblemPathJson]
    requested: RequestedIdJson | None
