"""Sections of a multipath.conf text that were evidently meant for a visible LUN, but do not match it.

A section that matches nothing is usual, because one file often serves hosts with different arrays. It is reported only if it
resembles a LUN that has no section.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from typing import NamedTuple

from apply.options.posix_regex import try_compile_regex
from apply.syntax.reader import Statement
from store.shell import in_sentence

_MIN_SIMILARITY = 0.6
_MIN_WWID_DIGITS = 16
_MAX_COMPARED_CHARS = 64


class Miss(NamedTuple):
    """A statement that does not reach its LUN."""

    statement: Statement
    message: str
    hint: str


def matches_model(device: Statement, model: tuple[str, str]) -> bool:
    """Return whether a `device` section matches this vendor and product."""
    values = device.values("vendor", "product")
    return len(values) == 2 and _matches(values["vendor"], model[0]) and _matches(values["product"], model[1])


def missed_models(devices: Iterable[Statement], all_devices: Sequence[Statement], models: Collection[tuple[str, str]]) -> Iterator[Miss]:
    """Yield those `devices` that nearly match a visible vendor and product, which none of `all_devices` matches."""
    unserved = [model for model in sorted(models) if all(model) and not any(matches_model(device, model) for device in all_devices)]
    for device in devices:
        values = device.values("vendor", "product")
        if len(values) < 2 or any(matches_model(device, model) for model in models):
            continue
        for vendor, product in unserved:
            same_product = _letters(values["product"]) == _letters(product)
            if same_product or (_resembles(values["vendor"], vendor) and _resembles(values["product"], product)):
                reported = f'vendor "{vendor}" and product "{product}"'
                written = f'vendor "{values["vendor"]}" and product "{values["product"]}"'
                message = f"the device section for {written} matches no LUN, but a visible LUN reports {reported}"
                yield Miss(device, message, f"If its settings are right for this array, change the section to {in_sentence(reported)}")
                break


def missed_wwids(root: Statement, visible: Collection[str], configured: Collection[str]) -> Iterator[Miss]:
    """Yield the `multipath` sections that have a visible LUN's WWID in another notation. WWIDs that differ in a digit are other LUNs."""
    by_digits = {}
    for wwid in visible:
        if wwid not in configured and len(digits := _letters(wwid)) >= _MIN_WWID_DIGITS:
            by_digits[digits] = by_digits[digits[1:]] = wwid  # arrays omit the first digit, which is the type of the identifier
    for section in (section for parent in root.sections("multipaths") for section in parent.sections("multipath")):
        written = section.values("wwid").get("wwid", "")
        meant = by_digits.get(re.sub("^(naa|wwn0x|0x|scsi)", "", _letters(written)))
        if meant is not None and written not in visible:
            message = f"the multipath section for {written} matches no LUN, but a visible LUN has the WWID {meant}"
            yield Miss(section, message, f"Change the WWID to {meant}. If the section has an alias, stop using the map's old name first")


def _matches(pattern: str, text: str) -> bool:
    rule = try_compile_regex(pattern)
    return rule is not None and rule.matches(text)


def _letters(text: str) -> str:
    return re.sub("[^a-z0-9]", "", text.lower())


def _resembles(pattern: str, text: str) -> bool:
    if _matches(pattern, text) or _matches(pattern.lower(), text.lower()):
        return True
    written, reported = _letters(pattern)[:_MAX_COMPARED_CHARS], _letters(text)[:_MAX_COMPARED_CHARS]
    if not written or not reported:
        return False
    return written in reported or reported in written or SequenceMatcher(None, written, reported).ratio() >= _MIN_SIMILARITY
