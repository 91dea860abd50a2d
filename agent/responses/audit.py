"""The response of the audit."""

from typing import Literal, NotRequired, TypedDict

from agent.responses.problems import ListedProblemJson
from agent.responses.san import SanJson
from store.codes.finding_json import StepJson

CheckStatus = Literal["warning", "not-checked", "accepted", "passed"]
AuditVerdict = Literal["warning", "not-checked", "nothing-to-check", "passed"]
AuditAnswer = Literal["yes", "no", "cannot-tell"]


class AuditPlaceJson(TypedDict):
    """The nodes and LUNs of a result. `where` describes them briefly.

    `is_uniform` means that all nodes have the same LUNs. Unless `omits_luns` is false, `where` may not name all LUNs.
    """

    nodes: list[str]
    luns: list[str]
    where: str
    is_uniform: NotRequired[bool]
    omits_luns: NotRequired[bool]


class AuditReasonJson(TypedDict):
    """The reason for which an admin has accepted a warning."""

    reason: str


class AuditFoldJson(AuditPlaceJson):
    """Equal warnings or gaps as one finding. The first of them has this as its `fold`, and the others have `is_repeat`.

    `text` omits the objects, which `where` lists. If the `steps` differ, each begins with its objects. `accept_command` can be empty.
    """

    text: str
    steps: list[str]
    ids: list[str]
    accept_command: str
    accept_step: NotRequired[StepJson]


class AuditCureJson(TypedDict):
    """What to do. `cure` is rendered from the `steps`."""

    cure: str
    steps: list[StepJson]


class AuditEntryJson(TypedDict):
    """The further fields of a warning or a gap. `accept_step` accepts it, if that is possible.

    Its text is rendered from the `parameters`. `subject` is the parameter that names its object.
    """

    parameters: dict[str, str | int]
    subject: NotRequired[str]
    accept_step: NotRequired[StepJson]
    fold: NotRequired[AuditFoldJson]
    is_repeat: NotRequired[bool]


class AuditWarningJson(AuditPlaceJson, AuditCureJson, AuditEntryJson):
    """A warning. `title` names the fault, and `broken` is whether it has an effect now.

    `accept_command` accepts it by its `id`, and is empty if that would be refused. `problems` are the IDs of the problems that it repeats.
    """

    id: str
    evidence: str
    consequence: str
    accept_command: str
    accepted: AuditReasonJson | None
    title: str
    title_de: str
    severity: str
    broken: bool
    problems: list[str]


class AuditDoubtJson(TypedDict):
    """One layer on one node that was not checked. `command` accepts it by its `id`."""

    node: str
    id: str
    command: str


class AuditGapJson(AuditPlaceJson, AuditEntryJson):
    """The reason why something was not checked. `cure` would settle it, and `accept` has the layers for which an admin can vouch.

    `problems` has the IDs of the report's problems that cause it. With `is_limit`, this kind of audit can never settle it, and it
    affects neither answer.
    """

    reason: str
    cure: str
    steps: list[StepJson]
    accept: NotRequired[list[AuditDoubtJson]]
    needs_cluster: NotRequired[bool]
    problems: NotRequired[list[str]]
    is_limit: NotRequired[bool]


class AuditNoteJson(AuditPlaceJson):
    """A statement that is no warning. A `detail` describes a sound setup.

    If `text` ends with a step, `statement` and `hint` are its two parts, and `steps` is the typed form of the hint.
    """

    text: str
    detail: bool
    statement: NotRequired[str]
    hint: NotRequired[str]
    steps: NotRequired[list[StepJson]]


class AuditCheckJson(TypedDict):
    """One check. Its status is the first that applies to any node: warning, not-checked, accepted or passed.

    `examined` is the number of objects of the kind `unit` that it has examined. A check that has passed with 0 is not applicable.
    """

    code: str
    title: str
    title_de: str
    status: CheckStatus
    warnings: list[AuditWarningJson]
    not_checked: list[AuditGapJson]
    notes: list[AuditNoteJson]
    examined: int
    unit: str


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


class AuditExaminedJson(TypedDict):
    """The totals of the checked nodes. A LUN counts once, and its maps and paths once for each node. `guests` are running."""

    nodes: int
    arrays: int
    luns: int
    maps: int
    paths: int
    sessions: int
    guests: int


class AuditNodeJson(TypedDict):
    """A checked node. `multipath_tools` is the version, if it is known."""

    name: str
    multipath_tools: str | None
    maps: int
    paths: int
    sessions: int
    guests: int


