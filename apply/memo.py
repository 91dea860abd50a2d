"""What follows from large mappings, worked out only where they are not what they were last time. Pure."""

from collections.abc import Callable, Iterator, Mapping
from functools import wraps
from itertools import compress
from typing import Generic, TypeVar, TypeVarTuple

from store.document import differing

Value = TypeVar("Value")
Result = TypeVar("Result")
Arguments = TypeVarTuple("Arguments")


class ByKey(Generic[Value, Result]):
    """Holds the last mapping alone. `work` goes by nothing but the value, which is never changed and never None."""

    def __init__(self, work: Callable[[Value], Result]) -> None:
        self._work = work
        self._last: tuple[Mapping[str, Value], Mapping[str, Result]] = ({}, {})

    def __call__(self, values: Mapping[str, Value]) -> Mapping[str, Result]:
        """The results by key, in no order of meaning; the same object for as long as they are the same. Any thread may ask."""
        before, results = self._last
        if changed := differing(before, values):
            found = {key: self._work(values[key]) for key in changed if key in values}
            if len(found) < len(changed) or not found.items() <= results.items():
                results = {**results, **found}
                for key in changed.difference(found):
                    del results[key]
            self._last = (dict(values), results)
        return results


def found_in(results: Mapping[str, object]) -> Iterator[str]:
    """The keys whose result is true, or not empty. Mostly they are few of thousands, so Python takes no step for each."""
    return compress(results, results.values())


def once_for_the_same(work: Callable[[*Arguments], Result]) -> Callable[[*Arguments], Result]:
    """Holds the last call alone, for arguments that cannot be hashed. Neither they nor the result are ever changed. Any thread may ask."""
    last: tuple[object, Result] | None = None

    @wraps(work)
    def remembered(*arguments: *Arguments) -> Result:
        nonlocal last
        known = last
        result = known[1] if known is not None and known[0] == arguments else work(*arguments)
        last = (arguments, result)
        return result

    return remembered
