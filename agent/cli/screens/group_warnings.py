"""Grouping of warnings and notes by kind, so that thousands of one kind cannot hide a single one of another kind."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from store.errors import listed

Problem = Mapping[str, Any]

_NAMED = 5
_ORDER = {"error": 0, "warning": 1, "info": 2}
_MANY = {"alias-changed": "maps are renamed", "map-removed": "maps are removed", "alias-digit": "names end in a digit"}


def by_kind(problems: Iterable[Problem], *, verbose: bool) -> list[Problem]:
    """Return every error, then one warning per kind, then one note per kind. With `verbose`, nothing is merged."""
    kinds: dict[object, list[Problem]] = {}
    for index, problem in enumerate(sorted(problems, key=_gravity)):
        mergeable = problem.get("code") and _gravity(problem) > _ORDER["error"]
        kinds.setdefault((problem["severity"], problem["code"], problem.get("option")) if mergeable else index, []).append(problem)
    return [entry for group in kinds.values() for entry in (group if verbose or len(group) == 1 else [_as_one(group)])]


def _gravity(problem: Problem) -> int:
    return _ORDER.get(str(problem.get("severity")), 0)


def _as_one(group: Sequence[Problem]) -> Problem:
    """Merge problems of one kind, with the first as the example.

    The affected entries are listed, because a completed write cannot be repeated to see them.
    """
    first, names = group[0], list(dict.fromkeys(str(problem["key"]).removeprefix("wwid/") for problem in group if problem.get("key")))
    if len(names) > 1 and first["code"] in _MANY:
        message = f"{len(names)} {_MANY[first['code']]}: {listed(names, _NAMED)} (--verbose tells all); the first: {first.get('message')}"
        return {**first, "key": None, "option": None, "message": message}
    others = f": {listed(names[1:], _NAMED)}" if len(names) > 1 else ""
    return {**first, "message": f"{first.get('message')} (and {len(group) - 1} more like it{others}; --verbose tells all)"}
