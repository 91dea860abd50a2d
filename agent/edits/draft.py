"""What an edit would make of the documents: checked, and cut into parts if it is too large for one edit.

Nothing here asks the node anything: a large draft is worked out on a thread of its own, from what does not change meanwhile.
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
    """What a draft is judged by."""

    hosts: Hosts
    models: Build
    texts: SharedTexts
    """The canonical text of a document."""
    members: Collection[str]
    portals: Allowed | None = None
    """Where the writing node may log in, if that is known."""
    admin: bool = False
    """Whether it is an admin."""


@dataclass(frozen=True, slots=True)
class Draft:
    """The changes that are left to make, and what comes of them."""

    changes: Changes
    after: Document
    """Both documents as they would be, by key."""
    problems: tuple[Problem, ...]
    parts: tuple[Changes, ...]
    """The edits that make it; none if nothing changes, or if it must be refused."""
    excerpt: Excerpt | None = None
    """The sections by which it was judged, if those were not all."""

    @property
    def errors(self) -> list[Problem]:
        """Why it must be refused."""
        return [problem for problem in self.problems if problem.severity is Severity.ERROR]


@dataclass(frozen=True, slots=True)
class Outcome:
    """What people are told of a draft."""

    digest: str
    overrides_digest: str
    warnings: tuple[Problem, ...]
    diff: str
    luns: tuple[LunChange, ...]


def draft(before: Document, changes: Changes, known: Known, most: int, *, whole: bool = False, stored: bool = False) -> Draft:
    """Judge changes of the documents. `most` bytes of them fit into one edit.

    `whole`: all of them are made, in one edit, even where nothing changes. `stored`: these values were stored once; of an option that does
    nothing it is told then, and nothing is refused for it. Raises UsageError if they cannot be made at all.
    """
    changes = _left(before, changes, whole=whole)
    after = _changed(before, changes)
    problems = (*check_edit(before, after, known.hosts, known.models), *_of_portals(before, after, changes, known))
    if stored:
        problems = _as_stored(problems)
    if stored and whole:  # one side of a conflict: it may be in force, and the conflict must be able to end
        problems = tuple(replace(p, severity=Severity.WARNING) if p.code == OVERRIDES_ACCESS else p for p in problems)
    found = Draft(changes, after, problems, ())
    if found.errors or not changes:
        return found
    parts = (changes,) if whole else tuple(in_parts(before, changes, most))
    _check_parts(before, parts, most)
    return replace(found, parts=parts)


def small_draft(before: Document, order: Order, changes: Changes, known: Known, *, stored: bool = False) -> Draft | None:
    """What `draft` gives, at the cost of the few sections that change; None if it cannot be told by them, or may not fit into one edit."""
    if not are_few(changes):
        return None
    changes = _left(before, changes)
    after = _changed(before, changes)
    try:
        text = known.texts(before)
    except UsageError:
        return None
    part = enough_to_check(known.models(before, order), text, before, after, changes)
    if part is None or edit_bytes(changes) > limit("edit_bytes") // 8:  # the rest holds the longest context and reason
        return None
    problems = (*check_excerpt(part, known.hosts), *_of_portals(before, after, changes, known))
    if stored:
        problems = _as_stored(problems)
    return Draft(changes, after, problems, (changes,) if changes and not refused([*problems]) else (), part)


def _left(before: Document, changes: Changes, *, whole: bool = False) -> Changes:
    """The changes as they are stored; without those that change nothing, unless they are made `whole`."""
    values = canonical({key: value for key, value in changes.items() if value is not None and in_document(key)})
    changes = {key: values.get(key) if in_document(key) else value for key, value in changes.items()}
    return {key: value for key, value in changes.items() if whole or not in_document(key) or before.get(key) != value}


def _as_stored(problems: tuple[Problem, ...]) -> tuple[Problem, ...]:
    return tuple(replace(p, severity=Severity.WARNING) if p.code == DETECTED_INSTEAD else p for p in problems)


def outcome(before: Document, made: Draft, known: Known) -> Outcome:
    """What comes of a draft."""
    _, expected = expected_nodes(made.excerpt.new if made.excerpt else known.models(made.after, {}), known.members)
    old, new = map(known.texts.by_section, (before, made.after))
    had = {key: before[key] for key in made.changes if key in before}
    return Outcome(
        text_digest(new.whole),
        text_digest(made.after.get(OVERRIDES, {}).get("text", "")),
        (
            *with_suggestions(made.problems, made.after, known.hosts),
            *(problem for problem in expected if problem.key in made.changes),
            *(nobody_sees(before, made.after, known.hosts) if len(had) < len(made.changes) else ()),
        ),
        difference(old, new, made.changes),
        lun_changes(had, made.after),
    )


def _of_portals(before: Document, after: Document, changes: Changes, known: Known) -> list[Problem]:
    """Where nodes will not log in, and where they stay logged in."""
    if not any("portals" in document.get(key, ()) for key in changes for document in (before, after)):
        return []
    old, new = _storages(before), _storages(after)
    written = [storage for storage in new.storages.values() if STORAGE_PREFIX + storage.id in changes]
    waits = waiting(old, written, known.members, known.portals, admin=known.admin) if known.portals is not None else ()
    return [*waits, *left_behind(old, new, known.members)]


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
    """Every part must leave a valid configuration: whoever has not got the next one yet goes by it. Raises Indivisible."""
    if len(parts) == 1:
        return
    models = SharedModels()  # each step is judged beside the one before
    steps: Mapping[int, Document] = dict(enumerate(accumulate(parts, _changed, initial=before)))
    for (_, old), (number, new) in pairwise(steps.items()):
        errors = [problem for problem in check_edit(old, new, NOBODY, models) if problem.severity is Severity.ERROR]
        if errors and number < len(parts):
            raise Indivisible({errors[0].key}, sum(map(edit_bytes, parts)), most)