class AuditLunJson(TypedDict):
    """A LUN, with the number of its paths on each node that has it."""

    wwid: str
    name: str
    model: str
    size_bytes: int | None
    paths: dict[str, int]


class AuditInventoryJson(TypedDict):
    """The checked nodes, their LUNs and the SAN."""

    nodes: list[AuditNodeJson]
    luns: list[AuditLunJson]
    san: SanJson


class AuditBlindSpotJson(TypedDict):
    """A cause of failure that no check can see."""

    topic: str
    text: str
    text_de: str


class AuditRefreshJson(TypedDict):
    """The number of the request for new facts, and the nodes that are still reading theirs."""

    request: int
    waiting: list[str]


class AuditStrictJson(TypedDict):
    """The codes of the checks for a reboot that apply to `node` and were not checked there."""

    node: str
    not_checked: list[str]


class AuditLayerJson(AuditCureJson):
    """`count` equal layers, of which `names` has the first. `result` is `returns`, `does-not-return` or `not-checked`.

    Unless they return, `code` is the check that reports them, and `cure` is their cure or would settle them.
    """

    kind: str
    names: list[str]
    count: int
    result: str
    evidence: str
    code: str
    accepted: bool


class AuditStackJson(TypedDict):
    """Mounts, swap areas, guests or storages with equal layers, or maps, sessions or controllers that nothing uses.

    `layers` begins with these objects, and leads down to the wire. `result` is the worst of their results, accepted or not.
    On a node with hundreds of layers, `luns` has only the first of those that return.
    """

    nodes: list[str]
    kind: str
    names: list[str]
    count: int
    luns: list[str]
    result: str
    layers: list[AuditLayerJson]


class AuditOutageJson(TypedDict):
    """The shortest total outage that a LUN in use survives, and the LUNs that have this time.

    `seconds` is null if it is unlimited, or if `shortest` is null because no time is known. `is_uniform` is whether all times are equal.
    """

    seconds: int | None
    shortest: AuditPlaceJson | None
    is_uniform: bool
    not_queued: AuditPlaceJson | None
    unknown: AuditPlaceJson | None


class PhraseJson(TypedDict):
    """The English `text` of a sentence or a clause, with the `key` and the `parameters` by which it can be translated."""

    key: str
    text: str
    parameters: dict[str, str | int | list[str]]


class AuditAnswerJson(TypedDict):
    """The worst answer to one question, and the nodes that have it. `by_node` omits the nodes on which there is nothing to examine.

    On the nodes in `accepted`, a no is intended, or a yes depends on an acceptance. `doubts` has one reason for each node that
    cannot tell. In words, `summary` has a clause for each answer, and `details` has sentences. Only failover has the other fields.
    `not_checked` has the codes of checks beyond the host that a yes does not wait for. `reasons` has the first causes of a "cannot tell".
    """

    answer: AuditAnswer
    nodes: list[str]
    by_node: dict[str, AuditAnswer]
    accepted: list[str]
    doubts: dict[str, str]
    summary: list[PhraseJson]
    details: list[PhraseJson]
    paths_down: NotRequired[list[str]]
    not_checked: NotRequired[list[str]]
    reasons: NotRequired[list[str]]
    outage: NotRequired[AuditOutageJson]


class AuditAnswersJson(TypedDict):
    """Whether the LUNs in use survive the failure of a path, and whether the storage returns after a reboot."""

    failover: AuditAnswerJson
    reboot: AuditAnswerJson


class AuditResultsJson(TypedDict):
    """The fields of the audit from which its conclusion follows."""

    cluster: str | None
    nodes: list[str]
    version: str
    time: float
    refreshed: bool
    summary: AuditSummaryJson
    checks: list[AuditCheckJson]
    unused_acceptances: list[AuditUnusedJson]
    answers: AuditAnswersJson
    verdict: AuditVerdict
    problems: NotRequired[list[ListedProblemJson]]
    examined: AuditExaminedJson
    refresh: NotRequired[AuditRefreshJson]
    strict: NotRequired[AuditStrictJson]
    inventory: NotRequired[AuditInventoryJson]
    layers: list[AuditStackJson]
    cannot_see: list[AuditBlindSpotJson]


class AuditReportJson(AuditResultsJson):
    """The audit. `refreshed` is whether the nodes were asked to read their facts again. `cluster` is null without an agent.

    `problems` are those of the status. Only the ones that an open warning repeats affect the verdict. `conclusion` puts it in words.
    """

    conclusion: PhraseJson
