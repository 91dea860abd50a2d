"""The settings that decide a map's queueing, as far as the configuration and a node's reports show them."""

from collections.abc import Iterable, Mapping
from pathlib import PurePath
from typing import NamedTuple

from apply.cells.audit.failover import Setting
from apply.cells.local_values import LocalValue
from apply.cells.situations import MapCell
from apply.config.defaults_placement import place_defaults
from apply.config.model import build_model
from apply.files.main_file import MainFile
from apply.files.render import DROP_IN_NAMES
from apply.reconcile.setting_origins import BUILT_IN
from apply.syntax.effective_value import array_settings, effective_lun_settings
from apply.syntax.queueing import FLUSH, RETRIES
from apply.syntax.reader import read_conf
from store.document import DEFAULTS, OVERRIDES, WWID_PREFIX, Document, Options

INTERVALS = ("polling_interval", "max_polling_interval")
_KEYWORDS_BY_OPTION = {keyword.replace("_", "-"): keyword for keyword in (RETRIES, FLUSH, "features", *INTERVALS)}


def affects_queueing(key: str, before: Options | None, after: Options | None) -> bool:
    """Return whether this change of a section can change the queueing of any map."""
    if key == OVERRIDES:
        return before != after
    if key == DEFAULTS:
        return _queueing_options(before or {}) != _queueing_options(after or {})
    return key.startswith(WWID_PREFIX) and _lun_options(before) != _lun_options(after)


class HostValues(NamedTuple):
    """The values that a map gets from outside the configuration, by keyword, at their levels of precedence."""

    fallback: Mapping[str, str]
    """The values whose level is unknown. They are assumed to yield to any configured value."""
    built_in: Mapping[str, str]
    own_section: Mapping[str, str]


def host_values(wwid: str, local: Iterable[LocalValue], audited: Iterable[Setting]) -> HostValues:
    """Return the values that a node reports as in effect for a map. It does not report those that the configuration hides."""
    fallback = {value.keyword: value.value for value in local if not value.wwids or wwid in value.wwids}
    built_in = {}
    own_section = {}
    for setting in audited:
        if setting.keyword != RETRIES:
            continue
        file, _, place = setting.origin.rpartition(", ")
        is_of_host = bool(file) and PurePath(file).name not in DROP_IN_NAMES
        if setting.origin == BUILT_IN:
            built_in[RETRIES] = setting.value
        elif is_of_host and place == "multipaths":
            own_section[RETRIES] = setting.value
        elif is_of_host:
            fallback[RETRIES] = setting.value
    return HostValues(fallback, built_in, own_section)


class ConfiguredQueueing:
    """One version of the configuration at a feature level. Only the sections that all LUNs share are rendered."""

    def __init__(self, document: Document, level: int) -> None:
        self._document = document
        model = build_model({key: document[key] for key in (DEFAULTS, OVERRIDES) if key in document}, {}, level)
        placed = place_defaults(model, model.defaults)
        self._inherited = placed.luns
        self._files = read_conf(MainFile(placed.defaults, {}, placed.overrides).text() + "\n" + model.overrides)
        self._arrays: dict[tuple[str, str], Mapping[str, str]] = {}

    def own_options(self, wwid: str) -> Mapping[str, str]:
        """Return the options that an admin has set for this LUN alone, by keyword."""
        return _lun_options(self._document.get(WWID_PREFIX + wwid)) or {}

    def settings(self, cell: MapCell, host: HostValues) -> dict[str, str]:
        """Return the effective settings of a map, by keyword."""
        model = (cell.inventory.vendor, cell.inventory.product)
        if model not in self._arrays:
            self._arrays[model] = array_settings(self._files, *model)
        options = _lun_options(self._document.get(WWID_PREFIX + cell.id))
        managed = {} if options is None else {**self._inherited, **options}
        own = {**host.own_section, **managed}
        return {**host.fallback, **effective_lun_settings(self._files, {**host.built_in, **self._arrays[model]}, own)}


def _lun_options(section: Options | None) -> dict[str, str] | None:
    """Return a LUN's options for queueing, or None if no host gets a section for it."""
    return None if section is None or "disable" in section else _queueing_options(section)


def _queueing_options(section: Options) -> dict[str, str]:
    return {keyword: section[option] for option, keyword in _KEYWORDS_BY_OPTION.items() if option in section}
