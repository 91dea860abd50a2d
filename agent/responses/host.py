"""Responses about the files that a node writes, and the outcome of applying them."""

from typing import NotRequired, TypedDict, final

from agent.responses.writes import AllowListChangeJson
from store.codes.finding_json import MessageJson, ProblemJson


class ReportedFaultJson(MessageJson):
    """An error or note of an apply. `count` is the number of consecutive applies that had it."""

    since: str
    count: int
    wwid: NotRequired[str]


class FaultJson(ReportedFaultJson):
    """An error or note of an apply, with its severity."""

    severity: str


class ApplyJson(TypedDict):
    """The state of a host relative to the desired configuration."""

    state: str
    desired: str | None
    applied: str | None
    at: str | None
    errors: list[FaultJson]
    notes: list[FaultJson]


class ApplyStateJson(TypedDict):
    """This node's apply state."""

    apply: ApplyJson


class ApplyOutcomeJson(TypedDict):
    """The outcome of an apply that the client has requested."""

    state: str
    desired: str
    applied: str
    at: str | None
    errors: list[ReportedFaultJson]
    notes: list[ReportedFaultJson]


class ApplyResultJson(TypedDict):
    """The result of applying the configuration again. `withheld` lists the changes that wait for `allow_removals`."""

    apply: ApplyOutcomeJson
    withheld: list[str]


class AllowListPlanJson(AllowListChangeJson):
    """The changes to a host's allow-list, including those that are postponed."""

    deferred: list[MessageJson]


RenameJson = TypedDict("RenameJson", {"from": str, "to": str})


class MapsPlanJson(TypedDict):
    """The effect of an apply on the maps. It is not `known` if multipathd does not respond."""

    known: bool
    renamed: dict[str, RenameJson]
    made: list[str]
    released: list[str]


class ApplyEffectsJson(TypedDict):
    """The effects of an apply other than its files."""

    allow_list: AllowListPlanJson
    maps: MapsPlanJson
    refused: list[MessageJson]


class RenderJson(TypedDict):
    """The files that a node would write."""

    files: dict[str, str]
    diff: str | None
    skipped: list[ProblemJson]


@final
class OwnRenderJson(RenderJson, ApplyEffectsJson):
    """The files that this node would write, and the other effects of an apply."""

    mode: str


@final
class PeerRenderJson(RenderJson):
    """The files that another node would write. `diff` is null, because only that node knows its current files."""

    other_node: str
    tools_version: str | None
