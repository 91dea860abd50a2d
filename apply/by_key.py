"""What each value of a mapping leads to, worked out only where the value is another one than last time. Pure."""

from collections.abc import Callable, Mapping
from typing import Generic, TypeVar

from store.document import differing

Value = TypeVar("Value")
Result = TypeVar("Result")


class ByKey(Generic[Value, Result]):
    """Holds the last mapping alone. `work` goes by nothing but the value, which is never changed and never None."""

    def __init__(self, work: Callable[[Value], Result]) -> None:
        self._work = work
        self._last: tuple[Mapping[str, Value], Mapping[str, Result]] = ({}, {})

    def __call__(self, values: Mapping[str, Value]) -> Mapping[str, Result]:
        """The results by key, in no order of meaning; any thread may ask."""
        before, results = self._last
        if changed := differing(before, values):
            results = {**results, **{key: self._work(values[key]) for key in changed if key in values}}
            for key in changed.difference(values):
                del results[key]
            self._last = (dict(values), results)
        return results
