"""The subset of a document that is affected by a change to a few LUNs or storages.

The change has the same effect on this subset as on the whole document, so only the subset needs to be validated and rebuilt. A
LUN's section is independent of other LUNs unless they compete for a name, in which case no subset is returned. Omitted sections may
cause problems in the subset, but those are the same before and after the change.
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from apply.config.model import Model, build
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document

FEW = 64
"""The maximum number of changed sections, and of related sections. It is small because the subset is built on the event loop."""


class Excerpt(NamedTuple):
    """The same sections of two documents, with their models. Neither model depends on the order of edits."""

    before: Document
    after: Document
    old: Model
    new: Model


def excerpt(model: Model, before: Document, after: Document, changed: Collection[str]) -> Excerpt | None:
    """Return the affected sections of two documents that differ at most in the keys `changed`, or None if no subset suffices.

    `model` is the model of `before`.
    """
    if not are_few(changed) or have_rivals(model, before, after, changed):
        return None
    if any(key.startswith(STORAGE_PREFIX) for key in changed):
        if model.by_order or len(model.storages) > FEW:
            return None
        related = {*_storages_and_luns(model, after, changed)}
    else:
        toggled = {key.removeprefix(WWID_PREFIX) for key in changed if _said(before, key, "disable") != _said(after, key, "disable")}
        related = {*_storages_on(model, toggled)} if toggled else set()
    if len(related) > FEW:
        return None
    # Removals are reported in document order.
    edited = sorted(changed) if sum(key not in after for key in changed) < 2 else [*filter(changed.__contains__, before), *changed]
    keys = (DEFAULTS, OVERRIDES, *edited, *related)
    first, second = ({key: document[key] for key in keys if key in document} for document in (before, after))
    old, new = build(first, {}, model.level), build(second, {}, model.level)
    return None if old.by_order or new.by_order else Excerpt(first, second, old, new)


def are_few(changed: Collection[str]) -> bool:
    """Return whether only a few LUN and storage sections changed. Any other section affects all LUNs."""
    return len(changed) <= FEW and all(key.startswith((WWID_PREFIX, STORAGE_PREFIX)) for key in changed)


def have_rivals(model: Model, before: Document, after: Document, changed: Collection[str]) -> bool:
    """Return whether a changed LUN may compete for a name with an unchanged one, before or after. `model` is that of `before`."""
    keys = [key for key in changed if key.startswith(WWID_PREFIX)]
    if not model.by_order:  # there was no name clash before
        keys = [key for key in keys if key in after and _said(before, key, "alias") != _said(after, key, "alias")]
    if not keys:
        return False
    names = {key.removeprefix(WWID_PREFIX) for key in keys}
    names |= {document[key]["alias"] for key in keys for document in (before, after) if "alias" in document.get(key, ())}
    lowercase_keys = {WWID_PREFIX + name.lower() for name in names}
    return any(key not in changed for key, options in before.items() if options.get("alias") in names or key.lower() in lowercase_keys)


def _said(document: Document, key: str, option: str) -> tuple[bool, str | None]:
    """Return whether the section exists, and its value of `option`."""
    return key in document, document.get(key, {}).get(option)


def _storages_and_luns(model: Model, after: Document, changed: Collection[str]) -> Iterator[str]:
    """Yield the keys of all storages, and of the LUNs that they refer to before or after the change."""
    written = build({key: after[key] for key in changed if key in after}, {})
    for storage in (*model.storages.values(), *written.storages.values()):
        yield STORAGE_PREFIX + storage.id
        volume = storage.options.get("base", "").partition(":")[2]
        yield from (WWID_PREFIX + wwid for wwid in (volume, *(storage.wwids or ())) if wwid)


def _storages_on(model: Model, wwids: Collection[str]) -> Iterator[str]:
    """Yield the keys of the storages that refer to one of these LUNs, and of all their bases."""
    visited = set()
    for name, storage in model.storages.items():
        if (storage.base and storage.base[1] in wwids) or (storage.wwids and not storage.wwids.isdisjoint(wwids)):
            while name in model.storages and name not in visited:
                visited.add(name)
                yield STORAGE_PREFIX + name
                name = model.storages[name].options.get("base", "").partition(":")[0]
