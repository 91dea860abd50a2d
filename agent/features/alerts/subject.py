"""The subject line of an alert: the problem first, then the affected LUNs and nodes, short enough for a mail list or a pager."""

from collections.abc import Sequence

from store.errors import abbreviate_list, amount

MAX_SUBJECT_CHARS = 100
_MAX_CLUSTER_CHARS = 24
"""A longer cluster name is shortened, so that it leaves room for the problem."""
_MAX_LISTED_NAMES = 3
_ELLIPSIS = "..."
_MIN_PROBLEM_CHARS = len("one path left" + _ELLIPSIS)


def plain_subject(cluster: str, text: str) -> str:
    """Return the subject of an alert that reports no problem."""
    return _shorten(f"[pathmesh {_shorten(cluster, _MAX_CLUSTER_CHARS)}] {text}", MAX_SUBJECT_CHARS)


def problem_subject(
    cluster: str, status: str, problem: str, names: Sequence[str], nodes: Sequence[str], more: int, node_count: int = 0
) -> str:
    """Return a subject such as `[pathmesh demo] WARNING: a path has failed: vm-01 on n3 (and 2 more problems)`.

    `names` are the affected LUNs or storages, and `more` is the number of other problems. If the subject is too long, the problem and
    its location each get half of the available space, but the problem always keeps its first words.
    """
    if len(nodes) == node_count > _MAX_LISTED_NAMES:
        nodes = [f"all {node_count} nodes"]
    head = plain_subject(cluster, f"{status}: ")
    tail = f" (and {amount(more, 'more problem')})" if more else ""
    room = MAX_SUBJECT_CHARS - len(head) - len(tail)
    if len(problem) + len(_location(names, nodes, MAX_SUBJECT_CHARS)) + len(": ") > room and more:
        room, tail = room + len(tail) - len(f" (+{more})"), f" (+{more})"
    location_share = min(room // 2, room - _MIN_PROBLEM_CHARS - len(": "))
    location = _location(names, nodes, max(room - len(problem) - len(": "), location_share))
    suffix = f": {location}" if location else ""
    return f"{head}{_shorten(problem, room - len(suffix))}{suffix}{tail}"


def _location(names: Sequence[str], nodes: Sequence[str], room: int) -> str:
    """Return `LUNS on NODES` in at most `room` characters. List fewer names first, then shorten the longer part."""
    for listed in range(_MAX_LISTED_NAMES, 0, -1):
        resources, hosts = abbreviate_list(names, listed), abbreviate_list(nodes, listed)
        location = " on ".join(filter(None, (resources, hosts)))
        if len(location) <= room:
            return location
    if not (resources and hosts):
        return _shorten_list(names or nodes, room)
    room -= len(" on ")
    hosts = _shorten_list(nodes, max(room - len(resources), room // 2))
    return f"{_shorten_list(names, room - len(hosts))} on {hosts}"


def _shorten_list(names: Sequence[str], room: int) -> str:
    """Return the first name and the number of the others, as in `vm-01 +3`."""
    others = f" +{len(names) - 1}" if len(names) > 1 else ""
    return _shorten(_shorten(names[0], room - len(others)) + others, room)


def _shorten(text: str, room: int) -> str:
    if len(text) <= room:
        return text
    return text[: room - len(_ELLIPSIS)].rstrip() + _ELLIPSIS if room > len(_ELLIPSIS) else text[: max(room, 0)]
