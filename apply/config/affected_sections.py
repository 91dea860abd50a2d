"""The few sections that have a say in a change of a few LUNs or storages: what the change does to them, it does to the whole document.

A LUN's section means the same whatever other LUNs there are, unless they compete for a name; then there is no excerpt. What an excerpt
lacks may be a problem in it, but the same one before and after the change.
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from apply.config.model import Model, build
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document

FEW = 64
"""The most sections of an excerpt that change, and the most that are there for them: it is made on the event loop."""


class Excerpt(NamedTuple):
    """The same sections of two documents, and their models, in which the order of edits has no say."""

    before: Document
    after: Document
    old: Model
    new: Model


def excerpt(model: Model, before: Document, after: Document, changed: Collection[str]) -> Excerpt | None:
    """The excerpt of two documents that differ in the keys `changed` at most; None if there is none. `model` is that of `before`."""
    if not are_few(changed) or have_rivals(model, before, after, changed):
        return None
    if any(key.startswith(STORAGE_PREFIX) for key in changed):
        if model.by_order or len(model.storages) > FEW:
            return None
        beside = {*_storages_and_luns(model, after, changed)}
    else:
        switched = {key.removeprefix(WWID_PREFIX) for key in changed if _said(before, key, "disable") != _said(after, key, "disable")}
        beside = {*_storages_on(model, switched)} if switched else set()
    if len(beside) > FEW:
        return None
    # Removals are told in the order of the document.
    own = sorted(changed) if sum(key not in after for key in changed) < 2 else [*filter(changed.__contains__, before), *changed]
    keys = (DEFAULTS, OVERRIDES, *own, *beside)
    first, second = ({key: document[key] for key in keys if key in document} for document in (before, after))
    old, new = build(first, {}, model.level), build(second, {}, model.level)
    return None if old.by_order or new.by_order else Excerpt(first, second, old, new)


def are_few(changed: Collection[str]) -> bool:
    """Whether these keys are those of a few LUNs and storages: the other sections bear on all LUNs."""
    return len(changed) <= FEW and all(key.startswith((WWID_PREFIX, STORAGE_PREFIX)) for key in changed)


def have_rivals(model: Model, before: Document, after: Document, changed: Collection[str]) -> bool:
    """Whether a LUN that changes may compete for a name with one that does not, before or after. `model` is that of `before`."""
    keys = [key for key in changed if key.startswith(WWID_PREFIX)]
    if not model.by_order:  # none did
        keys = [key for key in keys if key in after and _said(before, key, "alias") != _said(after, key, "alias")]
    if not keys:
        return False
    names = {key.removeprefix(WWID_PREFIX) for key in keys}
    names |= {document[key]["alias"] for key in keys for document in (before, after) if "alias" in document.get(key, ())}
    small = {WWID_PREFIX + name.lower() for name in names}
    return any(key not in changed for key, options in before.items() if options.get("alias") in names or key.lower() in small)


def _said(document: Document, key: str, option: str) -> tuple[bool, str | None]:
    """Whether there is such a section, and its value of the option."""
    return key in document, document.get(key, {}).get(option)


def _storages_and_luns(model: Model, after: Document, changed: Collection[str]) -> Iterator[str]:
    """The keys of all storages, and of the LUNs that they name before or after."""
    written = build({key: after[key] for key in changed if key in after}, {})
    for storage in (*model.storages.values(), *written.storages.values()):
        yield STORAGE_PREFIX + storage.id
        volume = storage.options.get("base", "").partition(":")[2]
        yield from (WWID_PREFIX + wwid for wwid in (volume, *(storage.wwids or ())) if wwid)


def _storages_on(model: Model, wwids: Collection[str]) -> Iterator[str]:
    """The keys of the storages that name one of these LUNs, and of all below them."""
    seen = set()
    for name, storage in model.storages.items():
        if (storage.base and storage.base[1] in wwids) or (storage.wwids and not storage.wwids.isdisjoint(wwids)):
            while name in model.storages and name not in seen:
                seen.add(name)
                yield STORAGE_PREFIX + name
                name = model.storages[name].options.get("base", "").partition(":")[0]
