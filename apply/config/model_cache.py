"""Incremental model building: the sections that a change affects, and a cache of models that rebuilds only those.

A change to a few LUNs or storages has the same effect on the affected sections as on the whole document, so only they need to be
validated and rebuilt. A LUN's section is independent of other LUNs unless they compete for a name, in which case no subset is
returned. Omitted sections may cause problems in the subset, but those are the same before and after the change.

One `ModelCache` is shared by the code that validates edits, shows the configuration and applies it.
"""

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from typing import NamedTuple

from apply.config.model import EditOrder, Model, build_model
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Document, changed_keys
from store.replica.feature_level import FIRST_LEVEL

MAX_AFFECTED_SECTIONS = 64
"""The maximum number of changed sections, and of related sections. It is small because the subset is built on the event loop."""

ModelBuilder = Callable[[Document, EditOrder], Model]
"""`build_model`, or an equivalent callable."""
MODEL_CACHE_SIZE = 2
"""The number of cached models: one for the current document, and one for the result of a proposed edit."""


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


class _CacheEntry(NamedTuple):
    document: Document
    order: EditOrder
    model: Model

    def matches(self, document: Document, order: EditOrder) -> bool:
        """Return whether `build_model` would produce the cached model. For most documents the order is irrelevant."""
        return (self.document is document or self.document == document) and (not self.model.order_dependent or self.order == order)

    def patched(self, document: Document, order: EditOrder, changed: set[str]) -> Model | None:
        """Return the patched model if only a few sections changed and the problems stay the same. Otherwise return None."""
        if self.model.order_dependent and not changed_keys(self.order, order) <= changed:
            return None
        affected = find_affected_sections(self.model, self.document, document, changed)
        if affected is None or affected.old.problems != affected.new.problems:
            return None
        luns = {**self.model.luns, **{wwid: lun for wwid, lun in affected.new.luns.items() if WWID_PREFIX + wwid in changed}}
        for wwid in affected.old.luns.keys() - affected.new.luns.keys():
            del luns[wwid]
        if affected.new.luns.keys() - affected.old.luns.keys():
            luns = {wwid: luns[wwid] for wwid in sorted(luns)}
        storages = self.model.storages if all(key.startswith(WWID_PREFIX) for key in changed) else affected.new.storages
        return replace(self.model, luns=luns, storages=storages, empty=affected.new.empty and not any(lun.enabled for lun in luns.values()))

    def rebuilt(self, document: Document, order: EditOrder, changed: set[str]) -> Model:
        """Build the model of any other document, reusing the LUNs that cannot have changed."""
        old = self.model
        reusable = {}
        if not (old.order_dependent or DEFAULTS in changed or may_clash_on_name(old, self.document, document, changed)):
            stale = changed.union(problem.key for problem in old.problems)
            reusable = {key: lun for wwid, lun in old.luns.items() if (key := WWID_PREFIX + wwid) not in stale}
        rest = {key: options for key, options in document.items() if key not in reusable}
        new = build_model(rest, order, old.level, {lun.wwid: lun for lun in reusable.values()})
        luns = {
            wwid: previous if (previous := old.luns.get(wwid, lun)) is lun or previous == lun else lun for wwid, lun in new.luns.items()
        }
        return replace(new, luns=luns)


class ModelCache:
    """A thread-safe replacement for `build_model` that starts from the most recent documents, which must not be mutated.

    Only changed sections are built. A `Lun` whose section and meaning are unchanged remains the same object. `level` returns the
    cluster's feature level, which is used for all models.
    """

    def __init__(self, level: Callable[[], int] = lambda: FIRST_LEVEL) -> None:
        self._level = level
        self._entries: list[_CacheEntry] = []

    def __call__(self, document: Document, order: EditOrder) -> Model:
        level = self._level()
        entries = [entry for entry in self._entries if entry.model.level == level]
        model = next((entry.model for entry in entries if entry.matches(document, order)), None)
        if model is None and entries:
            changed = changed_keys(entries[0].document, document)
            if len(changed) > 1 and len(other := changed_keys(entries[-1].document, document)) < len(changed):  # a draft was discarded
                entries, changed = entries[::-1], other
            model = entries[0].patched(document, order, changed) or entries[0].rebuilt(document, order, changed)
        model = model or build_model(document, order, level)
        self._entries = [_CacheEntry(document, order, model), *(entry for entry in entries if entry.model is not model)][:MODEL_CACHE_SIZE]
        return model
