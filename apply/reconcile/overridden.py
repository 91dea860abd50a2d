"""The settings of the managed files that are not in effect, each with the line of the host's own files that overrides it."""

from collections.abc import Iterator, Mapping
from functools import cached_property

from apply.files.friendly_names import uses_friendly_names
from apply.files.generated import removal_hint
from apply.files.main_file import MainFile
from apply.files.render import FIND_MULTIPATHS, MAIN_DROP_IN, OVERRIDES_DROP_IN
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.setting_origins import Place, SettingOrigins
from apply.reconcile.wanted_state import DEFAULT_ALLOW_LIST, WantedState
from apply.syntax.effective_value import device_entries, printed_values, same_value
from store.codes.finding import Finding
from store.codes.host import OVERRIDDEN_LOCALLY
from store.document import changed_keys

_FPIN_KEYWORD = "marginal_pathgroups"
_FRIENDLY_NAMES = "user_friendly_names"
_INTERVAL = "polling_interval"
_MAX_INTERVAL = "max_polling_interval"


def overridden_settings(wanted: WantedState, live: DaemonSnapshot) -> list[Finding]:
    """Return an error for each setting that multipathd does not have as the managed files have it."""
    return [*_MainFileCheck(wanted, live).errors(), *_shadowed_overrides(wanted, live)]


def needs_restart(main: MainFile, live: DaemonSnapshot) -> bool:
    """Return whether the file switches to or from `fpin`. multipathd keeps its former value until it restarts."""
    return main.listens_to_fabric != (live.config.merged("defaults").get(_FPIN_KEYWORD) == "fpin")


def awaits_restart(wanted: WantedState, live: DaemonSnapshot) -> bool:
    """Return whether a value of the main file lacks only a restart, and is not overridden by another file."""
    if _FPIN_KEYWORD not in wanted.main.defaults or not needs_restart(wanted.main, live):
        return False
    others = (wanted.overrides, *wanted.files_after(MAIN_DROP_IN).values())
    return not any(_FPIN_KEYWORD in root.merged("defaults") for root in others)


def has_friendly_name(live: DaemonSnapshot, wwid: str) -> bool:
    """Return whether multipathd generates the name of this map."""
    return "alias" not in live.luns.get(wwid, {}) and uses_friendly_names(live.loaded_settings(wwid))


def friendly_name_error(wwid: str, place: Place | None) -> Finding:
    """Return the error for a configured LUN whose map gets a generated name from this line."""
    return _not_in_effect(_FRIENDLY_NAMES, "no", "yes", place, wwid)


