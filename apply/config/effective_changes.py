"""What an edit or a new feature level makes of the LUNs, beside what multipathd goes by now."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any

from apply.config.checks.alua_autodetect import detects
from apply.config.defaults_placement import place, set_by
from apply.config.host_facts import Array, Hosts
from apply.config.model import Model
from apply.options.multipath import PER_MAP
from apply.syntax.reader import read
from apply.syntax.same_value import same_value
from store.limits import limit

_PER_MAP = frozenset(option.keyword for option in PER_MAP.values())


@dataclass(frozen=True, slots=True)
class Setting:
    """One option that becomes another: what holds `now`, None if this node cannot tell, and `then`."""

    option: str
    now: str | None
    then: str

    def __str__(self) -> str:
        return f"{self.option} {self.then}" + ("" if self.now is None else f" instead of {self.now or 'none'}")

    def json(self) -> dict[str, Any]:
        """As it stands in answers."""
        return {"option": self.option, "now": self.now, "then": self.then}


@dataclass(frozen=True, slots=True)
class Effect:
    """A LUN whose settings change."""

    wwid: str
    alias: str | None
    settings: Sequence[Setting]

    def __str__(self) -> str:
        return f"{self.alias or self.wwid}: {', '.join(map(str, self.settings))}"

    def json(self) -> dict[str, Any]:
        """As it stands in answers."""
        return {"wwid": self.wwid, "alias": self.alias, "settings": [setting.json() for setting in self.settings]}


def effects(before: Model, after: Model, hosts: Hosts) -> Iterator[Effect]:
    """The LUNs for which something else holds than now, by WWID. What the configuration says of them as before is not looked at.

    Of a LUN that is new, and not here, nobody can say that anything changes.
    """
    old, new = _Wanted(before), _Wanted(after)
    for wwid, lun in sorted(after.luns.items()):
        array = hosts.array_of(wwid) if lun.enabled else None
        had, wanted = old.of(wwid, array), new.of(wwid, array)
        changed = {keyword: value for keyword, value in sorted(wanted.items()) if had.get(keyword) != value}
        now = hosts.in_effect(wwid) if changed else None
        if now is None and wwid not in before.luns:
            continue
        settings = [
            Setting(keyword.replace("_", "-"), None if now is None else now.get(keyword, ""), value)
            for keyword, value in changed.items()
            if now is None or not same_value(keyword, value, now.get(keyword))
        ]
        if settings:
            yield Effect(wwid, lun.alias, settings)


class _Wanted:
    """What a configuration brings into effect for its LUNs."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._placed = place(model, model.defaults)
        taken = set_by(read(model.overrides))
        self._weak = {keyword: value for keyword, value in self._placed.defaults.items() if keyword in _PER_MAP and keyword not in taken}

    def of(self, wwid: str, array: Array | None) -> Mapping[str, str]:
        """Keyword to value. A mere default counts where the array is known, and has nothing of its own."""
        lun = self._model.luns.get(wwid)
        if lun is None or not lun.enabled:
            return {}
        if array is None:
            return {**self._placed.luns, **lun.options}
        weak = {keyword: value for keyword, value in self._weak.items() if keyword not in array.settings}
        detected = detects(self._model, array, lun.options) if array.alua else ()
        found = {**weak, **self._placed.luns, **lun.options}
        return {keyword: value for keyword, value in found.items() if keyword not in detected}


def named(found: Iterator[Effect]) -> tuple[tuple[Effect, ...], int]:
    """As many as an answer names, and how many more there are."""
    return tuple(islice(found, limit("changed_luns"))), sum(1 for _ in found)
