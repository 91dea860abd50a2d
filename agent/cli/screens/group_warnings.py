"""Warnings and notes by kind: thousands of one would hide one of another. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from store.errors import listed

Problem = Mapping[str, Any]

_NAMED = 5
_ORDER = {"error": 0, "warning": 1, "info": 2}
_MANY = {"alias-changed": "maps are renamed", "map-removed": "maps are removed", "alias-digit": "names end in a digit"}


def by_kind(problems: Iterable[Problem], *, verbose: bool) -> list[Problem]:
    """Each error, then one warning of each kind, then one note; all of them if `verbose`."""
    kinds: dict[object, list[Problem]] = {}
    for place, problem in enumerate(sorted(problems, key=_gravity)):
        folds = problem.get("code") and _gravity(problem) > _ORDER["error"]
        kinds.setdefault((problem["severity"], problem["code"], problem.get("option")) if folds else place, []).append(problem)
    return [each for alike in kinds.values() for each in (alike if verbose or len(alike) == 1 else [_as_one(alike)])]


def _gravity(problem: Problem) -> int:
    return _ORDER.get(str(problem.get("severity")), 0)


def _as_one(alike: Sequence[Problem]) -> Problem:
    """The first is the example. The entries are named: a write that is done cannot be asked again."""
    first, names = alike[0], list(dict.fromkeys(str(each["key"]).removeprefix("wwid/") for each in alike if each.get("key")))
    if len(names) > 1 and first["code"] in _MANY:
        message = f"{len(names)} {_MANY[first['code']]}: {listed(names, _NAMED)} (--verbose tells all); the first: {first.get('message')}"
        return {**first, "key": None, "option": None, "message": message}
    others = f": {listed(names[1:], _NAMED)}" if len(names) > 1 else ""
    return {**first, "message": f"{first.get('message')} (and {len(alike) - 1} more like it{others}; --verbose tells all)"}
