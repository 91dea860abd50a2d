"""Drafts: proposed configuration changes, validated, split into parts if too large for one edit, and summarized per LUN.

This module does not access the running node. A large draft can therefore be computed in a worker thread, from immutable inputs.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from enum import Enum
from itertools import accumulate, pairwise

from agent.cluster.view.config_text_cache import ConfigTextCache
from agent.edits.diff import edit_diff
from agent.responses.writes import LunChangeJson
from apply.config.checks.unseen_luns import check_unseen_luns, with_suggestions
from apply.config.checks.validate import canonical_document, check_affected_sections, check_edit, has_errors, sections_to_check
from apply.config.expected_nodes import expected_nodes
from apply.config.host_facts import NO_HOST_FACTS, HostFacts
from apply.config.login_portals import PortalPolicy, check_leftover_sessions, check_unapproved_portals
from apply.config.message_aliases import findings_with_aliases
from apply.config.model import EditOrder, Model, build_model
from apply.config.model_cache import AffectedSections, ModelBuilder, ModelCache, is_small_change
from apply.config.split_edit import IndivisibleEditError, edit_bytes, split_changes
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.codes.multipath_options import DETECTED_INSTEAD, OVERRIDES_ACCESS
from store.document import OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Changes, Document, Options, in_document
from store.errors import UsageError
from store.limits import limit
from store.section_config import text_digest


class LunChangeKind(Enum):
    """The effect of a write on an existing LUN."""

    REMOVED = "removed"
    """The LUN is no longer on the allow-list."""
    DISABLED = "disabled"
    """The LUN's section remains, but no host creates a map for it."""
    CHANGED = "changed"
    """The LUN's options change."""


@dataclass(frozen=True, slots=True)
class LunChange:
    """The effect of a write on one LUN. `alias` is the alias before the write."""

    wwid: str
    alias: str | None
    becomes: LunChangeKind

    def json(self) -> LunChangeJson:
        """Return the JSON form used in the response to a write."""
        return {"wwid": self.wwid, "alias": self.alias, "becomes": self.becomes.value}


def lun_changes(before: Document, after: Document) -> tuple[LunChange, ...]:
    """Return the changes to the LUNs in `before`, sorted by WWID. Unchanged and new LUNs are omitted."""
    return tuple(
        LunChange(key.removeprefix(WWID_PREFIX), before[key].get("alias"), _change_kind(before[key], after.get(key)))
        for key in sorted(before)
        if key.startswith(WWID_PREFIX) and after.get(key) != before[key]
    )


def _change_kind(before: Options, after: Options | None) -> LunChangeKind:
    if after is None:
        return LunChangeKind.REMOVED
    return LunChangeKind.DISABLED if "disable" in after and "disable" not in before else LunChangeKind.CHANGED


@dataclass(frozen=True, slots=True)
class ValidationContext:
    """The facts about the cluster that a draft is validated against."""

    hosts: HostFacts
    models: ModelBuilder
    texts: ConfigTextCache
    """Returns the canonical text of a document."""
    members: Collection[str]
    portals: PortalPolicy | None = None
    """The iSCSI portals that the writing node may log in to, if known."""
    admin: bool = False
    """Whether the writing node is an admin."""


@dataclass(frozen=True, slots=True)
class Draft:
    """The effective changes of a write and the result of validating them."""

    changes: Changes
    after: Document
    """The configuration and the overrides after the changes, by key."""
    problems: tuple[Finding, ...]
    parts: tuple[Changes, ...]
    """The changes of each edit to make. Empty if nothing changes or the draft has errors."""
    excerpt: AffectedSections | None = None
    """The sections that were validated, or None if the whole configuration was."""

    @property
    def errors(self) -> list[Finding]:
        """The problems that cause the write to be rejected."""
        return [problem for problem in self.problems if problem.severity is Severity.ERROR]


@dataclass(frozen=True, slots=True)
class DraftSummary:
    """The effects of a draft, as reported to the user."""

    digest: str
    overrides_digest: str
    warnings: tuple[Finding, ...]
    diff: str
    luns: tuple[LunChange, ...]
    added: tuple[str, ...]
    """The keys of the new LUNs and storages."""
    removed: tuple[str, ...]
    """The keys of the removed LUNs and storages."""


def make_draft(
    before: Document, changes: Changes, context: ValidationContext, max_bytes: int, *, whole: bool = False, stored: bool = False
) -> Draft:
    """Validate changes to the documents and split them into parts of at most `max_bytes` each.

    With `whole`, all changes are made in a single edit, including those that have no effect. `stored` means that the values were
    stored before, so an ineffective option causes a warning instead of an error. Raises UsageError if the changes cannot be made at
    all.
    """
    changes = _effective_changes(before, changes, whole=whole)
    after = _apply_changes(before, changes)
    problems = (*check_edit(before, after, context.hosts, context.models), *_portal_problems(before, after, changes, context))
    if stored:
        problems = _downgrade_for_stored(problems)
    if stored and whole:  # one side of a conflict: it may already be in effect, and the conflict must remain resolvable
        problems = tuple(p._replace(severity=Severity.WARNING) if p.code == OVERRIDES_ACCESS else p for p in problems)
    unsplit = Draft(changes, after, problems, ())
    if unsplit.errors or not changes:
        return unsplit
    parts = (changes,) if whole else tuple(split_changes(before, changes, max_bytes))
    _check_parts(before, parts, max_bytes)
    return replace(unsplit, parts=parts)