class _MainFileCheck:
    """The comparison of the managed main file with one snapshot."""

    def __init__(self, wanted: WantedState, live: DaemonSnapshot) -> None:
        self._wanted = wanted
        self._live = live

    def errors(self) -> Iterator[Finding]:
        main = self._wanted.main
        live = self._live
        yield from self._defaults()
        yield from self._differences("overrides", main.overrides, live.config.merged("overrides"))
        if _FRIENDLY_NAMES in main.defaults:
            yield from self._friendly_names()
        for wwid in sorted(changed_keys(live.luns, main.luns)):
            if wwid in main.luns and wwid in live.maps:
                yield from self._differences("multipaths", main.luns[wwid], live.luns.get(wwid, {}), wwid)

    @cached_property
    def _origins(self) -> SettingOrigins:
        return SettingOrigins(self._live, self._wanted.local_files, complete=True)

    def _defaults(self) -> Iterator[Finding]:
        wanted = self._wanted
        loaded = self._live.config.merged("defaults")
        skipped = {_FRIENDLY_NAMES, *printed_values(*wanted.overrides.sections("defaults"))}
        if awaits_restart(wanted, self._live):
            skipped.add(_FPIN_KEYWORD)
        defaults = {key: value for key, value in wanted.main.defaults.items() if key not in skipped}
        if self._is_interval_capped(defaults, loaded):
            yield self._capped_interval(defaults.pop(_INTERVAL), loaded[_INTERVAL])
        yield from self._differences("defaults", defaults, loaded)
        if wanted.names and loaded.get("wwids_file", DEFAULT_ALLOW_LIST) not in (DEFAULT_ALLOW_LIST, wanted.allow_list):
            yield _not_in_effect("wwids_file", wanted.allow_list, loaded["wwids_file"], self._origins.place_in("defaults", "wwids_file"))

    def _is_interval_capped(self, defaults: Mapping[str, str], loaded: Mapping[str, str]) -> bool:
        """Return whether multipathd has lowered the wanted polling interval to its maximum, which is no line's value for the interval."""
        interval = defaults.get(_INTERVAL, "")
        longest = loaded.get(_MAX_INTERVAL, "")
        if not interval.isdecimal() or not longest.isdecimal():
            return False
        return loaded.get(_INTERVAL) == longest and int(interval) > int(longest)

    def _capped_interval(self, wanted: str, actual: str) -> Finding:
        place = self._origins.place_in("defaults", _MAX_INTERVAL)
        message = f"{_INTERVAL} is {actual!r} instead of {wanted!r}, because {_MAX_INTERVAL} is {actual!r}{_set_by(place)}"
        hint = removal_hint(place.file, _MAX_INTERVAL) if place else f"Raise `{_MAX_INTERVAL}` in the overrides, or lower the interval"
        return Finding(OVERRIDDEN_LOCALLY, message, hint)

    def _friendly_names(self) -> Iterator[Finding]:
        """Yield an error for each configured LUN whose map has a generated name. Where the option names no such map, it is harmless."""
        live = self._live
        for wwid in sorted(live.name_mismatches(self._wanted.names)):
            if has_friendly_name(live, wwid):
                yield friendly_name_error(wwid, self._origins.place_of(wwid, live.array_of(wwid), _FRIENDLY_NAMES))

    def _differences(self, section: str, wanted: Mapping[str, str], loaded: Mapping[str, str], wwid: str = "") -> Iterator[Finding]:
        for key, value in sorted(wanted.items()):
            if not same_value(key, value, loaded.get(key)):
                yield _not_in_effect(key, value, loaded.get(key), self._origins.place_in(section, key, wwid), wwid)


def _set_by(place: Place | None) -> str:
    return f", set by {place.file}, line {place.line}" if place else ""


def _not_in_effect(key: str, value: str, loaded: str | None, place: Place | None, wwid: str = "") -> Finding:
    of = f" of {wwid}" if wwid else ""
    actual = "not set" if loaded is None else f"{loaded!r}"
    hint = removal_hint(place.file, key) if place else "Look for the setting in /etc/multipath/conf.d, or run `multipathd reconfigure`"
    if key == FIND_MULTIPATHS and place:
        hint += '. If a storage plugin needs that value, set multipath.find_multipaths = "host" on this node and restart its agent instead'
    if key == _FRIENDLY_NAMES:
        hint += ". Or give the LUN an alias, which takes precedence"
    return Finding(OVERRIDDEN_LOCALLY, f"{key}{of} is {actual} instead of {value!r}{_set_by(place)}", hint, ids=(wwid,) if wwid else ())


def _shadowed_overrides(wanted: WantedState, live: DaemonSnapshot) -> Iterator[Finding]:
    """Yield errors for free-form overrides that a later foreign file overrides in turn.

    A difference is reported only if such a file exists, because multipathd omits options that its release does not know and prints
    only the devices that are present.
    """
    later = wanted.files_after(OVERRIDES_DROP_IN)
    if not later:
        return
    for section in ("defaults", "overrides"):
        files = {name: printed_values(*root.sections(section)) for name, root in later.items()}
        yield from _shadowed_options(
            f"in {section} {{}}", printed_values(*wanted.overrides.sections(section)), live.config.merged(section), files
        )
    effective = device_entries(live.config)
    others = {name: device_entries(root) for name, root in later.items()}
    for device, values in device_entries(wanted.overrides).items():
        if device in effective:
            files = {name: devices[device] for name, devices in others.items() if device in devices}
            yield from _shadowed_options(f"of device {' '.join(filter(None, device))}", values, effective[device], files)


def _shadowed_options(
    where: str, wanted: Mapping[str, str], actual: Mapping[str, str], files: Mapping[str, Mapping[str, str]]
) -> Iterator[Finding]:
    for key, value in sorted(wanted.items()):
        sources = [name for name, values in files.items() if key in values]
        if sources and key in actual and not same_value(key, value, actual[key]):
            message = f"{key} {where} of the overrides is {actual[key]!r} instead of {value!r}, set by {sources[-1]}"
            yield Finding(OVERRIDDEN_LOCALLY, message, removal_hint(sources[-1], key))
