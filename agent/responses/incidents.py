"""The incidents that a node has recorded."""

from typing import NotRequired, TypedDict

from agent.responses.cells import GuestsJson
from store.codes.finding_json import StepJson


class IncidentSubjectJson(TypedDict):
    """A part of the SAN, a node, a LUN, a storage or a guest, with the name that it had at the time."""

    kind: str
    id: str
    name: str


class DownPeriodJson(TypedDict):
    """An observed period in which the subject had failed."""

    start: str
    end: str


class IncidentMountJson(TypedDict):
    """A mount point of a file system on an affected LUN."""

    node: str
    path: str


class IncidentJson(TypedDict):
    """A cause, or a problem that no cause explains, from its start to its end. `end` is null while it lasts.

    `down_seconds` is the observed time in which the subject had failed, without the pauses between its `failures`. `stopped_seconds` is
    the time in which I/O was queued or failed, or null if that was not recorded. If it is `partly_observed`, both are lower bounds.
    With the filter `guest`, `lun` or `node`, the severity, the times, `failures` and `fewest_paths` are those of the selection.
    `estimated` means that the record lacks the detail for that, so that the figures are those of the whole incident, with any gaps.
    `uncertain_match` means that it passed a filter only because its list of LUNs or guests is incomplete.
    `down_periods` has the times of repeated failures, unless they are unknown or too many. `mounts` lists up to 32 mount points.
    """

    id: str
    what: str
    code: str
    severity: str
    subject: IncidentSubjectJson
    start: str
    end: str | None
    seconds: int
    down_seconds: int
    down_periods: NotRequired[list[DownPeriodJson]]
    stopped_seconds: int | None
    failures: int
    planned: bool
    partly_observed: bool
    estimated: bool
    uncertain_match: bool
    nodes: list[str]
    lun_count: int
    fewest_paths: int | None
    guests: GuestsJson
    mounts: NotRequired[list[IncidentMountJson]]


class UnobservedJson(TypedDict):
    """A period in which incidents may be missing. A null `start` or `end` means that it has none.

    `reason` is `not-recorded`, `stopped`, `cut-off`, `clock-jump`, `store-failed`, `node-unreachable` or `no-multipathd`.
    `nodes` did not report their LUNs. An unreachable node may have its own record of the period.
    """

    start: str | None
    end: str | None
    reason: str
    message: str
    nodes: list[str]


class IncidentRangeJson(TypedDict):
    """The answering node, the requested range, and the unobserved periods that overlap it."""

    node: str
    since: str | None
    until: str
    unobserved: list[UnobservedJson]
    unknown_filters: NotRequired[list[str]]
    """If no incident matches, the filters that name nothing in the cluster now."""


class IncidentsJson(IncidentRangeJson):
    """The latest incidents that overlap a range, oldest first, and the number of `omitted` earlier ones."""

    incidents: list[IncidentJson]
    omitted: int


class IncidentTotalJson(IncidentSubjectJson):
    """The incidents of one subject. `seconds` is the time within the range in which at least one of them was open.

    `down_seconds` is the time in which the subject was down, or in which a guest lacked a path or its I/O had stopped. The other fields
    are as in an incident.
    """

    incidents: int
    planned: int
    failures: int
    seconds: int
    down_seconds: int
    stopped_seconds: int | None
    partly_observed: bool
    estimated: bool


class IncidentSummaryJson(IncidentRangeJson):
    """The totals, most incidents first. `incomplete_guests` counts the incidents whose guests are not all known."""

    subjects: list[IncidentTotalJson]
    guests: list[IncidentTotalJson]
    incomplete_guests: int


class IncidentStepJson(TypedDict):
    """One step of an incident.

    `kind` is `began`, `changed`, `worst`, `recovered`, `ended` (without a recovery), `relapsed`, `unobserved`, `change` or `task`.
    Of a `change`, `labelled_by` is its author if it has set the labels of ports, and otherwise empty.
    """

    at: str
    kind: str
    message: str
    labelled_by: NotRequired[str]


class StoppedIoJson(TypedDict):
    """For how long I/O to a LUN was queued, and for how long it failed, on at least one of these nodes."""

    lun: str
    name: str
    nodes: list[str]
    queued_seconds: int
    failed_seconds: int


class IncidentDetailJson(IncidentJson):
    """An incident with its course, and the changes and tasks shortly `before` it. `node` has recorded it.

    `reason` says why the paths were down, if they had one known reason, and `reason_code` is its code.
    While the incident lasts, `hint` is the next step that follows from the current reason, and `steps` are its parts.
    `follow_up` has the steps that remain after I/O has failed or waited for long. They name the guests to check.
    """

    node: str
    reason: str | None
    reason_code: str | None
    hint: str | None
    steps: list[StepJson]
    before: list[IncidentStepJson]
    course: list[IncidentStepJson]
    omitted_steps: int
    luns: list[IncidentSubjectJson]
    stopped_io: list[StoppedIoJson]
    omitted_stopped_io: int
    follow_up: list[str]
