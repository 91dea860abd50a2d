"""Responses that show tasks and their plans."""

from typing import TypedDict

from agent.responses.writes import RecordedJson
from store.codes.finding_json import HintJson


class TaskNodeJson(HintJson):
    """The progress of a task on one node."""

    node: str
    state: str
    reachable: bool
    ignored: bool
    step: str
    code: str
    message: str
    notes: list[str]
    commands: list[str]
    size_bytes: int | None
    grown: bool | None


class FoundLunJson(TypedDict):
    """A LUN that a rescan has found, with the number of paths on each node."""

    wwid: str
    size_bytes: int
    vendor: str
    product: str
    new: bool
    retired: bool
    paths: dict[str, int]
    fewer_paths: list[str]


class TaskJson(HintJson):
    """A task. `operation` is null if the task is invalid. `message` says why the `explained_nodes` are not done.

    `person` is the user who created it on the node `author`. It is null if that is unknown, as after a cancellation.
    """

    id: str
    operation: str | None
    wwid: str | None
    name: str | None
    state: str
    message: str
    explained_nodes: list[str]
    author: str
    person: str | None
    reason: str
    created: str
    nodes: list[TaskNodeJson]
    luns: list[FoundLunJson]


class TasksJson(TypedDict):
    """All tasks, oldest first."""

    tasks: list[TaskJson]


class NodePlanJson(TypedDict):
    """The actions of a task on one node, and the users that will get I/O errors."""

    node: str
    actions: list[str]
    users: list[str]


class PlanWarningJson(HintJson):
    """A risk of a task, and what to do about it."""

    message: str


class PlanJson(TypedDict):
    """The actions that a task will perform. `unknown_nodes` are those that a resize can list in `ignore_nodes`.

    `risks` has the `warnings` as data.
    """

    name: str | None
    wwid: str | None
    nodes: list[NodePlanJson]
    inactive_volumes: list[str]
    contents: dict[str, str]
    needs_override: bool
    warnings: list[str]
    risks: list[PlanWarningJson]
    unknown_nodes: list[str]


class TaskCreationJson(RecordedJson):
    """A new task. `task` is null in a dry run."""

    task: TaskJson | None
    plan: PlanJson


class TaskCancellationJson(RecordedJson):
    """A cancellation. `task` is null if the task was invalid and has been deleted."""

    id: str
    task: TaskJson | None
    changed: bool
    unreached_nodes: list[str]
