"""Detection of drift between the live maps and their configuration. multipathd may have read a value without applying it to the map.

Changes that multipathd makes automatically are not drift: exhausted retries, countdowns, and the grouping of failed paths.
"""

import re
from collections.abc import Iterable, Iterator, Mapping

from apply.files.main_file import MainFile
from apply.health.classify import SERVING, is_usable, path_classes
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.syntax.effective_value import same_value
from apply.syntax.queueing import QUEUE_FEATURE
from store.shell import shell_command

_IGNORED_FEATURES = frozenset({QUEUE_FEATURE, "retain_attached_hw_handler"})
"""Feature words that are controlled by other options."""
_QUEUE_MODE = re.compile(r"\bqueue_mode\s+(\w+)")
_TABLE_OPTIONS = frozenset({"path_selector", "features", "path_grouping_policy"})
_COMPARED = _TABLE_OPTIONS | {"no_path_retry"}


def find_drift(main: MainFile, live: DaemonSnapshot) -> dict[str, dict[str, str]]:
    """Return the managed maps that differ from their own configuration block, by WWID, each with a description by setting.

    Values that the daemon has not read from the managed file are reported by `verify_host` instead. Suspended maps are skipped
    because they are being reloaded.
    """
    maps, drift = live.maps, {}
    for wwid, wanted in main.luns.items():
        mpath = maps.get(wwid)
        if mpath is None or (_COMPARED.isdisjoint(wanted) and not has_stale_queueing(mpath)):
            continue
        if mpath.dm_st == "suspend":
            continue
        effective = live.luns.get(wwid, {})
        if wanted != effective:
            wanted = {key: value for key, value in wanted.items() if same_value(key, value, effective.get(key))}
        if differences := dict(_map_drift(wanted, mpath)):
            drift[wwid] = differences
    return drift


def wrong_queueing(main: MainFile, live: DaemonSnapshot, wwids: Iterable[str]) -> list[str]:
    """Return those of these maps whose queueing is not the `no_path_retry` that multipathd has read from our file.

    A map whose queueing is `off` is left out, because an admin may have disabled it.
    """
    wrong = []
    for wwid in wwids:
        wanted, mpath = main.luns.get(wwid, {}).get("no_path_retry"), live.maps.get(wwid)
        if wanted is None or mpath is None or mpath.queueing == "off" or mpath.dm_st == "suspend":
            continue
        if same_value("no_path_retry", wanted, live.luns.get(wwid, {}).get("no_path_retry")) and _queueing_drift(wanted, mpath):
            wrong.append(wwid)
    return wrong


def has_stale_queueing(mpath: Map) -> bool:
    """Return whether a map still queues although nothing configures that. multipathd leaves it so when the option is removed."""
    return mpath.queueing == "-" and mpath.queues


def _queued_io_message(name: str) -> str:
    """Return the message for a map that queues although it should not, while no path serves I/O."""
    command = shell_command("multipathd", "disablequeueing", "map", name)
    return f"I/O is queued until a path is usable. `{command}` stops the queueing, but the queued I/O is lost"


def _map_drift(wanted: Mapping[str, str], mpath: Map) -> Iterator[tuple[str, str]]:
    retry = wanted.get("no_path_retry")
    if _has_forgotten_queueing(retry, mpath):
        yield "no_path_retry", _opposite_queueing_message(retry, mpath)
    elif mpath.path_groups and (queueing := _queueing_drift(retry, mpath)):
        yield "no_path_retry", queueing
    if mpath.path_groups and not _TABLE_OPTIONS.isdisjoint(wanted):
        yield from _table_drift(wanted, mpath)


def _has_forgotten_queueing(wanted: str | None, mpath: Map) -> bool:
    """Return whether multipathd has no setting for a map that should queue, as after its start while the map had no paths.

    Retries that have run out show as `off` instead, so this is drift even while no path is usable.
    """
    return wanted not in (None, "fail", "0") and mpath.queueing == "-" and not mpath.queues


def _opposite_queueing_message(wanted: str | None, mpath: Map) -> str:
    return f"it {'queues' if mpath.queues else 'fails'} I/O when no path is usable, although no_path_retry is {wanted!r}"


def selector_drift(selector: str, mpath: Map) -> str:
    """Describe how a map's path selector differs from the wanted one. Return an empty string if it does not."""
    actual = {" ".join(group.selector.split()) for group in mpath.path_groups if group.selector}
    if not selector or not actual or actual == {" ".join(selector.split())}:
        return ""
    return f"path_selector is {', '.join(map(repr, sorted(actual)))} instead of {selector!r}"


def _table_drift(wanted: Mapping[str, str], mpath: Map) -> Iterator[tuple[str, str]]:
    if difference := selector_drift(wanted.get("path_selector", ""), mpath):
        yield "path_selector", difference
    yield from _feature_drift(wanted.get("features", ""), mpath)
    policy, groups = wanted.get("path_grouping_policy"), len(mpath.path_groups)
    if policy == "multibus" and groups > 1 and all(group.marginal_st == "normal" for group in mpath.path_groups):
        yield "path_grouping_policy", f"its paths are in {groups} groups instead of one (path_grouping_policy multibus)"
    elif policy == "failover" and groups < (paths := sum(1 for _ in mpath.paths())):
        yield "path_grouping_policy", f"its {paths} paths are in {groups} groups instead of one each (path_grouping_policy failover)"


def _feature_drift(wanted: str, mpath: Map) -> Iterator[tuple[str, str]]:
    actual = mpath.features.split()
    words = _QUEUE_MODE.sub("", wanted).split()[1:]
    if lacking := [word for word in words if word not in _IGNORED_FEATURES and word not in actual]:
        yield "features", f"its features do not include {' '.join(lacking)}"
    mode = _QUEUE_MODE.search(wanted)
    if mode and (mode[1] == "bio") != ("bio" in actual):  # the kernel prints no other mode
        yield "queue_mode", "it keeps the queue_mode with which it was created"


def _queueing_drift(wanted: str | None, mpath: Map) -> str:
    """Describe how a map's queueing differs from the `wanted` value of `no_path_retry`. Return an empty string if it matches."""
    if wanted is None:
        if not has_stale_queueing(mpath):
            return ""
        if not SERVING.isdisjoint(path_classes(mpath)):
            return "it still queues I/O when no path is usable, although no_path_retry is not set"
        return _queued_io_message(mpath.name)
    limited = mpath.queueing.endswith((" chk", " sec"))
    if mpath.queues and wanted.isdecimal() and not limited and mpath.queueing != "off":
        return f"it queues I/O without a time limit, although no_path_retry is {wanted!r}"
    if mpath.queues and wanted == "queue" and limited:
        return "it queues I/O only for a limited time, although no_path_retry is 'queue'"
    if not is_usable(mpath) and not (mpath.queues and wanted in ("fail", "0")):
        return ""  # the retries are counting down or have run out
    if mpath.queues is (wanted in ("fail", "0")):
        return _opposite_queueing_message(wanted, mpath)
    retries = mpath.queueing.removesuffix(" chk")
    if retries.isdecimal() and wanted.isdecimal() and int(retries) != int(wanted):
        return f"it has {retries} retries instead of {wanted}"
    return ""
