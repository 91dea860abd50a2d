"""An incremental cache of typed models, shared by the code that validates edits, shows the configuration and applies it."""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from apply.config.affected_sections import find_affected_sections, may_clash_on_name
from apply.config.model import EditOrder, Model, build_model
from store.document import DEFAULTS, WWID_PREFIX, Document, changed_keys
from store.replica.feature_level import FIRST_LEVEL

ModelBuilder = Callable[[Document, EditOrder], Model]
"""`build_model`, or an equivalent callable."""
MODEL_CACHE_SIZE = 2
"""The number of cached models: one for the current document, and one for the result of a proposed edit."""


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
