"""The answer to the question whether parts of the SAN can be stopped."""

from typing import NotRequired, TypedDict

from agent.responses.cells import GuestsJson
from store.codes.finding_json import StepJson


class LossJson(TypedDict):
    """A LUN that would have too few paths on one node. `guests` is null if they are unknown. `mounts` are its mount points there."""

    lun: str
    name: str
    node: str
    guests: GuestsJson | None
    mounts: NotRequired[list[str]]


class UncheckedJson(TypedDict):
    """A fact that the answer takes on trust.

    The known topics are `local-disks`, `proxmox-nodes`, `link-state`, `mtu-probe`, `large-pings`, `iscsid`, `controller-labels`,
    `array-labels`, `fabric-labels`, `array-ports`, `moved-ports` and `recent-changes`.
    """

    topic: str
    message: str


class RestartJson(TypedDict):
    """The links of a part that is being restarted. `maintenance` is `on`, `off` or `expired`.

    `link_names` has the name, with the labels of its ports, of each link that is down or unknown.
    """

    id: str
    name: str
    links_up: list[str]
    links_down: list[str]
    links_unknown: list[str]
    links_unsettled: list[str]
    link_names: dict[str, str]
    ports_move: bool
    maintenance: str


class StopCauseJson(TypedDict):
    """One of the `reasons` as data. `message` is rendered from the `parameters`. A step that adds an option has the whole command.

    `while_waiting` is the reason for a caller that already waits.
    """

    code: str
    message: str
    parameters: dict[str, str | int]
    nodes: list[str]
    steps: list[StepJson]
    while_waiting: str


class OkToStopJson(TypedDict):
    """Whether parts can be stopped: `yes`, `no` or `unknown`. Only the command line adds `check` and `timed_out`.

    `steps` say how to connect the paths that a node has given up. Waiting does not restore those. `reconnections` has the
    same steps as data. `causes` has the agent's reasons. Any that the command line adds come before them in `reasons`.
    """

    answer: str
    message: str
    reasons: list[str]
    causes: list[StopCauseJson]
    warnings: list[str]
    would_lose: list[LossJson]
    parts: list[str]
    left_out: list[str]
    confirmed: bool
    scope: str
    not_checked: list[UncheckedJson]
    ignored_luns: list[str]
    steps: NotRequired[list[str]]
    reconnections: NotRequired[list[StepJson]]
    after: NotRequired[RestartJson]
    check: NotRequired[str]
    timed_out: NotRequired[bool]
