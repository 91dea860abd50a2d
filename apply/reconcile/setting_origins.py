"""The settings that are in effect for a map, each with its origin.

multipathd prints its built-in entries merged with the local ones, so a value is built in if no file sets the keyword at that level.
The order is that of libmultipath/propsel.c: detection, `multipaths`, `overrides`, `devices`, `defaults`.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import NamedTuple

from apply.cells.audit.failover import ArraySettings, Setting
from apply.config import recheck_wwid
from apply.health.maps.same_disk import array_name
from apply.multipathd.topology import DaemonSnapshot, Map, sanitize
from apply.syntax.effective_value import NOT_SETTINGS, device_entries, device_key, same_value
from apply.syntax.keywords import SYNONYMS
from apply.syntax.queueing import QUEUE_FEATURE
from apply.syntax.reader import Statement, read_conf
from store.text_decoding import escape_undecoded_bytes

DETECTED, BUILT_IN, DEFAULT, UNKNOWN = "detected", "built in", "default", "origin unknown"
FALLBACK = "fallback without ALUA"
_DEFAULTS = {"path_grouping_policy": "failover", "prio": "const", "failback": "manual", "no_path_retry": "fail", "detect_prio": "yes"}
"""The defaults from multipath.conf(5)."""


class Place(NamedTuple):
    """The line of a file that sets a keyword."""

    file: str
    line: int
    value: str


_Written = Mapping[str, Place]
_Array = tuple[str, str, str]
"""The vendor, product and revision."""


class FileValue(NamedTuple):
    """A value that multipathd has loaded from a file."""

    file: str
    keyword: str
    value: str


class _Level(NamedTuple):
    """One level of precedence. `otherwise` is the origin of a loaded value that no file sets."""

    loaded: Mapping[str, str]
    written: _Written
    otherwise: str
    is_of_lun: bool = False

    def place_of(self, keyword: str) -> Place | None:
        """Return the line that has set the loaded value. There is none if multipathd has not read the file again."""
        place = self.written.get(keyword)
        return place if place is not None and same_value(keyword, place.value, self.loaded.get(keyword)) else None


class SettingOrigins:
    """The settings of one snapshot. `texts` has the files by path, in reading order. Unless they are `complete`, no origin is known."""

    def __init__(self, daemon: DaemonSnapshot, texts: Mapping[str, str], *, complete: bool) -> None:
        self._daemon, self._complete = daemon, complete
        self._files = {path: read_conf(text) for path, text in texts.items()}
        self._by_array: dict[_Array, list[_Level]] = {}
        self._inherited: dict[tuple[_Array, str], Setting] = {}
        """The setting of each keyword for the LUNs of an array that lack their own."""
        self._by_lun: dict[str, dict[str, Place]] = {}
        for path, root in self._files.items():
            for section in (section for parent in root.sections("multipaths") for section in parent.sections("multipath")):
                self._by_lun.setdefault(section.values("wwid").get("wwid", ""), {}).update(_written([(path, section)]))

    def of(self, mpath: Map, *, supports_alua: bool | None = None) -> ArraySettings:
        """Return the settings of a map that has paths. `supports_alua` is what its disks state, if that is known."""
        array = (*mpath.device, mpath.revision)
        levels = self._levels_of(mpath.uuid, array)
        select = partial(self._select_for_lun, levels[0], array)
        grouping, prio, failback, retry, detect_prio = map(select, _DEFAULTS)

        if detect_prio.value == "yes":
            prio = _detected_prio(mpath, prio, supports_alua) or prio
        if prio.value == "alua" and supports_alua is False:
            prio = Setting(prio.keyword, _DEFAULTS[prio.keyword], FALLBACK)
        ranks_by_alua = prio.value in ("alua", "sysfs")
        # Releases before 0.9.6 do not print this keyword.
        detects_grouping = select("detect_pgpolicy").value == "yes"
        if detects_grouping and ranks_by_alua and (supports_alua is not None or _has_priorities(mpath)):
            by_port_group = select("detect_pgpolicy_use_tpg").value == "yes"
            grouping = Setting(grouping.keyword, "group_by_tpg" if by_port_group else "group_by_prio", DETECTED)
        elif grouping.value == "group_by_tpg" and not ranks_by_alua:
            grouping = Setting(grouping.keyword, _DEFAULTS[grouping.keyword], FALLBACK)
        features = select("features")
        if QUEUE_FEATURE in features.value.split() and not any("no_path_retry" in level.loaded for level in levels):
            retry = Setting(retry.keyword, "queue", features.origin)
        vendor, product = map(array_name, mpath.device)
        has_entry = any(level.loaded.keys() - NOT_SETTINGS for level in levels if level.otherwise == BUILT_IN)
        settings = [grouping, prio, detect_prio, failback, retry]
        if any(path.dev.startswith("sd") for _, path in mpath.paths()):  # multipathd checks only SCSI disks again
            recheck = select(recheck_wwid.KEYWORD)
            settings.append(Setting(recheck.keyword, recheck.value or "no", recheck.origin))
        return ArraySettings(vendor, product, has_entry, tuple(settings))

    def place_of(self, wwid: str, array: _Array, keyword: str) -> Place | None:
        """Return the line that gives a LUN its value of a keyword, or None if no file does."""
        level = _deciding_level(keyword, self._levels_of(wwid, array))
        return level.place_of(keyword) if level is not None else None

    def place_in(self, section: str, keyword: str, wwid: str = "") -> Place | None:
        """Return the line that has set a loaded value of `defaults`, of `overrides`, or of a LUN in `multipaths`."""
        return (self._own_level(wwid) if wwid else self._section_level(section)).place_of(keyword)

    def from_files(self, model: tuple[str, str]) -> list[FileValue]:
        """Return the values that files give to the LUNs of an array model, unless a LUN has its own."""
        return _file_values(self._shared_levels((*model, "")))

    def from_own_section(self, wwid: str) -> list[FileValue]:
        """Return the values that files give to one LUN in `multipaths`."""
        return _file_values([self._own_level(wwid)]) if wwid in self._by_lun else []

    def _levels_of(self, wwid: str, array: _Array) -> list[_Level]:
        return [self._own_level(wwid), *self._shared_levels(array)]

    def _own_level(self, wwid: str) -> _Level:
        return _Level(self._daemon.luns.get(wwid, {}), self._by_lun.get(wwid, {}), UNKNOWN, is_of_lun=True)

    def _section_level(self, name: str) -> _Level:
        written = _written((path, section) for path, root in self._files.items() for section in root.sections(name))
        return _Level(self._daemon.config.merged(name), written, DEFAULT if name == "defaults" else UNKNOWN)

    def _shared_levels(self, array: _Array) -> list[_Level]:
        if array not in self._by_array:
            self._by_array[array] = [self._section_level("overrides"), *self._device_levels(array), self._section_level("defaults")]
        return self._by_array[array]

    def _device_levels(self, array: _Array) -> Iterator[_Level]:
        """Yield a level for each device entry that matches the array, in order of precedence."""
        sections = [(path, device) for path, root in self._files.items() for device in root.devices()]
        for key, loaded in reversed(device_entries(self._daemon.config).items()):
            if key.matches(*array):
                yield _Level(loaded, _written((path, device) for path, device in sections if device_key(device) == key), BUILT_IN)

    def _select_for_lun(self, own: _Level, array: _Array, keyword: str) -> Setting:
        if keyword in own.loaded:
            return self._select(keyword, [own])
        if (array, keyword) not in self._inherited:
            self._inherited[array, keyword] = self._select(keyword, self._shared_levels(array))
        return self._inherited[array, keyword]

    def _select(self, keyword: str, levels: Iterable[_Level]) -> Setting:
        level = _deciding_level(keyword, levels)
        if level is None:
            return Setting(keyword, _DEFAULTS.get(keyword, ""), DEFAULT)
        return Setting(keyword, sanitize(level.loaded[keyword]), _origin(keyword, level) if self._complete else UNKNOWN)


def _has_priorities(mpath: Map) -> bool:
    return any(path.pri > 1 for _, path in mpath.paths())


def _detected_prio(mpath: Map, configured: Setting, supports_alua: bool | None) -> Setting | None:
    """Return the prioritizer that multipathd has detected, if any. It does not print that, so the paths must show it."""
    if not _has_priorities(mpath) or supports_alua is False:
        return None
    if any(path.dev.startswith("nvme") for _, path in mpath.paths()):
        return Setting("prio", "ana", DETECTED)
    if supports_alua or "alua" in mpath.hwhandler.split() or configured.value == "const":
        return Setting("prio", "alua", DETECTED)
    return None


def _deciding_level(keyword: str, levels: Iterable[_Level]) -> _Level | None:
    return next((level for level in levels if keyword in level.loaded), None)


def _origin(keyword: str, level: _Level) -> str:
    place = level.place_of(keyword)
    if place is None:
        return UNKNOWN if keyword in level.written else level.otherwise
    # Without the line, LUNs with equal sections have equal facts.
    return f"{_shown(place.file)}, {'multipaths' if level.is_of_lun else f'line {place.line}'}"


def _file_values(levels: list[_Level]) -> list[FileValue]:
    values = []
    for keyword in sorted({keyword for level in levels for keyword in level.written} - NOT_SETTINGS):
        level = _deciding_level(keyword, levels)
        if level is not None and (place := level.place_of(keyword)):
            values.append(FileValue(_shown(place.file), keyword, sanitize(level.loaded[keyword])))
    return values


def _shown(path: str) -> str:
    return sanitize(escape_undecoded_bytes(path))


def _written(sections: Iterable[tuple[str, Statement]]) -> _Written:
    """Return the settings of these sections, each given with its file. Later ones take precedence."""
    written = {}
    for path, section in sections:
        for child in section.children:
            if child.value is not None:
                written[SYNONYMS.get(child.keyword, child.keyword)] = Place(path, child.line, child.value)
    return written
