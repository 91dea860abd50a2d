"""The subset of a document that is affected by a change to a few LUNs or storages.

The change has the same effect on this subset as on the whole document, so only the subset needs to be validated and rebuilt. A
LUN's section is independent of other LUNs unless they compete for a name, in which case no subset is returned. Omitted sections may
cause problems in the subset, but those are the same before and after the change.
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from apply.config.model import Model, build_model
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document

MAX_AFFECTED_SECTIONS = 64
"""The maximum number of changed sections, and of related sections. It is small because the subset is built on the event loop."""


class AffectedSections(NamedTuple):
    """The same sections of two documents, with their models. Neither model depends on the order of edits."""

    before: Document
    after: Document
    old: Model
    new: Model


def find_affected_sections(model: Model, before: Document, after: Document, changed: Collection[str]) -> AffectedSections | None:
    """Return the affected sections of two documents that differ at most in the keys `changed`, or None if no subset suffices.

    `model` is the model of `before`.
    """
    if not is_small_change(changed) or may_clash_on_name(model, before, after, changed):
        return None
    if any(key.startswith(STORAGE_PREFIX) for key in changed):
        if model.order_dependent or len(model.storages) > MAX_AFFECTED_SECTIONS:
            return None
        related = {*_storages_and_luns(model, after, changed)}
    else:
        toggled = {
            key.removeprefix(WWID_PREFIX)
            for key in changed
            if _option_state(before, key, "disable") != _option_state(after, key, "disable")
        }
        related = {*_storages_using(model, toggled)} if toggled else set()
    if len(related) > MAX_AFFECTED_SECTIONS:
        return None
    # Removals are reported in document order.
    edited = sorted(changed) if sum(key not in after for key in changed) < 2 else [*filter(changed.__contains__, before), *changed]
    keys = (DEFAULTS, OVERRIDES, *edited, *related)
    first, second = ({key: document[key] for key in keys if key in document} for document in (before, after))
    old, new = build_model(first, {}, model.level), build_model(second, {}, model.level)
    return None if old.order_dependent or new.order_dependent else AffectedSections(first, second, old, new)


def is_small_change(changed: Collection[str]) -> bool:
    """Return whether only a few LUN and storage sections changed. Any other section affects all LUNs."""
    return len(changed) <= MAX_AFFECTED_SECTIONS and all(key.startswith((WWID_PREFIX, STORAGE_PREFIX)) for key in changed)


def may_clash_on_name(model: Model, before: Document, after: Document, changed: Collection[str]) -> bool:
    """Return whether a changed LUN may compete for a name with an unchanged one, before or after. `model` is that of `before`."""
    keys = [key for key in changed if key.startswith(WWID_PREFIX)]
    if not model.order_dependent:  # there was no name clash before
        keys = [key for key in keys if key in after and _option_state(before, key, "alias") != _option_state(after, key, "alias")]
    if not keys:
        return False
    names = {key.removeprefix(WWID_PREFIX) for key in keys}
    names |= {document[key]["alias"] for key in keys for document in (before, after) if "alias" in document.get(key, ())}
    lowercase_keys = {WWID_PREFIX + name.lower() for name in names}
    return any(key not in changed for key, options in before.items() if options.get("alias") in names or key.lower() in lowercase_keys)


def _option_state(document: Document, key: str, option: str) -> tuple[bool, str | None]:
    """Return whether the section exists, and its value of `option`."""
    return key in document, document.get(key, {}).get(option)


def _storages_and_luns(model: Model, after: Document, changed: Collection[str]) -> Iterator[str]:
    """Yield the keys of all storages, and of the LUNs that they refer to before or after the change."""
    written = build_model({key: after[key] for key in changed if key in after}, {})
    for storage in (*model.storages.values(), *written.storages.values()):
        yield STORAGE_PREFIX + storage.id
        volume = storage.options.get("base", "").partition(":")[2]
        yield from (WWID_PREFIX + wwid for wwid in (volume, *(storage.wwids or ())) if wwid)


def _storages_using(model: Model, wwids: Collection[str]) -> Iterator[str]:
    """Yield the keys of the storages that refer to one of these LUNs, and of all their bases."""
    visited = set()
    for name, storage in model.storages.items():
        if (storage.base and storage.base[1] in wwids) or (storage.wwids and not storage.wwids.isdisjoint(wwids)):
            while name in model.storages and name not in visited:
                visited.add(name)
                yield STORAGE_PREFIX + name
                name = model.storages[name].options.get("base", "").partition(":")[0]
