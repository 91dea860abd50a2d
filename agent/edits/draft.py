"""Drafts: proposed changes that have been validated and, if they are too large for one edit, split into parts.

This module does not access the running node. A large draft can therefore be computed in a worker thread, from immutable inputs.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from itertools import accumulate, pairwise

from agent.edits.diff import difference
from agent.edits.lun_changes import LunChange, lun_changes
from agent.view.config_text_cache import SharedTexts
from apply.config.affected_sections import Excerpt, are_few
from apply.config.checks.unseen_luns import nobody_sees, with_suggestions
from apply.config.checks.validate import canonical, check_edit, check_excerpt, enough_to_check, refused
from apply.config.expected_nodes import expected_nodes
from apply.config.host_facts import NOBODY, Hosts
from apply.config.login_portals import Allowed, left_behind, waiting
from apply.config.model import Model, Order, build
from apply.config.model_cache import Build, SharedModels
from apply.config.split_edit import Indivisible, edit_bytes, in_parts
from apply.options.problems import Problem
from store.codes.entry import Severity
from store.codes.settings import DETECTED_INSTEAD, OVERRIDES_ACCESS
from store.document import OVERRIDES, STORAGE_PREFIX, Changes, Document, in_document
from store.errors import UsageError
from store.limits import limit
from store.section_config import text_digest


@dataclass(frozen=True, slots=True)
class Known:
    """The facts about the cluster that a draft is validated against."""

    hosts: Hosts
    models: Build
    texts: SharedTexts
    """Returns the canonical text of a document."""
    members: Collection[str]
    portals: Allowed | None = None
    """The iSCSI portals that the writing node may log in to, if known."""
    admin: bool = False
    """Whether the writing node is an admin."""


@dataclass(frozen=True, slots=True)
class Draft:
    """The effective changes of a write and the result of validating them."""

    changes: Changes
    after: Document
    """The configuration and the overrides after the changes, by key."""
    problems: tuple[Problem, ...]
    parts: tuple[Changes, ...]
    """The changes of each edit to make. Empty if nothing changes or the draft has errors."""
    excerpt: Excerpt | None = None
    """The sections that were validated, or None if the whole configuration was."""

    @property
    def errors(self) -> list[Problem]:
        """The problems that cause the write to be rejected."""
        return [problem for problem in self.problems if problem.severity is Severity.ERROR]


@dataclass(frozen=True, slots=True)
class Outcome:
    """The effects of a draft, as reported to the user."""

    digest: str
    overrides_digest: str
    warnings: tuple[Problem, ...]
    diff: str
    luns: tuple[LunChange, ...]


def draft(before: Document, changes: Changes, known: Known, most: int, *, whole: bool = False, stored: bool = False) -> Draft:
    """Validate changes to the documents and split them into parts of at most `max_bytes` each.

    With `whole`, all changes are made in a single edit, including those that have no effect. `stored` means that the values were
    stored before, so an ineffective option causes a warning instead of an error. Raises UsageError if the changes cannot be made at
    all.
    """
    changes = _left(before, changes, whole=whole)
    after = _changed(before, changes)
    problems = (*check_edit(before, after, known.hosts, known.models), *_of_portals(before, after, changes, known))
    if stored:
        problems = _as_stored(problems)
    if stored and whole:  # one side of a conflict: it may already be in effect, and the conflict must remain resolvable
        problems = tuple(replace(p, severity=Severity.WARNING) if p.code == OVERRIDES_ACCESS else p for p in problems)
    unsplit = Draft(changes, after, problems, ())
    if unsplit.errors or not changes:
        return unsplit
    parts = (changes,) if whole else tuple(in_parts(before, changes, most))
    _check_parts(before, parts, most)
    return replace(unsplit, parts=parts)


def small_draft(before: Document, order: Order, changes: Changes, known: Known, *, stored: bool = False) -> Draft | None:
    """Return the same result as `make_draft`, but validate only the few affected sections.

    Returns None if those sections are not sufficient, or if the changes might not fit into one edit.
    """
    if not are_few(changes):
        return None
    changes = _left(before, changes)
    after = _changed(before, changes)
    try:
        text = known.texts(before)
    except UsageError:
        return None
    excerpt = enough_to_check(known.models(before, order), text, before, after, changes)
    if excerpt is None or edit_bytes(changes) > limit("edit_bytes") // 8:  # leave room for the longest context and reason
        return None
    problems = (*check_excerpt(excerpt, known.hosts), *_of_portals(before, after, changes, known))
    if stored:
        problems = _as_stored(problems)
    return Draft(changes, after, problems, (changes,) if changes and not refused([*problems]) else (), excerpt)


def _left(before: Document, changes: Changes, *, whole: bool = False) -> Changes:
    """Return the changes in canonical form. Changes that have no effect are dropped, unless `whole` is set."""
    values = canonical({key: value for key, value in changes.items() if value is not None and in_document(key)})
    changes = {key: values.get(key) if in_document(key) else value for key, value in changes.items()}
    return {key: value for key, value in changes.items() if whole or not in_document(key) or before.get(key) != value}


def _as_stored(problems: tuple[Problem, ...]) -> tuple[Problem, ...]:
    return tuple(replace(p, severity=Severity.WARNING) if p.code == DETECTED_INSTEAD else p for p in problems)


def outcome(before: Document, made: Draft, known: Known) -> Outcome:
    """Compute the digests, warnings, diff and LUN changes that result from a draft."""
    _, expected = expected_nodes(made.excerpt.new if made.excerpt else known.models(made.after, {}), known.members)
    old, new = map(known.texts.by_section, (before, made.after))
    previous = {key: before[key] for key in made.changes if key in before}
    return Outcome(
        text_digest(new.whole),
        text_digest(made.after.get(OVERRIDES, {}).get("text", "")),
        (
            *with_suggestions(made.problems, made.after, known.hosts),
            *(problem for problem in expected if problem.key in made.changes),
            *(nobody_sees(before, made.after, known.hosts) if len(previous) < len(made.changes) else ()),
        ),
        difference(old, new, made.changes),
        lun_changes(previous, made.after),
    )


def _of_portals(before: Document, after: Document, changes: Changes, known: Known) -> list[Problem]:
    """Report portals that nodes will not log in to, and portals that they will stay logged in to."""
    if not any("portals" in document.get(key, ()) for key in changes for document in (before, after)):
        return []
    old, new = _storages(before), _storages(after)
    written = [storage for storage in new.storages.values() if STORAGE_PREFIX + storage.id in changes]
    pending = waiting(old, written, known.members, known.portals, admin=known.admin) if known.portals is not None else ()
    return [*pending, *left_behind(old, new, known.members)]


def _storages(document: Document) -> Model:
    return build({key: value for key, value in document.items() if key.startswith(STORAGE_PREFIX)}, {})


def _changed(document: Document, changes: Changes) -> Document:
    after = dict(document)
    for key, value in changes.items():
        if value is None:
            after.pop(key, None)
        elif in_document(key):
            after[key] = value
    return after


def _check_parts(before: Document, parts: Collection[Changes], most: int) -> None:
    """Raise `Indivisible` unless every part leaves a valid configuration. A node applies each part until it receives the next."""
    if len(parts) == 1:
        return
    models = SharedModels()  # each step is validated against the previous one
    steps: Mapping[int, Document] = dict(enumerate(accumulate(parts, _changed, initial=before)))
    for (_, old), (number, new) in pairwise(steps.items()):
        errors = [problem for problem in check_edit(old, new, NOBODY, models) if problem.severity is Severity.ERROR]
        if errors and number < len(parts):
            raise Indivisible({errors[0].key}, sum(map(edit_bytes, parts)), most)
