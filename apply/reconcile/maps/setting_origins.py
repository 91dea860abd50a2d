"""The settings that are in effect for a map, each with its origin.

multipathd prints its built-in entries merged with the local ones, so a value is built in if no file sets the keyword at that level.
The order is that of libmultipath/propsel.c: detection, `multipaths`, `overrides`, `devices`, `defaults`.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from apply.cells.audit.failover import ArraySettings, Setting
from apply.config.checks.missed_luns import matches_model
from apply.health.maps.same_disk import array_name
from apply.multipathd.topology import QUEUE_FEATURE, DaemonSnapshot, Map, sanitize
from apply.syntax.effective_value import array_settings, same_value
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import Statement, read_conf
from store.text_decoding import escape_undecoded_bytes

DETECTED, BUILT_IN, DEFAULT, UNKNOWN = "detected", "built in", "default", "origin unknown"
_DEFAULTS = {"path_grouping_policy": "failover", "prio": "const", "failback": "manual", "no_path_retry": "fail", "detect_prio": "yes"}
"""The defaults from multipath.conf(5)."""

_Written = Mapping[str, tuple[str, str]]
"""The value and the place of each keyword that the files set."""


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


class SettingOrigins:
    """The settings of one snapshot. `texts` has the files by path, in reading order. Unless they are `complete`, no origin is known."""

    def __init__(self, daemon: DaemonSnapshot, texts: Mapping[str, str], *, complete: bool) -> None:
        self._daemon, self._complete = daemon, complete
        self._files = {sanitize(escape_undecoded_bytes(path)): read_conf(text) for path, text in texts.items()}
        self._by_model: dict[tuple[str, str], list[_Level]] = {}
        # Without the line, LUNs with equal sections have equal facts.
        self._by_lun: dict[str, dict[str, tuple[str, str]]] = {}
        for path, root in self._files.items():
            for wwid, values in root.luns().items():
                self._by_lun.setdefault(wwid, {}).update({keyword: (value, f"{path}, multipaths") for keyword, value in values.items()})

    def of(self, mpath: Map) -> ArraySettings:
        """Return the settings of a map that has paths."""
        if mpath.device not in self._by_model:
            self._by_model[mpath.device] = self._shared_levels(mpath.device)
        overrides, devices, defaults = self._by_model[mpath.device]
        levels = [_Level(self._daemon.luns.get(mpath.uuid, {}), self._by_lun.get(mpath.uuid, {}), UNKNOWN), overrides, devices, defaults]
        grouping, prio, failback, retry, detect_prio = (self._select(keyword, levels) for keyword in _DEFAULTS)

        has_priorities = any(path.pri > 1 for _, path in mpath.paths())
        if detect_prio.value == "yes" and has_priorities:
            if any(path.dev.startswith("nvme") for _, path in mpath.paths()):
                prio = Setting("prio", "ana", DETECTED)
            elif "alua" in mpath.hwhandler.split() or prio.value == "const":
                prio = Setting("prio", "alua", DETECTED)
        # Releases before 0.9.6 do not print this keyword.
        if self._select("detect_pgpolicy", levels).value == "yes" and prio.value in ("alua", "sysfs") and has_priorities:
            by_port_group = self._select("detect_pgpolicy_use_tpg", levels).value == "yes"
            grouping = Setting(grouping.keyword, "group_by_tpg" if by_port_group else "group_by_prio", DETECTED)
        features = self._select("features", levels)
        if QUEUE_FEATURE in features.value.split() and not any("no_path_retry" in level.loaded for level in levels):
            retry = Setting(retry.keyword, "queue", features.origin)
        vendor, product = map(array_name, mpath.device)
        return ArraySettings(vendor, product, bool(devices.loaded), (grouping, prio, detect_prio, failback, retry))

    def from_files(self, model: tuple[str, str]) -> list[FileValue]:
        """Return the values that files give to the LUNs of an array model, unless a LUN has its own."""
        return self._file_values(self._shared_levels(model))

    def from_own_section(self, wwid: str) -> list[FileValue]:
        """Return the values that files give to one LUN in `multipaths`."""
        if wwid not in self._by_lun:
            return []
        return self._file_values([_Level(self._daemon.luns.get(wwid, {}), self._by_lun[wwid], UNKNOWN)])

    def _file_values(self, levels: list[_Level]) -> list[FileValue]:
        values = []
        for keyword in sorted({keyword for level in levels for keyword in level.written}):
            setting = self._select(keyword, levels)
            file = setting.origin.rpartition(", ")[0]
            if file in self._files:
                values.append(FileValue(file, keyword, setting.value))
        return values

    def _shared_levels(self, model: tuple[str, str]) -> list[_Level]:
        config, files = self._daemon.config, self._files.items()
        overrides, defaults = (
            _written((path, section) for path, root in files for section in root.sections(name)) for name in ("overrides", "defaults")
        )
        devices = _written((path, device) for path, root in files for device in root.devices() if matches_model(device, model))
        return [
            _Level(config.merged("overrides"), overrides, UNKNOWN),
            _Level(array_settings(config, *model), devices, BUILT_IN),
            _Level(config.merged("defaults"), defaults, DEFAULT),
        ]

    def _select(self, keyword: str, levels: Iterable[_Level]) -> Setting:
        for level in levels:
            if (value := level.loaded.get(keyword)) is None:
                continue
            origin = level.otherwise
            if keyword in level.written:
                written, place = level.written[keyword]
                origin = place if same_value(keyword, written, value) else UNKNOWN  # multipathd has not read the file again
            return Setting(keyword, sanitize(value), origin if self._complete else UNKNOWN)
        return Setting(keyword, _DEFAULTS.get(keyword, ""), DEFAULT)


def _written(sections: Iterable[tuple[str, Statement]]) -> _Written:
    """Return the settings of these sections, each given with its file. Later ones take precedence."""
    written = {}
    for path, section in sections:
        for child in section.children:
            if child.value is not None:
                written[SYNONYMS.get(child.keyword, child.keyword)] = (child.value, f"{path}, line {child.line}")
    return written
