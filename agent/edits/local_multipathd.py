"""What this node's own multipathd goes by: for judging an edit by it, and for saying what it changes."""

from collections.abc import Mapping, Sequence
from functools import cached_property

from apply.config.host_facts import Array
from apply.multipathd.topology import Live
from apply.syntax.effective_value import chosen, set_for_array
from apply.syntax.reader import NOTHING

_NO_PATH = "##"
"""What the daemon prints for a map without paths."""


class OwnDaemon:
    """One reading of the daemon, or none; what costs time is worked out when somebody asks."""

    def __init__(self, live: Live | None) -> None:
        self.live = live
        self._config = live.config if live is not None else NOTHING

    def kind_of(self, wwid: str) -> tuple[str, str] | None:
        """Vendor and product of a LUN that is here."""
        return self._kinds.get(wwid)

    @cached_property
    def _kinds(self) -> Mapping[str, tuple[str, str]]:
        if self.live is None:
            return {}
        found = {wwid: (seen.vendor, seen.product) for wwid, seen in self.live.seen.items()}
        found |= {wwid: (each.vend.strip(), each.prod.strip()) for wwid, each in self.live.maps.items()}
        return {wwid: kind for wwid, kind in found.items() if all(kind) and _NO_PATH not in kind}

    @cached_property
    def arrays(self) -> Sequence[Array]:
        """The kinds of arrays that are here, by name."""
        maps = self.live.maps if self.live is not None else {}
        alua = {self._kinds[wwid] for wwid, found in maps.items() if "alua" in found.hwhandler.split()}
        return [Array(*kind, set_for_array(self._config, *kind), kind in alua) for kind in sorted({*self._kinds.values()})]

    @cached_property
    def _luns(self) -> Mapping[str, Mapping[str, str]]:
        return self._config.luns()

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        """What holds for a LUN, keyword to value; None if it is not here."""
        kind = self.kind_of(wwid)
        if kind is None:
            return None
        array = next(array for array in self.arrays if (array.vendor, array.product) == kind)
        return chosen(self._config, array.settings, self._luns.get(wwid, {}))
