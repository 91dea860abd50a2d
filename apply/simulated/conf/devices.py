"""The simulated daemon's table of `device` entries: how entries are merged, and which of them apply to a LUN.

The table is ordered by rising precedence.
"""

from collections.abc import Iterable, Mapping, Sequence

from apply.options.posix_regex import compile_regex
from apply.options.posix_regex_parser import ExpressionError
from apply.simulated.conf.keywords import ConfValue
from apply.simulated.lun_file import LunSpec

Device = Mapping[str, ConfValue]

QUEUE_IF_NO_PATH = "queue_if_no_path"
RETAIN_HANDLER = "retain_attached_hw_handler"
_OPTIONS_OF_FEATURES = {
    QUEUE_IF_NO_PATH: ("no_path_retry", ConfValue("queue")),
    RETAIN_HANDLER: (RETAIN_HANDLER, ConfValue("yes")),
}
"""The deprecated features, each with the option and the value that replace it."""


def device_key(device: Device) -> tuple[str | None, ...]:
    """Return the texts that identify an entry. Entries with equal keys are merged."""
    return tuple(device[keyword].text if keyword in device else None for keyword in ("vendor", "product", "revision"))


def merge_devices(earlier: Device, later: Device) -> Device:
    """Merge two entries with equal keys. The result belongs at the place of the later one.

    Only a merge turns deprecated features into options, so an entry that has no twin is printed as it was written.
    """
    merged = {keyword: value for keyword, value in earlier.items() if value.text}
    merged.update(later)
    for feature, (keyword, value) in _OPTIONS_OF_FEATURES.items():
        words = merged["features"].text.split()[1:] if "features" in merged else []
        if feature not in words:
            continue
        words.remove(feature)
        merged["features"] = ConfValue(" ".join([str(len(words)), *words]))
        merged.setdefault(keyword, value)
    return merged


def matching_devices(table: Sequence[Device], lun: LunSpec) -> list[Device]:
    """Return the entries that apply to a LUN, by rising precedence."""
    return [device for device in table if _matches(device, lun)]


def used_devices(table: Sequence[Device], luns: Iterable[LunSpec]) -> list[Device]:
    """Return the entries of `show config local`. Each is listed with the first LUN that it matches, so the order is not the precedence."""
    used: dict[tuple[str | None, ...], Device] = {}
    for lun in luns:
        for device in matching_devices(table, lun):
            used.setdefault(device_key(device), device)
    return list(used.values())


def _matches(device: Device, lun: LunSpec) -> bool:
    for expression, subject in zip(device_key(device), (lun.vendor, lun.product, lun.rev), strict=True):
        if expression is None:
            continue
        try:
            # Unlike in a blacklist, a leading `!` has no meaning here.
            if not compile_regex(expression, invertible=False).matches(subject):
                return False
        except ExpressionError:
            return False
    return True
