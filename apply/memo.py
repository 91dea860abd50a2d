"""Memoization helpers that recompute results only for the inputs that changed since the previous call.

Each cache belongs to an object, such as a loop or the reconciler. Never create one at module level. A bounded `lru_cache` on a pure
function is the exception. `tests/test_pure_modules.py` checks the pure modules for mutable caches.

Caches limit the work of a poll or an edit to the few LUNs that have changed. A cache of computed values must give the same result as a
fresh computation. Unchanged LUNs, maps and cells remain the same Python objects, so later steps can skip them by identity
(`changed_by_identity` in `store/health/cells.py`). WWIDs and names are interned on input, which makes comparing them cheap. Readers of
cells decode only the fields that they need into a hashable `Detail`, and cache their result under it, so that LUNs share results.

These helpers serve the smaller caches, such as those of the reconciler. The main caches are classes of their own:

| cache | content | owner |
|--|--|--|
| `ModelCache` | typed models of the configuration | `ClusterView` |
| `ConfigTextCache` | the canonical text of each section | `ClusterView` |
| `RowJsonCache` | the encoded JSON of each matrix row | `ClusterView` |
| `SanIndex` | the pattern of each LUN on each node, the snapshot of the SAN, and its causes | `ClusterView` |
| `AuditProblems` | the audit's part of the list of problems | `Problems` |
| `RenderCache` | the rendered multipath.conf section of each LUN | `DesiredStateBuilder`, in `ApplyLoop` |
| `ProblemListCache` | the grouped problems of the current evidence, each list with its last check of all LUNs | `Problems` |
| `ReplyCache` | multipathd's parsed replies, map by map | `Host` |
| `CachedRecords` | all records of the database | `NodeRecords` |
| `CachedCell`, `MapObservations` | the last cell and the identified paths of each map | `PollState`, in `MapObserver` |
| `LvmCache` | LVM's report on volume groups | `VolumeGroups`, in `StorageLoop` |
| `DeviceCache` | the sysfs facts of block devices, until their next kernel event | `UserScanner` |
| `SharedDevices` | without events, the same facts until the audit's next reading begins | `AuditHost` |
| `HostDisks` | the WWID and the bus of each disk, while its device exists | `HostAccess` |
| `OpenFileScanner` | the last scan of all processes' open files | `UserScanner` |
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
