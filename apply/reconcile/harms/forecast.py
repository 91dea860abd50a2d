"""The state of each map now, and after multipathd has read a set of files. The precedence is that of libmultipath/propsel.c."""

import math
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from types import MappingProxyType
from typing import NamedTuple

from apply.health.classify import SERVING, has_path
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile.harms.built_in import KEYWORDS, WHOLE_ENTRY, BuiltIn
from apply.reconcile.harms.next_paths import NextPaths, PathLoss, Properties
from apply.reconcile.names.prediction import NextMaps
from apply.syntax.effective_value import DeviceKey, device_entries, device_key, effective_lun_settings, printed_values
from apply.syntax.queueing import FLUSH, QUEUE_FEATURE, RETRIES, Queueing, queueing_of, retry_count
from apply.syntax.reader import Statement
from store.grouping import group_by

_Model = tuple[str, str, str]
_NONE: Mapping[str, PathLoss] = MappingProxyType({})


class MapFate(NamedTuple):
    """One map after a `reconfigure`: its queueing, and the path devices that it has lost."""

    queueing: Queueing
    lost_paths: Mapping[str, PathLoss] = _NONE


def forecast(live: DaemonSnapshot, texts: Mapping[str, str], built_in: BuiltIn, properties: Properties | None = None) -> dict[str, MapFate]:
    """Return the fate of each map by WWID. `texts` are all files by path, in reading order. See `NextPaths` for `properties`."""
    losses = NextPaths(live, texts).losses(properties or {})
    return {wwid: MapFate(queueing, losses.get(wwid, _NONE)) for wwid, queueing in next_queueing(live, texts, built_in, live.maps).items()}


def next_queueing(live: DaemonSnapshot, texts: Mapping[str, str], built_in: BuiltIn, wwids: Collection[str]) -> dict[str, Queueing]:
    """Return the queueing that the files give to these maps, by WWID."""
    maps = NextMaps(live, texts)
    result: dict[str, Queueing] = {}
    for alike in _alike(live, wwids, maps.own_settings):
        settings, unknown = _shared_settings(live.config, maps.files, built_in, live.array_of(alike[0]))
        own = maps.own_settings(alike[0])
        result.update(dict.fromkeys(alike, _with_doubts({**settings, **own}, unknown.difference(own))))
    return result


def present_queueing(live: DaemonSnapshot) -> dict[str, Queueing]:
    """Return the queueing of each map with the configuration that multipathd has loaded, by WWID."""
    result = {}
    for alike in _alike(live, live.maps, lambda wwid: live.luns.get(wwid, {})):
        loaded = queueing_of(live.loaded_settings(alike[0]))
        first = live.maps[alike[0]]
        for same in [[wwid] for wwid in alike] if first.queues and first.queueing == "-" else [alike]:  # their paths decide
            retries = _actual_retries(live.maps[same[0]], loaded, has_config=bool(live.config.children))
            result.update(dict.fromkeys(same, loaded._replace(retries=retries, is_known=True)))
    return result


def _alike(live: DaemonSnapshot, wwids: Collection[str], own_settings: Callable[[str], Mapping[str, str]]) -> Iterable[list[str]]:
    """Group the maps that get the same queueing. A host has few groups, so this saves 50 ms for each 1,000 maps."""

    def kind(wwid: str) -> Hashable:
        mpath = live.maps[wwid]
        return (mpath.vend, mpath.prod, mpath.rev, mpath.queueing, mpath.features, *map(own_settings(wwid).get, KEYWORDS))

    return group_by(wwids, kind).values()


def _actual_retries(mpath: Map, loaded: Queueing, *, has_config: bool) -> float:
    """Return the `loaded` retries, or more if the map shows more. Its array is unknown without a path device, for example."""
    # Nothing configures the queueing of a map that shows `-`. That matters only while it holds I/O.
    if not mpath.queues or (mpath.queueing == "-" and has_path(mpath, SERVING)):
        return loaded.retries
    number, _, unit = mpath.queueing.partition(" ")
    shown = retry_count(number)
    if mpath.queueing in ("on", "-") or not has_config or not loaded.is_known:
        return math.inf
    if shown is not None and unit == "sec" and loaded.interval:
        shown = math.ceil((shown - 1) / loaded.interval)  # the countdown begins with one extra second
    return max(loaded.retries, shown or 0) or math.inf


def _shared_settings(loaded: Statement, files: Statement, built_in: BuiltIn, model: _Model) -> tuple[dict[str, str], frozenset[str]]:
    """Return the settings that the files give to all LUNs of an array, and the keywords that an unknown value may decide."""
    entries = _next_entries(loaded, files, built_in, model)
    if not any(model) or not loaded.children:
        entries.append(dict.fromkeys(KEYWORDS))
    array: dict[str, str] = {}
    unknown: set[str] = set()
    for entry in entries:
        for keyword, value in entry.items():
            if value is None:
                unknown.add(keyword)
            else:
                array[keyword] = value
                unknown.discard(keyword)
    return effective_lun_settings(files, array, {}), frozenset(unknown.difference(printed_values(*files.sections("overrides"))))


def _next_entries(loaded: Statement, files: Statement, built_in: BuiltIn, model: _Model) -> list[dict[str, str | None]]:
    """Return the array's `device` entries by rising precedence. A value is None if it may be built in or may have left a file."""
    entries: dict[DeviceKey, dict[str, str | None]] = {}
    for key, values in device_entries(loaded).items():
        if key.matches(*model):
            shown = {keyword: built_in.get((key, keyword)) for keyword in KEYWORDS if keyword in values}
            entries[key] = {keyword: value for keyword, value in shown.items() if value != ""}
    written = set()
    for device in files.devices():
        key = device_key(device)
        if not key.matches(*model):
            continue
        entry = entries.pop(key, {}) | printed_values(device)
        if QUEUE_FEATURE in (entry.get("features") or "") and RETRIES not in entry:
            # multipathd turns the feature into the option whenever it merges the entry with an earlier one.
            if key in written or built_in.get((key, WHOLE_ENTRY)):
                entry[RETRIES] = "queue"
            elif RETRIES in files.merged("defaults") or any(RETRIES in weaker for weaker in entries.values()):
                entry[RETRIES] = None
        entries[key] = entry
        written.add(key)
    return list(entries.values())


def _with_doubts(settings: Mapping[str, str], unknown: Collection[str]) -> Queueing:
    queueing = queueing_of(settings)
    if not unknown:
        return queueing
    is_doubtful = RETRIES in unknown or ("features" in unknown and RETRIES not in settings)
    return queueing._replace(is_known=queueing.is_known and not is_doubtful, flushes=queueing.flushes or FLUSH in unknown)
