"""Responses that show past changes, their rollout, and events."""

from typing import NotRequired, TypedDict

from agent.responses.trials import TrialJson
from store.codes.finding_json import StepJson


class OptionChangeJson(TypedDict):
    """The values of an option before and after a change."""

    option: str
    before: str | None
    after: str | None


class ChangeJson(TypedDict):
    """The effect of a change on one section."""

    key: str
    name: str | None
    action: str
    state: str
    winner: bool
    before_known: bool
    options: list[OptionChangeJson]


class EditJson(TypedDict):
    """A change. `more_keys` counts the sections that are not listed.

    The state is `rolled-back` while the nodes in `rolled_back_on` reject the path checker that the change selects.
    """

    edit: str
    kind: str
    author: str
    person: str | None
    wall: str
    reason: str
    state: str
    late: bool
    keys: list[str]
    more_keys: int
    changes: list[ChangeJson]
    concurrent_with: list[str]
    rolled_back_on: NotRequired[list[str]]


class EditDetailsJson(EditJson):
    """A change in full, with the version of the document that a revert would change."""

    digest: str


class HistoryJson(TypedDict):
    """Changes, newest first. `next` is the cursor of the next page."""

    edits: list[EditJson]
    next: str | None


class HistoryPageJson(HistoryJson):
    """A page of the history. `key` is the section to which it is restricted."""

    key: str | None


class NodeRolloutJson(TypedDict):
    """The progress of a change on one node."""

    node: str
    state: str
    code: str | None
    message: str | None
    reporter: str
    age_seconds: float | None
    hint: NotRequired[str]
    steps: NotRequired[list[StepJson]]


class RolloutJson(TypedDict):
    """The progress of a change. `hosts` is true if the nodes must apply it to their hosts."""

    edit: str
    author: str | None
    person: str | None
    wall: str | None
    reason: str | None
    keys: list[str] | None
    hosts: bool
    done: bool
    counts: dict[str, int]
    nodes: list[NodeRolloutJson]
    trials: NotRequired[list[TrialJson]]


class EventJson(TypedDict):
    """An event. It has further fields that depend on its kind."""

    cursor: int
    at: str
    kind: str
    message: str


class EventsJson(TypedDict):
    """Events, oldest first. `gap` is true if requested events have been discarded."""

    events: list[EventJson]
    next: int
    gap: bool
    newest: int


class TraceEntryJson(TypedDict):
    """The time at which a change passed one step on this node."""

    cursor: int
    what: str
    name: str
    monotonic_ns: int


class TraceJson(TypedDict):
    """The times at which changes arrived on this node."""

    entries: list[TraceEntryJson]
