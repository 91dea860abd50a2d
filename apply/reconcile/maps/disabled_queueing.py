"""Detection of an admin's `multipathd disablequeueing`, which every `reconfigure` undoes.

multipathd does not report that the command is in force. It prints `off` in three cases: `no_path_retry` is `fail`, the retries have run
out, or an admin has disabled queueing. The command must be repeated only in the last case, because it stays in force when the paths
return. The first case is recognized by the configuration, and the second by how long the map has queued.
"""

from collections.abc import Iterator, Mapping

import msgspec

from apply.multipathd.map_states import MapState
from apply.syntax.effective_value import device_entries
from apply.syntax.reader import Statement


class NotQueueing(msgspec.Struct, frozen=True):
    """A map whose queueing was `off` immediately before a `reconfigure`.

    `array` is its vendor and product, and `setting` is its result of `queueing_settings` at that time. `countdown` is how many
    seconds its retries last, or 0 if the setting is no number.
    """

    array: tuple[str, str]
    setting: str
    active_paths: int
    queued_seconds: int
    countdown: int


def queueing_settings(config: Statement, arrays: Mapping[str, tuple[str, str]]) -> dict[str, str]:
    """Return the setting that decides each map's queueing in multipathd's configuration. `arrays` has vendor and product by WWID."""
    luns, overrides, defaults = config.luns(), config.merged("overrides"), config.merged("defaults")
    devices = {array: list(_devices(config, *array)) for array in set(arrays.values())}
    return {wwid: _setting(luns.get(wwid, {}), overrides, *devices[array], defaults) for wwid, array in arrays.items()}


def array_setting(config: Statement, array: tuple[str, str], keyword: str) -> str:
    """Return the value in effect for an array (vendor and product) of a keyword that a LUN's section cannot set."""
    layers = (config.merged("overrides"), *_devices(config, *array), config.merged("defaults"))
    return next((layer[keyword] for layer in layers if keyword in layer), "")


def _setting(*layers: Mapping[str, str]) -> str:
    features = ""
    for layer in layers:
        if "no_path_retry" in layer:
            return layer["no_path_retry"]
        features = features or layer.get("features", "")
    return features


def record_not_queueing(config: Statement, maps: Mapping[str, MapState], arrays: Mapping[str, tuple[str, str]]) -> dict[str, NotQueueing]:
    """Return a record for each of the maps in `arrays` whose queueing is off although its setting does not say so."""
    interval = config.merged("defaults").get("polling_interval", "")
    records = {}
    for wwid, setting in queueing_settings(config, arrays).items():
        if setting not in ("fail", "0"):
            countdown = int(setting) * int(interval) if setting.isdecimal() and interval.isdecimal() else 0
            records[wwid] = NotQueueing(arrays[wwid], setting, maps[wwid].active_paths, maps[wwid].queued_seconds, countdown)
    return records


def is_queueing_off(state: MapState) -> bool:
    """Return whether multipathd and the kernel agree that a map does not queue."""
    return state.queueing == "off" and not state.queues


def must_disable_again(before: NotQueueing, after: MapState, setting: str) -> bool:
    """Return whether the `reconfigure` has undone a `disablequeueing` that was in force. `setting` is the present one.

    A new setting takes precedence over the admin's command, unless the map has no path: then new I/O would hang again.
    """
    if after.queueing in ("off", "-") and not after.queues:
        return False
    retries_left = before.queued_seconds < before.countdown
    if setting != before.setting:
        return not before.active_paths and ("queue" in before.setting or retries_left)
    return after.queueing == "on" or before.active_paths > 0 or not before.queued_seconds or retries_left


def _devices(config: Statement, vendor: str, product: str) -> Iterator[dict[str, str]]:
    """Yield the device entries that apply to an array, in order of precedence."""
    for key, values in reversed(device_entries(config).items()):
        if key.matches(vendor, product):
            yield values
