"""The knowledge of multipathd's built-in values for each kind of array.

multipathd prints a built-in `device` entry merged with the lines that it has read. A line that was removed from a file since then looks
exactly like a built-in value. A value therefore counts as built in only if it was seen after a `reconfigure` with no such line.
"""

from collections.abc import Collection, Iterable, Mapping

from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.journal import BuiltInValue
from apply.syntax.effective_value import DeviceKey, device_entries, device_key, printed_values
from apply.syntax.incremental_reader import read_incrementally
from apply.syntax.queueing import FLUSH, QUEUE_FEATURE, RETRIES
from apply.syntax.reader import Statement
from store.limits import limit

KEYWORDS = (RETRIES, "features", FLUSH)
"""The keywords of a `device` entry that decide the queueing."""
WHOLE_ENTRY = "vendor"
"""Every entry has this keyword, so its value is built in if the entry is."""
BuiltIn = Mapping[tuple[DeviceKey, str], str]
"""The built-in values by entry and keyword. An empty one means that the entry has none."""


def learned(known: Iterable[BuiltInValue], before: DaemonSnapshot, loaded: Statement, texts: Iterable[str]) -> tuple[BuiltInValue, ...]:
    """Return the `known` values, updated from a daemon that has just read its files. `texts` are all that it may have read.

    A value that a line hides now is known to be no built-in one if the daemon lacked it `before`, although it had such a map.
    """
    written = {item for text in texts if "device" in text for item in _written(read_incrementally(text))}
    former = device_entries(before.config)
    values = {item[:4]: item for item in known}
    for key, entry in device_entries(loaded).items():
        was_listed = any(key.matches(*model) for model in before.arrays)
        for keyword in (*KEYWORDS, WHOLE_ENTRY):
            is_hidden = (key, keyword) in written
            if not is_hidden or (was_listed and keyword not in former.get(key, {})):
                values.pop((*key, keyword), None)  # the newest are last
                values[(*key, keyword)] = BuiltInValue(*key, keyword, "" if is_hidden else entry.get(keyword, ""))
    return tuple(values.values())[-limit("built_in_values") :]


def remembered(known: Collection[BuiltInValue]) -> BuiltIn:
    """Return all values, including those that a file hides now. An upgrade of multipath-tools may have changed such a value."""
    return {(DeviceKey(item.vendor, item.product, item.revision), item.keyword): item.value for item in known}


def confirmed(known: Collection[BuiltInValue], loaded: Statement) -> BuiltIn:
    """Return the values that the daemon still shows."""
    entries = device_entries(loaded)
    return {(key, keyword): value for (key, keyword), value in remembered(known).items() if entries.get(key, {}).get(keyword) == value}


def _written(root: Statement) -> Iterable[tuple[DeviceKey, str]]:
    for device in root.devices():
        key = device_key(device)
        entry = printed_values(device)
        yield from ((key, keyword) for keyword in entry)
        if QUEUE_FEATURE in entry.get("features", ""):  # multipathd turns it into this option when it merges two entries
            yield key, RETRIES
