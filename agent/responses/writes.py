"""Responses to changes of the configuration, and the error document."""

from collections.abc import Mapping, Sequence
from typing import NotRequired, TypedDict

from agent.responses.cells import ImpactJson
from agent.responses.ok_to_stop import OkToStopJson
from agent.responses.trials import NewTrialJson
from store.codes.finding_json import HintJson, ProblemJson


class RecordedJson(TypedDict):
    """The result of a write. `edit` is the change ID, or null if nothing was written."""

    edit: str | None
    dry_run: bool


class LunChangeJson(TypedDict):
    """A LUN that `becomes` removed, disabled or changed."""

    wwid: str
    alias: str | None
    becomes: str


class AllowListChangeJson(TypedDict):
    """The WWIDs that are added to the allow-list, and those that are disabled in it."""

    append: list[str]
    disable: list[str]


class NodesPreviewJson(TypedDict):
    """The change to the files of nodes that generate the same files."""

    nodes: list[str]
    tools_version: str | None
    diff: str
    skipped: list[ProblemJson]


class PreviewJson(TypedDict):
    """The effect of a change on the hosts."""

    nodes: list[NodesPreviewJson]
    allow_list: AllowListChangeJson


class WriteJson(RecordedJson):
    """The result of a change to the configuration or the overrides."""

    digest: str
    overrides_digest: str
    edits: list[str]
    changed: list[str]
    warnings: list[ProblemJson]
    diff: str
    luns: list[LunChangeJson]
    added: list[str]
    removed: list[str]
    affects: NotRequired[list[ImpactJson]]
    aliases: dict[str, str]
    preview: NotRequired[PreviewJson]
    trial: NotRequired[NewTrialJson]


class ImportJson(WriteJson):
    """The result of an import, with the detected format."""

    format: str
    format_words: str
    notes: list[ProblemJson]


class ErrorDetailsJson(TypedDict):
    """The fields that only some errors have."""

    parameters: NotRequired[Mapping[str, str]]
    digest: NotRequired[str]
    key: NotRequired[str]
    edit: NotRequired[str]
    problems: NotRequired[list[ProblemJson]]
    unknown_nodes: NotRequired[Sequence[str]]
    check: NotRequired[OkToStopJson]


class ErrorJson(ErrorDetailsJson, HintJson):
    """A problem document (RFC 9457)."""

    type: str
    title: str
    status: int
    code: str
    detail: str
