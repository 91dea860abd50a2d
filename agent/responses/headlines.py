"""The part of the status that the web page shows on every panel."""

from collections.abc import Mapping
from typing import TypedDict

from agent.responses.cells import ImpactJson
from agent.responses.problems import ClusterProblemJson
from agent.responses.status import OpenMaintenanceJson, OutageJson
from store.codes.finding_json import MessageJson


class HeadlineJson(MessageJson):
    """An error of `count` resources, with the first `names`. `since` is when the first of its LUNs went down, if that was observed."""

    names: list[str]
    count: int
    nodes: list[str]
    since: str | None
    affects: list[ImpactJson]


class ReasonStepJson(TypedDict):
    """A next step that follows from a reason: the key of its sentences, and the values in them.

    `has_others` means that it does not cover all paths.
    """

    key: str
    values: dict[str, str]
    candidates: list[str]
    has_others: bool


class HeadlineProblemJson(ClusterProblemJson):
    """A problem of the status, with the facts from which the web page translates it.

    It is about `count` resources, with the first `names`. `paths_left` is the fewest paths of a LUN that its cause harms.
    It is null without a cause, and if all affected LUNs have no path because of another fault.
    `standard_step` is down, sick, flapping, lun or planned if the `hint` is the usual one for that kind of cause.
    `reason_step` is set if the `hint` follows from a reason alone.
    """

    names: list[str]
    count: int
    paths_left: int | None
    io_waits: bool
    standard_step: str | None
    reason_step: ReasonStepJson | None


class WatchedJson(TypedDict):
    """The numbers of nodes, LUNs, paths and guests by state. A state that nothing has is omitted.

    A node has its state, or `maintenance`. An NVMe subsystem counts as one LUN. A path is `up`, `down` or `unknown`.
    A guest has `no-access` to a LUN, is `affected` by another problem or a degraded map, is `unknown` with its node, or is just `running`.
    """

    nodes: Mapping[str, int]
    luns: Mapping[str, int]
    paths: Mapping[str, int]
    guests: Mapping[str, int]


class HeadlinesJson(TypedDict):
    """The worst `problems`, and the numbers of `omitted_problems` by severity.

    `errors` are the findings that are errors, worst first, and `omitted` counts the further ones. `cluster_state` and `maintenance` are
    those of the status.
    """

    generated: str
    cluster_state: str
    maintenance: list[OpenMaintenanceJson]
    watched: WatchedJson
    problems: list[HeadlineProblemJson]
    omitted_problems: dict[str, int]
    errors: list[HeadlineJson]
    omitted: int
    causes: list[OutageJson]