def make_small_draft(
    before: Document, order: EditOrder, changes: Changes, context: ValidationContext, *, stored: bool = False
) -> Draft | None:
    """Return the same result as `make_draft`, but validate only the few affected sections.

    Returns None if those sections are not sufficient, or if the changes might not fit into one edit.
    """
    if not is_small_change(changes):
        return None
    changes = _effective_changes(before, changes)
    after = _apply_changes(before, changes)
    try:
        text = context.texts(before)
    except UsageError:
        return None
    excerpt = sections_to_check(context.models(before, order), text, before, after, changes)
    if excerpt is None or edit_bytes(changes) > limit("edit_bytes") // 8:  # leave room for the longest context and reason
        return None
    problems = (*check_affected_sections(excerpt, context.hosts), *_portal_problems(before, after, changes, context))
    if stored:
        problems = _downgrade_for_stored(problems)
    return Draft(changes, after, problems, (changes,) if changes and not has_errors([*problems]) else (), excerpt)


def _effective_changes(before: Document, changes: Changes, *, whole: bool = False) -> Changes:
    """Return the changes in canonical form. Changes that have no effect are dropped, unless `whole` is set."""
    values = canonical_document({key: value for key, value in changes.items() if value is not None and in_document(key)})
    changes = {key: values.get(key) if in_document(key) else value for key, value in changes.items()}
    return {key: value for key, value in changes.items() if whole or not in_document(key) or before.get(key) != value}


def _downgrade_for_stored(problems: tuple[Finding, ...]) -> tuple[Finding, ...]:
    return tuple(p._replace(severity=Severity.WARNING) if p.code == DETECTED_INSTEAD else p for p in problems)


def summarize_draft(before: Document, validated: Draft, context: ValidationContext) -> DraftSummary:
    """Compute the digests, warnings, diff and LUN changes that result from a draft."""
    _, expected = expected_nodes(validated.excerpt.new if validated.excerpt else context.models(validated.after, {}), context.members)
    old, new = map(context.texts.by_section, (before, validated.after))
    previous = {key: before[key] for key in validated.changes if key in before}
    warnings = (
        *with_suggestions(validated.problems, context.hosts),
        *(problem for problem in expected if problem.key in validated.changes),
        *(check_unseen_luns(before, validated.after, context.hosts) if len(previous) < len(validated.changes) else ()),
    )
    entries = sorted(key for key in validated.changes if key.startswith((WWID_PREFIX, STORAGE_PREFIX)))
    return DraftSummary(
        text_digest(new.joined),
        text_digest(validated.after.get(OVERRIDES, {}).get("text", "")),
        findings_with_aliases(warnings, before, validated.after),
        edit_diff(old, new, validated.changes),
        lun_changes(previous, validated.after),
        added=tuple(key for key in entries if key in validated.after and key not in before),
        removed=tuple(key for key in entries if key not in validated.after),
    )


def _portal_problems(before: Document, after: Document, changes: Changes, context: ValidationContext) -> list[Finding]:
    """Report portals that nodes will not log in to, and portals that they will stay logged in to."""
    if not any("portals" in document.get(key, ()) for key in changes for document in (before, after)):
        return []
    old, new = _storage_model(before), _storage_model(after)
    written = [storage for storage in new.storages.values() if STORAGE_PREFIX + storage.id in changes]
    pending = (
        check_unapproved_portals(old, written, context.members, context.portals, admin=context.admin) if context.portals is not None else ()
    )
    return [*pending, *check_leftover_sessions(old, new, context.members)]


def _storage_model(document: Document) -> Model:
    return build_model({key: value for key, value in document.items() if key.startswith(STORAGE_PREFIX)}, {})


def _apply_changes(document: Document, changes: Changes) -> Document:
    after = dict(document)
    for key, value in changes.items():
        if value is None:
            after.pop(key, None)
        elif in_document(key):
            after[key] = value
    return after


def _check_parts(before: Document, parts: Collection[Changes], max_bytes: int) -> None:
    """Raise `IndivisibleEditError` unless every part leaves a valid configuration. A node applies each part until it receives the next."""
    if len(parts) == 1:
        return
    models = ModelCache()  # each step is validated against the previous one
    steps: Mapping[int, Document] = dict(enumerate(accumulate(parts, _apply_changes, initial=before)))
    for (_, old), (number, new) in pairwise(steps.items()):
        errors = [problem for problem in check_edit(old, new, NO_HOST_FACTS, models) if problem.severity is Severity.ERROR]
        if errors and number < len(parts):
            raise IndivisibleEditError({errors[0].key}, sum(map(edit_bytes, parts)), max_bytes)
