"""The configuration language of each release of multipath-tools: its keywords, its defaults and its built-in device entries."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import lru_cache

from apply.simulated.conf import keywords
from apply.simulated.conf.devices import Device
from apply.simulated.conf.keywords import ConfSectionGrammar, ConfValue, ValueParser
from apply.simulated.releases import ReleaseQuirks

_ALUA = {"path_grouping_policy": "group_by_prio", "prio": "alua", "failback": "immediate"}
_HANDLER = {"hardware_handler": "1 alua"}
_PURE = {"vendor": "PURE", "product": "FlashArray", **_ALUA, **_HANDLER, "fast_io_fail_tmo": "10"}
_ARRAYS: tuple[Mapping[str, str], ...] = (
    {
        "vendor": "3PARdata",
        "product": "VV",
        **_ALUA,
        **_HANDLER,
        "no_path_retry": "18",
        "fast_io_fail_tmo": "10",
        "dev_loss_tmo": "infinity",
        "vpd_vendor": "hp3par",
    },
    {"vendor": "DellEMC", "product": "^ME", **_ALUA, **_HANDLER},
    {"vendor": "IBM", "product": "^2145", **_ALUA, "no_path_retry": "queue"},
    {
        "vendor": "NETAPP",
        "product": "LUN",
        **_ALUA,
        "prio": "ontap",
        "features": "2 pg_init_retries 50",
        "no_path_retry": "queue",
        "flush_on_last_del": "yes",
        "dev_loss_tmo": "infinity",
        "user_friendly_names": "no",
    },
    _PURE,
)
"""The built-in settings of 0.9.4 for the arrays of the demo, in the daemon's order."""


@dataclass(frozen=True, slots=True)
class Dialect:
    """What a release accepts, and what is in effect on a host without files."""

    grammar: ConfSectionGrammar
    defaults: Mapping[str, ConfValue]
    devices: tuple[Device, ...]


@lru_cache(maxsize=16)
def dialect_of(release: ReleaseQuirks) -> Dialect:
    """Return the dialect of a release."""
    parsers = _changed_parsers(release)
    grammar = _adapt(keywords.GRAMMAR, parsers, release.unknown_keywords)
    known = grammar.sections["defaults"].keywords
    defaults = {name: value for name, value in keywords.INITIAL_DEFAULTS.items() if known.get(name) not in (None, keywords.deprecated)}
    if release.is_at_least(0, 9, 9):
        defaults["flush_on_last_del"] = ConfValue("unused")
    device_parsers = grammar.sections["devices"].sections["device"].keywords
    return Dialect(grammar, defaults, tuple(_built_in_device(array, release, device_parsers) for array in _ARRAYS))


def _changed_parsers(release: ReleaseQuirks) -> dict[str, ValueParser]:
    """Return the parsers of the keywords whose values have changed since 0.9.4."""
    parsers: dict[str, ValueParser] = {}
    if release.is_at_least(0, 9, 6):
        parsers["path_grouping_policy"] = keywords.one_of({name: name for name in (*keywords.GROUPING_POLICIES, "group_by_tpg")})
        parsers["disable_changed_wwids"] = keywords.deprecated
    if release.is_at_least(0, 9, 7):
        parsers.update(dict.fromkeys(("bindings_file", "wwids_file", "prkeys_file"), keywords.deprecated))
    if release.is_at_least(0, 9, 9):
        former_words = {"yes": "always", "1": "always", "no": "unused", "0": "unused"}
        parsers["flush_on_last_del"] = keywords.one_of({**former_words, "always": "always", "unused": "unused", "never": "never"})
    return parsers


def _adapt(grammar: ConfSectionGrammar, parsers: Mapping[str, ValueParser], unknown: frozenset[str]) -> ConfSectionGrammar:
    known = {name: parsers.get(name, parser) for name, parser in grammar.keywords.items() if name not in unknown}
    sections = {name: _adapt(section, parsers, unknown) for name, section in grammar.sections.items()}
    return replace(grammar, keywords=known, sections=sections)


def _built_in_device(array: Mapping[str, str], release: ReleaseQuirks, parsers: Mapping[str, ValueParser]) -> Device:
    texts = dict(array)
    if array is _PURE and release.is_at_least(0, 9, 8):
        texts["detect_prio"] = "no"
    if release.is_at_least(0, 10, 5):
        texts.pop("hardware_handler", None)
    values = {keyword: parsers[keyword](keyword, text).value for keyword, text in texts.items()}
    return {keyword: value for keyword, value in values.items() if value is not None}
