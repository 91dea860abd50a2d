"""The effective settings of a LUN, by the precedence rules of multipath.conf(5), from a daemon's or a user's configuration text."""

from collections.abc import Mapping

from apply.options.posix_regex import try_compile_regex
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import Statement

_MATCH_KEYWORDS = ("vendor", "product")


def array_settings(config: Statement, vendor: str, product: str) -> dict[str, str]:
    """Return the values that `devices` sets for this kind of array, by keyword. Later matching sections take precedence."""
    settings: dict[str, str] = {}
    for section in config.sections("devices"):
        for device in section.sections("device"):
            values = device.values()
            if all(_matches(values.get(name), text) for name, text in zip(_MATCH_KEYWORDS, (vendor, product), strict=True)):
                settings.update({SYNONYMS.get(keyword, keyword): value for keyword, value in values.items()})
    return {keyword: value for keyword, value in settings.items() if keyword not in (*_MATCH_KEYWORDS, "revision", "product_blacklist")}


def effective_lun_settings(config: Statement, array: Mapping[str, str], own: Mapping[str, str]) -> dict[str, str]:
    """Return the effective settings of a LUN, given the settings for its `array` and its `own` section in `multipaths`."""
    return {**config.merged("defaults"), **array, **config.merged("overrides"), **own}


def _matches(pattern: str | None, text: str) -> bool:
    rule = try_compile_regex(pattern) if pattern is not None else None
    return rule is not None and rule.matches(text)
