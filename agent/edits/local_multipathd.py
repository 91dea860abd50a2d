"""The settings in effect in this node's multipathd, used to validate an edit and to describe what it changes."""

from collections.abc import Mapping, Sequence
from functools import cached_property

from apply.config.host_facts import Array
from apply.multipathd.topology import Live
from apply.syntax.effective_value import chosen, set_for_array
from apply.syntax.reader import NOTHING

_NO_PATH = "##"
"""The vendor or product that multipathd prints for a map without paths."""


class OwnDaemon:
    """Queries on one snapshot of multipathd, or on None if there is no snapshot. Expensive results are computed on first use."""

    def __init__(self, live: Live | None) -> None:
        self.live = live
        self._config = live.config if live is not None else NOTHING

    def kind_of(self, wwid: str) -> tuple[str, str] | None:
        """Return the vendor and product of a LUN on this node."""
        return self._kinds.get(wwid)

    @cached_property
    def _kinds(self) -> Mapping[str, tuple[str, str]]:
        if self.live is None:
            return {}
        models = {wwid: (lun.vendor, lun.product) for wwid, lun in self.live.seen.items()}
        models |= {wwid: (mpath.vend.strip(), mpath.prod.strip()) for wwid, mpath in self.live.maps.items()}
        return {wwid: model for wwid, model in models.items() if all(model) and _NO_PATH not in model}

    @cached_property
    def arrays(self) -> Sequence[Array]:
        """The array models that are attached to this node, sorted by vendor and product."""
        maps = self.live.maps if self.live is not None else {}
        alua = {self._kinds[wwid] for wwid, mpath in maps.items() if "alua" in mpath.hwhandler.split()}
        return [Array(*model, set_for_array(self._config, *model), model in alua) for model in sorted({*self._kinds.values()})]

    @cached_property
    def _luns(self) -> Mapping[str, Mapping[str, str]]:
        return self._config.luns()

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        """Return the effective value of each keyword for a LUN, or None if the LUN is not on this node."""
        model = self.kind_of(wwid)
        if model is None:
            return None
        array = next(array for array in self.arrays if (array.vendor, array.product) == model)
        return chosen(self._config, array.settings, self._luns.get(wwid, {}))
