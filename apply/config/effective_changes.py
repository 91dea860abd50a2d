"""A preview of how an edit or a new feature level changes the settings that multipathd currently applies to each LUN."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice

from apply.config.checks.shadowed_options import autodetected_keywords
from apply.config.defaults_placement import overridden_keywords, place_defaults
from apply.config.host_facts import ArrayModel, HostFacts
from apply.config.model import Model
from apply.options.multipath import PER_MAP
from apply.syntax.effective_value import same_value
from apply.syntax.reader import read_conf
from store.limits import limit

_PER_MAP = frozenset(option.keyword for option in PER_MAP.values())


@dataclass(frozen=True, slots=True)
class SettingChange:
    """A change of one option from `now` to `then`. `now` is None if this node does not know the current value."""

    option: str
    now: str | None
    then: str

    def __str__(self) -> str:
        return f"{self.option} {self.then}" + ("" if self.now is None else f" instead of {self.now or 'none'}")


@dataclass(frozen=True, slots=True)
class LunSettingsChange:
    """A LUN whose settings change."""

    wwid: str
    alias: str | None
    settings: Sequence[SettingChange]

    def __str__(self) -> str:
        return f"{self.alias or self.wwid}: {', '.join(map(str, self.settings))}"


def effective_changes(before: Model, after: Model, hosts: HostFacts) -> Iterator[LunSettingsChange]:
    """Yield the LUNs whose effective settings change, sorted by WWID. Options whose configured value is unchanged are not compared.

    A new LUN that this node does not see is skipped, because its current settings are unknown.
    """
    old, new = _DesiredSettings(before), _DesiredSettings(after)
    for wwid, lun in sorted(after.luns.items()):
        array = hosts.array_of(wwid) if lun.enabled else None
        previous, wanted = old.for_lun(wwid, array), new.for_lun(wwid, array)
        changed = {keyword: value for keyword, value in sorted(wanted.items()) if previous.get(keyword) != value}
        now = hosts.in_effect(wwid) if changed else None
        if now is None and wwid not in before.luns:
            continue
        settings = [
            SettingChange(keyword.replace("_", "-"), None if now is None else now.get(keyword, ""), value)
            for keyword, value in changed.items()
            if now is None or not same_value(keyword, value, now.get(keyword))
        ]
        if settings:
            yield LunSettingsChange(wwid, lun.alias, settings)


class _DesiredSettings:
    """The settings that a configuration puts into effect for its LUNs."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._placed = place_defaults(model, model.defaults)
        overridden = overridden_keywords(read_conf(model.overrides))
        self._plain_defaults = {
            keyword: value for keyword, value in self._placed.defaults.items() if keyword in _PER_MAP and keyword not in overridden
        }

    def for_lun(self, wwid: str, array: ArrayModel | None) -> Mapping[str, str]:
        """Return a LUN's values by keyword. A plain default is included only if the array is known and does not set the keyword."""
        lun = self._model.luns.get(wwid)
        if lun is None or not lun.enabled:
            return {}
        if array is None:
            return {**self._placed.luns, **lun.options}
        defaults = {keyword: value for keyword, value in self._plain_defaults.items() if keyword not in array.settings}
        detected = autodetected_keywords(self._model, array, lun.options) if array.alua else ()
        settings = {**defaults, **self._placed.luns, **lun.options}
        return {keyword: value for keyword, value in settings.items() if keyword not in detected}


def truncate_changes(changes: Iterator[LunSettingsChange]) -> tuple[tuple[LunSettingsChange, ...], int]:
    """Return as many changes as a response lists, and the number of remaining ones."""
    return tuple(islice(changes, limit("changed_luns"))), sum(1 for _ in changes)
