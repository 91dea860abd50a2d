"""Acceptances of all kinds: what `pathmesh accept` silences, and those that are stored."""

from typing import NotRequired, TypedDict

from store.codes.finding_json import HintJson


class SilencedJson(TypedDict):
    """A warning that an acceptance ends for the LUNs or subsystems `ids` on `nodes`.

    `kind` is `paths`, `namespaces`, `standby`, `mount`, `san` or `audit`. `paths` are no longer expected.
    `ends` says what would end the acceptance, and `ends_keys` names its sentences for a translation.
    """

    kind: str
    codes: list[str]
    message: str
    where: str
    nodes: list[str]
    ids: list[str]
    paths: list[str]
    ends: str
    ends_keys: list[str]
    revocable: bool


class RemainingJson(HintJson):
    """A warning that remains after an acceptance, or that it has `uncovered`. `id` is null unless `pathmesh accept` can end it.

    `problem` is the ID under which the status and the audit will show a warning that has an `id`. It is null if only the audit will.
    """

    id: str | None
    problem: NotRequired[str | None]
    message: str
    uncovered: bool


class AcceptancePlanJson(TypedDict):
    """The effect of accepting the problems `ids`. Send `shown` back with the write, which is refused if the effect has changed.

    `next_command` accepts the `remaining` warnings that have an ID.
    """

    ids: list[str]
    silenced: list[SilencedJson]
    remaining: list[RemainingJson]
    next_command: str | None
    expires_seconds: int | None
    shown: str
    edit: str | None
    dry_run: bool


class StoredAcceptanceJson(TypedDict):
    """One acceptance. `kind` is `paths`, `namespaces`, `standby`, `disk`, `size`, `mount`, `san`, `audit` or `confirmation`.

    `by` is the node on which `person` made it. `expires` is null if it is permanent. `irrevocable` is the reason why it cannot be revoked,
    or null if it can.
    """

    id: str
    kind: str
    message: str
    nodes: list[str]
    ids: list[str]
    by: str
    person: str | None
    reason: str
    since: str
    expires: str | None
    irrevocable: str | None


class StoredAcceptancesJson(TypedDict):
    """All acceptances that are in effect."""

    acceptances: list[StoredAcceptanceJson]


class RevokedAcceptancesJson(TypedDict):
    """The acceptances that were revoked."""

    revoked: list[StoredAcceptanceJson]
    edit: str | None
    dry_run: bool
