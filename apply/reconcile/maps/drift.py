"""What the live maps do, beside what is configured for them: the daemon may have read a value and its map still do something else.

Pure. What multipathd changes by itself is no difference: retries that ran out, countdowns, and where failed paths stand.
"""

from collections.abc import Iterable, Iterator, Mapping

from apply.files.main_file import MainFile
from apply.health.classify import SERVING, is_usable, path_classes
from apply.memo import ByKey, found_in
from apply.multipathd.topology import QUEUE, Live, Map
from apply.syntax.same_value import same_value

_IGNORED = frozenset({QUEUE, "retain_attached_hw_handler"})
"""Words of the features that other options stand for."""
_IN_TABLE = frozenset({"path_selector", "features", "path_grouping_policy"})
_COMPARED = _IN_TABLE | {"no_path_retry"}
_compared: ByKey[Mapping[str, str], bool] = ByKey(lambda options: not _COMPARED.isdisjoint(options))


def differences(main: MainFile, live: Live) -> dict[str, str]:
    """The maps of our LUNs that do something else than their own block says, by WWID, and what.

    A value that the daemon has not taken over from our file is told of by `verify`. A suspended map is just being loaded.
    """
    blocks, left, found = live.luns, _left_queueing(live.maps), {}
    compared = _compared(main.luns)
    for wwid in {*found_in(compared), *filter(main.luns.__contains__, found_in(left))}:
        wanted, each = main.luns[wwid], live.maps.get(wwid)
        if each is None or each.dm_st == "suspend" or not each.path_groups:
            continue
        effective = blocks.get(wwid, {})
        taken = (
            wanted if wanted == effective else {key: value for key, value in wanted.items() if same_value(key, value, effective.get(key))}
        )
        told = "; ".join(_differences(taken, each))
        if told:
            found[wwid] = told
    return found


def wrong_queueing(main: MainFile, live: Live, wwids: Iterable[str]) -> list[str]:
    """Return those of these maps whose queueing is not the `no_path_retry` that multipathd has read from our file.

    A map whose queueing is `off` is left out, because an admin may have disabled it.
    """
    wrong = []
    for wwid in wwids:
        wanted, found = main.luns.get(wwid, {}).get("no_path_retry"), live.maps.get(wwid)
        if wanted is None or found is None or found.queueing == "off" or found.dm_st == "suspend":
            continue
        if same_value("no_path_retry", wanted, live.luns.get(wwid, {}).get("no_path_retry")) and _queueing(wanted, found):
            wrong.append(wwid)
    return wrong


def left_queueing(found: Map) -> bool:
    """Whether a map keeps I/O back without a path though nothing chooses that for it: multipathd leaves it so when the option goes."""
    return found.queueing == "-" and found.queues


_left_queueing = ByKey(left_queueing)


def waits_for_a_path(name: str) -> str:
    """What is said of a map that queues although it should not, while no path serves I/O."""
    return f"I/O waits for a path; `multipathd disablequeueing map {name}` ends that, and the I/O that waits is lost"


def _differences(wanted: Mapping[str, str], found: Map) -> Iterator[str]:
    queueing = _queueing(wanted.get("no_path_retry"), found)
    if queueing:
        yield queueing
    if not _IN_TABLE.isdisjoint(wanted):
        yield from _in_table(wanted, found)


def _in_table(wanted: Mapping[str, str], found: Map) -> Iterator[str]:
    selectors = {group.selector for group in found.path_groups if group.selector}
    selector = wanted.get("path_selector")
    if selector and selectors and {" ".join(selector.split())} != {" ".join(each.split()) for each in selectors}:
        yield f"path_selector is {', '.join(map(repr, sorted(selectors)))} instead of {selector!r}"
    live = found.features.split()[1:]
    lacking = [word for word in wanted.get("features", "").split()[1:] if word not in _IGNORED and word not in live]
    if lacking:
        yield f"its features lack {' '.join(lacking)}"
    policy, groups = wanted.get("path_grouping_policy"), len(found.path_groups)
    paths = sum(1 for _ in found.paths())
    if policy == "multibus" and groups > 1 and all(group.marginal_st == "normal" for group in found.path_groups):
        yield f"its paths are in {groups} groups instead of one (path_grouping_policy multibus)"
    elif policy == "failover" and groups < paths:
        yield f"its {paths} paths are in {groups} groups instead of one each (path_grouping_policy failover)"


def _queueing(wanted: str | None, found: Map) -> str:
    if wanted is None:
        if not left_queueing(found):
            return ""
        if not SERVING.isdisjoint(path_classes(found)):
            return "it goes on queueing I/O that finds no path, though no_path_retry is not set"
        return waits_for_a_path(found.name)
    limited = found.queueing.endswith((" chk", " sec"))
    if found.queues and wanted.isdecimal() and not limited and found.queueing != "off":
        return f"it queues I/O without a time limit, though no_path_retry is {wanted!r}"
    if found.queues and wanted == "queue" and limited:
        return "it queues I/O only for a limited time, though no_path_retry is 'queue'"
    if not is_usable(found) and not (found.queues and wanted in ("fail", "0")):
        return ""  # retries that are counted down or ran out
    if found.queues is (wanted in ("fail", "0")):
        return f"it {'queues' if found.queues else 'fails'} I/O that finds no path, though no_path_retry is {wanted!r}"
    retries = found.queueing.removesuffix(" chk")
    if retries.isdecimal() and wanted.isdecimal() and int(retries) != int(wanted):
        return f"it has {retries} retries instead of {wanted}"
    return ""
