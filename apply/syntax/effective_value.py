"""The values that multipathd has in effect: which setting applies to a LUN, and whether it equals a written value.

The precedence rules are those of multipath.conf(5). multipathd prints numbers, booleans and keys in its own spelling, and
equivalence depends on the keyword. For example, `0` means `no` for a boolean and `fail` for no_path_retry, and is a distinct value
for a timeout that can be `off`. Both values are therefore parsed with the keyword's option type. Source: the behaviour of
multipath-tools 0.9.4.
"""

from collections.abc import Mapping
from typing import NamedTuple

from apply.options.posix_regex import try_compile_regex
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.options.values import ValueType, YesNo
from apply.syntax.keywords import SYNONYMS
from apply.syntax.reader import Statement

_TYPES: Mapping[str, ValueType] = {
    **{keyword: option.type for keyword, option in OPTIONS_BY_KEYWORD.items()},
    **dict.fromkeys(("user_friendly_names", "retain_attached_hw_handler"), YesNo()),
}
_FIND_MULTIPATHS = {"no": "off", "0": "off", "yes": "on", "1": "on"}
NOT_SETTINGS = frozenset({"vendor", "product", "revision", "product_blacklist"})
"""The keywords of a `device` section that give its maps no value."""
_VERBATIM = frozenset({"alias", "wwid", "vendor", "product", "revision", "product_blacklist", "prio_args", "enable_foreign"})
"""Keywords whose values are compared verbatim."""


class DeviceKey(NamedTuple):
    """The patterns of a `device` section. Each is None if the section lacks it."""

    vendor: str | None
    product: str | None
    revision: str | None

    def matches(self, vendor: str, product: str, revision: str = "") -> bool:
        """Return whether the section applies to a disk. An unknown `revision` matches, as it does for multipathd."""
        has_revision = self.revision is None or not revision or _matches(self.revision, revision)
        return has_revision and _matches(self.vendor, vendor) and _matches(self.product, product)


def device_key(device: Statement) -> DeviceKey:
    """Return the patterns of a `device` section."""
    return DeviceKey(*map(device.values(*DeviceKey._fields).get, DeviceKey._fields))


def device_entries(config: Statement) -> dict[DeviceKey, dict[str, str]]:
    """Return the values of each device entry, by keyword. Later entries take precedence.

    Sections with equal patterns form one entry, at the place of the last (`factorize_hwtable` in libmultipath/config.c).
    """
    entries: dict[DeviceKey, dict[str, str]] = {}
    for device in config.devices():
        key = device_key(device)
        entries[key] = entries.pop(key, {}) | printed_values(device)
    return entries


def printed_values(*sections: Statement) -> dict[str, str]:
    """Return the values of these sections under the keywords that multipathd prints. Later ones take precedence."""
    statements = (child for section in sections for child in section.children)
    return {SYNONYMS.get(child.keyword, child.keyword): child.value for child in statements if child.value is not None}


def array_settings(config: Statement, vendor: str, product: str, revision: str = "") -> dict[str, str]:
    """Return the values that `devices` sets for this kind of array, by keyword."""
    settings: dict[str, str] = {}
    for key, values in device_entries(config).items():
        if key.matches(vendor, product, revision):
            settings.update(values)
    return {keyword: value for keyword, value in settings.items() if keyword not in NOT_SETTINGS}


def effective_lun_settings(config: Statement, array: Mapping[str, str], own: Mapping[str, str]) -> dict[str, str]:
    """Return the effective settings of a LUN, given the settings for its `array` and its `own` section in `multipaths`."""
    return {**printed_values(*config.sections("defaults")), **array, **printed_values(*config.sections("overrides")), **own}


def next_array_settings(loaded: Statement, files: Statement, *array: str) -> dict[str, str]:
    """Return the settings that an array's LUNs share once multipathd has read `files`. `loaded` is its present configuration.

    Only multipathd knows the built-in entries, and it prints them merged with the lines that it has read. A line that was removed since
    therefore still counts, except for friendly names, which no built-in entry turns on.
    """
    entries = array_settings(loaded, *array)
    if entries.get("user_friendly_names") == "yes":
        del entries["user_friendly_names"]
    return effective_lun_settings(files, entries | array_settings(files, *array), {})


def unread_keywords(loaded: Statement, files: Statement, array: tuple[str, str], defaults: Mapping[str, str]) -> list[str]:
    """Return the keywords of `defaults` whose value for an array changes when multipathd reads the files."""
    now = effective_lun_settings(loaded, array_settings(loaded, *array), {})
    later = next_array_settings(loaded, files, *array)
    return [keyword for keyword, usual in defaults.items() if not same_value(keyword, later.get(keyword, usual), now.get(keyword, usual))]


def _matches(pattern: str | None, text: str) -> bool:
    rule = try_compile_regex(pattern) if pattern is not None else None
    return rule is not None and rule.matches(text)


def same_value(key: str, wanted: str, actual: str | None) -> bool:
    """Return whether `actual` (None if the keyword is not set) is equivalent to `wanted`."""
    if actual is None:
        return False
    if key == "max_fds" and actual == "max":
        return True  # multipathd prints this for any number that reaches the system's limit
    if key == "reservation_key":
        return _normalize_hex(wanted) == _normalize_hex(actual)
    return wanted == actual or (key not in _VERBATIM and _canonical(key, wanted) == _canonical(key, actual))


def _normalize_hex(value: str) -> str:
    key, colon, flag = value.strip().lower().removeprefix("0x").partition(":")
    return key.lstrip("0") + colon + flag


def _canonical(key: str, value: str) -> str:
    """Return the canonical value for the option. An invalid value only has its whitespace and leading zeros normalized."""
    text = " ".join(value.split())
    text = str(int(text)) if text.isascii() and text.isdecimal() else text
    if key == "find_multipaths":
        return _FIND_MULTIPATHS.get(text, text)
    try:
        return _TYPES[key].parse(text) if key in _TYPES else text
    except ValueError:
        return text
