"""The JSON forms of a finding, as part of the API's responses (`agent.responses`)."""

from typing import NotRequired, TypedDict


class CommandJson(TypedDict):
    """A command of Pathmesh."""

    name: str
    arguments: list[str]
    placeholders: list[str]


class StepJson(TypedDict):
    """One step of a hint."""

    role: str
    text: str
    commands: list[CommandJson]
    nodes: list[str]


class HintJson(TypedDict):
    """What to do. `hint` is rendered from the `steps`."""

    hint: str
    steps: list[StepJson]


class MessageJson(HintJson):
    """A code, with what happened and what to do. `message` is rendered from the `parameters`, whose names depend on the code."""

    code: str
    message: str
    parameters: NotRequired[dict[str, str | int]]


class NoticeJson(MessageJson):
    """A message with its severity."""

    severity: str


class FindingJson(NoticeJson):
    """A problem of the resources `ids` on `nodes`. `cause` is the ID of the outage that explains it.

    A problem of a node has no `ids`, but may name the affected LUNs and namespaces in `luns`.
    """

    about: str
    ids: list[str]
    nodes: list[str]
    cause: NotRequired[str]
    luns: NotRequired[list[str]]


class ProblemJson(NoticeJson):
    """A problem in the section `key` of the configuration, or at a position in a text, which `unlocated_message` omits."""

    key: str
    option: str
    line: NotRequired[int]
    column: NotRequired[int]
    unlocated_message: NotRequired[str]
