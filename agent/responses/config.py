"""Responses that show the configuration, its options and its conflicts."""

from collections.abc import Sequence
from typing import NotRequired, TypedDict

from store.codes.finding_json import ProblemJson


class VersionedJson(TypedDict):
    """A document with the version that a change to it must send in `If-Match`."""

    digest: str


class SectionJson(TypedDict):
    """A section of the configuration."""

    type: str
    id: str
    options: dict[str, str]


class ConfigJson(VersionedJson):
    """The whole configuration."""

    sections: list[SectionJson]
    problems: list[ProblemJson]
    conflicts: list[str]


class DefaultsJson(VersionedJson):
    """The default options."""

    options: dict[str, str]


class LunSectionJson(TypedDict):
    """The options of a LUN."""

    wwid: str
    options: dict[str, str]


class LunConfigJson(VersionedJson, LunSectionJson):
    """One configured LUN."""


class LunConfigsJson(VersionedJson):
    """All configured LUNs."""

    wwids: list[LunSectionJson]


class StorageConfigJson(VersionedJson, SectionJson):
    """One configured storage."""


class StorageConfigsJson(VersionedJson):
    """All configured storages."""

    storages: list[SectionJson]


class OverridesJson(VersionedJson):
    """The text of the overrides."""

    text: str


class OverridesCheckJson(TypedDict):
    """The result of validating overrides."""

    problems: list[ProblemJson]


class InputFieldJson(TypedDict):
    """The input field that a form offers for an option."""

    control: str
    words: Sequence[str]
    low: int | None
    high: int | None
    unit: str
    longest: int


class OptionJson(TypedDict):
    """The description of an option."""

    name: str
    group: str | None
    values: str
    form: InputFieldJson
    default: str
    since: str
    note: str
    rendered: bool
    required: bool


class OptionsJson(TypedDict):
    """The options by kind of section. `refused` has the reason for each option that cannot be set."""

    storage_types: list[str]
    options: dict[str, list[OptionJson]]
    refused: dict[str, dict[str, str]]


class SiblingJson(TypedDict):
    """One of the conflicting versions of a section. `value` is null for a removal."""

    dot: str
    lamport: int
    author: str
    person: str | None
    wall: str
    reason: str
    value: dict[str, str] | None
    winner: bool


class AncestorJson(TypedDict):
    """The value of a section before the conflicting changes. It is `known` only if all sides have certainly started from it."""

    known: bool
    value: dict[str, str] | None


class MergeJson(TypedDict):
    """The merge of a conflict's versions. Without a `refusal`, `merge` writes `draft`. Otherwise `draft` may lack some changes."""

    refusal: str | None
    draft: dict[str, str] | None


class ConflictJson(TypedDict):
    """A section that has conflicting changes."""

    key: str
    siblings: list[SiblingJson]
    why_applied: str
    ancestor: AncestorJson
    alias: str | None
    merge: NotRequired[MergeJson]
    trial_open: NotRequired[bool]


class ConflictsJson(TypedDict):
    """The open conflicts."""

    conflicts: list[ConflictJson]
