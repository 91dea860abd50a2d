"""One typed model of a document for all who need it: whoever judges an edit, shows the configuration, or applies it."""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from apply.config.affected_sections import excerpt, have_rivals
from apply.config.model import Model, Order, build
from store.document import DEFAULTS, WWID_PREFIX, Document, differing
from store.replica.feature_level import FIRST

Build = Callable[[Document, Order], Model]
"""`build`, or what gives the same."""
KEPT = 2
"""How many models are held: of the document as it is, and as an edit would make it."""


class _Made(NamedTuple):
    document: Document
    order: Order
    model: Model

    def is_of(self, document: Document, order: Order) -> bool:
        """Whether `build` would make the same model. Most documents have nothing for the order to decide."""
        return (self.document is document or self.document == document) and (not self.model.by_order or self.order == order)

    def patched(self, document: Document, order: Order, changed: set[str]) -> Model | None:
        """The model of a document in which a few sections changed, and no problem comes or goes; None for any other."""
        if self.model.by_order and not differing(self.order, order) <= changed:
            return None
        part = excerpt(self.model, self.document, document, changed)
        if part is None or part.old.problems != part.new.problems:
            return None
        luns = {**self.model.luns, **{wwid: lun for wwid, lun in part.new.luns.items() if WWID_PREFIX + wwid in changed}}
        for wwid in part.old.luns.keys() - part.new.luns.keys():
            del luns[wwid]
        if part.new.luns.keys() - part.old.luns.keys():
            luns = {wwid: luns[wwid] for wwid in sorted(luns)}
        storages = self.model.storages if all(key.startswith(WWID_PREFIX) for key in changed) else part.new.storages
        return replace(self.model, luns=luns, storages=storages, empty=part.new.empty and not any(lun.enabled for lun in luns.values()))

    def rebuilt(self, document: Document, order: Order, changed: set[str]) -> Model:
        """The model of any other document."""
        old = self.model
        settled = {}
        if not (old.by_order or DEFAULTS in changed or have_rivals(old, self.document, document, changed)):
            anew = changed.union(problem.key for problem in old.problems)
            settled = {key: lun for wwid, lun in old.luns.items() if (key := WWID_PREFIX + wwid) not in anew}
        rest = {key: options for key, options in document.items() if key not in settled}
        new = build(rest, order, old.level, {lun.wwid: lun for lun in settled.values()})
        luns = {wwid: had if (had := old.luns.get(wwid, lun)) is lun or had == lun else lun for wwid, lun in new.luns.items()}
        return replace(new, luns=luns)


class SharedModels:
    """Does what `build` does, from the last documents that were asked for, on any thread. They must not be changed.

    Only what changed is built, and a `Lun` whose section and meaning did not change stays the same object.
    `level` tells the cluster's feature level, at which all of them are.
    """

    def __init__(self, level: Callable[[], int] = lambda: FIRST) -> None:
        self._level = level
        self._made: list[_Made] = []

    def __call__(self, document: Document, order: Order) -> Model:
        level = self._level()
        held = [made for made in self._made if made.model.level == level]
        model = next((made.model for made in held if made.is_of(document, order)), None)
        if model is None and held:
            changed = differing(held[0].document, document)
            if len(changed) > 1 and len(other := differing(held[-1].document, document)) < len(changed):  # a draft came to nothing
                held, changed = held[::-1], other
            model = held[0].patched(document, order, changed) or held[0].rebuilt(document, order, changed)
        model = model or build(document, order, level)
        self._made = [_Made(document, order, model), *(made for made in held if made.model is not model)][:KEPT]
        return model
