"""Which of several values of a keyword multipathd goes by: the order of multipath.conf(5), over a text of it or of a person."""

from collections.abc import Mapping

from apply.options.posix_regex import compile_rule
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import Statement

_NAMES = ("vendor", "product")


def set_for_array(config: Statement, vendor: str, product: str) -> dict[str, str]:
    """What `devices` sets for this kind of array, keyword to value. Of several sections that are about it the later one goes first."""
    found: dict[str, str] = {}
    for section in config.sections("devices"):
        for device in section.sections("device"):
            values = device.values()
            if all(_is_about(values.get(name), text) for name, text in zip(_NAMES, (vendor, product), strict=True)):
                found.update({SYNONYMS.get(keyword, keyword): value for keyword, value in values.items()})
    return {keyword: value for keyword, value in found.items() if keyword not in (*_NAMES, "revision", "product_blacklist")}


def chosen(config: Statement, array: Mapping[str, str], own: Mapping[str, str]) -> dict[str, str]:
    """What is in effect for a LUN: `own` is its section in `multipaths`, `array` what is set for its array."""
    return {**config.merged("defaults"), **array, **config.merged("overrides"), **own}


def _is_about(pattern: str | None, text: str) -> bool:
    rule = compile_rule(pattern) if pattern is not None else None
    return rule is not None and rule.matches(text)
