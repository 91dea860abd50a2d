"""The settings in effect in this node's multipathd, used to validate an edit and to describe what it changes."""

from collections.abc import Mapping, Sequence
from functools import cached_property

from apply.config.host_facts import ArrayModel
from apply.multipathd.topology import DaemonSnapshot
from apply.syntax.effective_value import array_settings, effective_lun_settings
from apply.syntax.reader import EMPTY_CONF

_NO_PATH = "##"
"""The vendor or product that multipathd prints for a map without paths."""


class LocalMultipathd:
    """Queries on one snapshot of multipathd, or on None if there is no snapshot. Expensive results are computed on first use."""

    def __init__(self, snapshot: DaemonSnapshot | None) -> None:
        self.snapshot = snapshot
        self._config = snapshot.config if snapshot is not None else EMPTY_CONF

    def array_model_of(self, wwid: str) -> tuple[str, str] | None:
        """Return the vendor and product of a LUN on this node."""
        return self._array_models.get(wwid)

    @cached_property
    def _array_models(self) -> Mapping[str, tuple[str, str]]:
        if self.snapshot is None:
            return {}
        models = {wwid: (lun.vendor, lun.product) for wwid, lun in self.snapshot.lun_paths.items()}
        models |= {wwid: (mpath.vend.strip(), mpath.prod.strip()) for wwid, mpath in self.snapshot.maps.items()}
        return {wwid: model for wwid, model in models.items() if all(model) and _NO_PATH not in model}

    @cached_property
    def arrays(self) -> Sequence[ArrayModel]:
        """The array models that are attached to this node, sorted by vendor and product."""
        maps = self.snapshot.maps if self.snapshot is not None else {}
        alua = {self._array_models[wwid] for wwid, mpath in maps.items() if "alua" in mpath.hwhandler.split()}
        return [ArrayModel(*model, array_settings(self._config, *model), model in alua) for model in sorted({*self._array_models.values()})]

    @cached_property
    def _luns(self) -> Mapping[str, Mapping[str, str]]:
        return self._config.luns()

    def effective_settings(self, wwid: str) -> Mapping[str, str] | None:
        """Return the effective value of each keyword for a LUN, or None if the LUN is not on this node."""
        model = self.array_model_of(wwid)
        if model is None:
            return None
        array = next(array for array in self.arrays if (array.vendor, array.product) == model)
        return effective_lun_settings(self._config, array.settings, self._luns.get(wwid, {}))
