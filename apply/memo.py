"""Memoization helpers that recompute results only for the inputs that changed since the previous call.

Each cache belongs to an object, such as a loop or the reconciler. Never create one at module level.
"""

from collections.abc import Callable, Mapping
from functools import wraps
from typing import Generic, TypeVar, TypeVarTuple

from store.document import changed_keys

Value = TypeVar("Value")
_Result = TypeVar("_Result")
Arguments = TypeVarTuple("Arguments")


class PerKeyCache(Generic[Value, _Result]):
    """An incremental map of a function over the values of a large mapping.

    Only the most recent mapping is cached. `compute` must depend on nothing but its argument. Values must never be mutated or be None.
    """

    def __init__(self, compute: Callable[[Value], _Result]) -> None:
        self._compute = compute
        self._last: tuple[Mapping[str, Value], Mapping[str, _Result]] = ({}, {})

    def __call__(self, values: Mapping[str, Value]) -> Mapping[str, _Result]:
        """Return the results by key, in arbitrary order. Thread-safe.

        The same object is returned for as long as the results are equal.
        """
        previous, results = self._last
        if changed := changed_keys(previous, values):
            recomputed = {key: self._compute(values[key]) for key in changed if key in values}
            if len(recomputed) < len(changed) or not recomputed.items() <= results.items():
                results = {**results, **recomputed}
                for key in changed.difference(recomputed):
                    del results[key]
            self._last = (dict(values), results)
        return results


def cache_last_call(function: Callable[[*Arguments], _Result]) -> Callable[[*Arguments], _Result]:
    """Cache the most recent call of a function whose arguments are not hashable. Thread-safe.

    Neither the arguments nor the result may be mutated.
    """
    last: tuple[object, _Result] | None = None

    @wraps(function)
    def wrapper(*arguments: *Arguments) -> _Result:
        nonlocal last
        cached = last
        result = cached[1] if cached is not None and cached[0] == arguments else function(*arguments)
        last = (arguments, result)
        return result

    return wrapper
