"""Splitting of an oversized edit into parts, each of which leaves a valid configuration.

Additions and modifications come first and removals last, so a node that has only the first parts has lost nothing. The changes are
sorted topologically, because some depend on others: a LUN needs a name that another LUN releases, or a storage needs its base.
Changes in a dependency cycle, such as two LUNs that swap names, form one indivisible unit. A removal that frees a name is in the
same unit as the change that uses the name.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from heapq import heappop, heappush

import msgspec

from apply.config.option_conflicts import check_option_conflicts
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Changes, Document, Options
from store.errors import UsageError
from store.grouping import group_by
from store.limits import limit
from store.section_config import format_document

_FIRST_REMOVAL_RANK = 4
"""The lowest rank of a removal, which is above the ranks of all other changes."""
_encode = msgspec.msgpack.Encoder().encode


class IndivisibleEditError(UsageError):
    """Changes that must be made together are too large for one edit."""

    def __init__(self, keys: Iterable[str], size: int, max_bytes: int) -> None:
        first, count = min(keys), len({*keys})
        subject = first if count == 1 else f"{first} and {count - 1} more sections that can only change together"
        super().__init__(
            f"{subject}: {size:,} bytes exceed the limit of {max_bytes:,} for one change",
            code="edit-too-large",
            hint="Split the change into steps that are each valid. If aliases are reused, first give those LUNs temporary aliases",
        )


def edit_bytes(changes: Changes) -> int:
    """Return the encoded size of the changes in an edit."""
    return sum(_encoded_bytes(key, value) for key, value in changes.items())


def split_changes(before: Document, changes: Changes, max_bytes: int) -> list[Changes]:
    """Split the changes into ordered edits of at most `max_bytes` each, or one edit if they fit. Raise IndivisibleEditError if they cannot.

    The limits on the whole configuration are met after every part. If there is no room for an addition, a removal is made first.
    """
    if edit_bytes(changes) <= max_bytes and len(changes) <= limit("edit_keys"):
        return [changes]
    parts: list[dict[str, Options | None]] = [{}]
    size = 0
    for unit in _ordered_units(before, changes):
        if unit.bytes > max_bytes or len(unit.keys) > limit("edit_keys"):
            raise IndivisibleEditError(unit.keys, unit.bytes, max_bytes)
        if size + unit.bytes > max_bytes or len(parts[-1]) + len(unit.keys) > limit("edit_keys"):
            parts.append({})
            size = 0
        parts[-1].update((key, changes[key]) for key in unit.keys)
        size += unit.bytes
    return [*parts]


@dataclass
class _Unit:
    """Sections that change together."""

    rank: tuple[int, str]
    keys: list[str]
    bytes: int
    lun_delta: int
    """The change in the number of LUNs."""
    text_delta: int
    """The growth of the configuration text, in bytes."""
    needs: set[str] = field(default_factory=set)
    """The keys that must change first."""

    @property
    def is_removal(self) -> bool:
        """Whether the unit consists of removals only."""
        return self.rank[0] >= _FIRST_REMOVAL_RANK


def _ordered_units(before: Document, changes: Changes) -> Iterator[_Unit]:
    """Yield the units in an order that satisfies their dependencies."""
    units = sorted(_build_units(before, changes), key=lambda unit: unit.rank)
    unit_by_key = {key: unit for unit in units for key in unit.keys}
    waiting = {id(unit): {id(unit_by_key[key]) for key in unit.needs} - {id(unit)} for unit in units}
    dependents: dict[int, list[_Unit]] = {}
    for unit in units:
        for needed in waiting[id(unit)]:
            dependents.setdefault(needed, []).append(unit)
    pending = {id(unit): unit for unit in units}
    budget, ready = _Budget(before), _ReadyUnits([unit for unit in units if not unit.is_removal and not waiting[id(unit)]], pending)
    changing, removing = (_UnitQueue([unit for unit in units if unit.is_removal is removes], pending) for removes in (False, True))
    while pending:
        first = ready.pop(budget)
        if first is None:  # no unit fits, the remaining changes depend on each other, or only removals remain
            first = (removing.first() if ready.has_units or not changing.first() else None) or ready.pop() or changing.first()
        assert first is not None, "something is left"
        members = _with_dependencies(first, pending, waiting)
        for unit in members:
            del pending[id(unit)]
        for unit in members:
            for other in dependents.get(id(unit), ()):
                waiting[id(other)].discard(id(unit))
                if id(other) in pending and not waiting[id(other)] and not other.is_removal:
                    ready.add(other)
        merged = _merge_units(members)
        budget.consume(merged)
        yield merged


def _with_dependencies(first: _Unit, pending: Mapping[int, _Unit], waiting: Mapping[int, set[int]]) -> list[_Unit]:
    """Return a unit together with all its pending direct and indirect dependencies."""
    closure, stack = {id(first): first}, [first]
    while stack:
        for other in waiting[id(stack.pop())]:
            if other not in closure:
                closure[other] = pending[other]
                stack.append(pending[other])
    return [*closure.values()]


def _merge_units(members: list[_Unit]) -> _Unit:
    if len(members) == 1:
        return members[0]
    return _Unit(
        rank=members[0].rank,
        keys=[key for unit in members for key in unit.keys],
        bytes=sum(unit.bytes for unit in members),
        lun_delta=sum(unit.lun_delta for unit in members),
        text_delta=sum(unit.text_delta for unit in members),
    )


class _UnitQueue:
    """An ordered queue of units that skips those already emitted."""

    def __init__(self, units: Iterable[_Unit], pending: Mapping[int, _Unit]) -> None:
        self._units, self._pending = deque(units), pending

    def first(self) -> _Unit | None:
        """Return the first pending unit, or None."""
        while self._units and id(self._units[0]) not in self._pending:
            self._units.popleft()
        return self._units[0] if self._units else None


class _Budget:
    """The room left under the configuration's limits. A configuration that already exceeds a limit may not grow."""

    def __init__(self, before: Document) -> None:
        self._luns = sum(key.startswith(WWID_PREFIX) for key in before)
        self._text = sum(_text_bytes(key, options) for key, options in before.items())

    def fits(self, unit: _Unit) -> bool:
        """Return whether the unit fits now."""
        luns = unit.lun_delta <= 0 or self._luns + unit.lun_delta <= limit("wwid_sections")
        return luns and (unit.text_delta <= 0 or self._text + unit.text_delta <= limit("config_bytes"))

    def consume(self, unit: _Unit) -> None:
        """Account for an emitted unit."""
        self._luns += unit.lun_delta
        self._text += unit.text_delta


class _ReadyUnits:
    """The changes without pending dependencies, in three heaps by rank: those that add LUNs, those that only add text, and the rest."""

    def __init__(self, units: Iterable[_Unit], pending: Mapping[int, _Unit]) -> None:
        """`pending` contains the units that have not been emitted yet."""
        self._pending = pending
        self._heaps: tuple[list[tuple[tuple[int, str], _Unit]], ...] = ([], [], [])
        for unit in units:
            self.add(unit)

    def add(self, unit: _Unit) -> None:
        heappush(self._heaps[0 if unit.lun_delta > 0 else 1 if unit.text_delta > 0 else 2], (unit.rank, unit))

    @property
    def has_units(self) -> bool:
        """Whether any unit is ready. Units that were already emitted are discarded."""
        for heap in self._heaps:
            while heap and id(heap[0][1]) not in self._pending:
                heappop(heap)
        return any(self._heaps)

    def pop(self, budget: _Budget | None = None) -> _Unit | None:
        """Remove and return the first unit that fits into `budget` (any unit if there is no budget), or None."""
        heaps = [heap for heap in self._heaps if self.has_units and heap and (budget is None or budget.fits(heap[0][1]))]
        return heappop(min(heaps, key=lambda heap: heap[0][0]))[1] if heaps else None


# -- dependencies -----------------------------------------------------------------------------------------------------


def _build_units(before: Document, changes: Changes) -> list[_Unit]:
    """Group the changes into units by union-find. A removal that frees a name joins the change that uses the name."""
    needs = _dependencies(before, changes)
    parents: dict[str, str] = {}

    def find_root(key: str) -> str:
        while (parent := parents.get(key, key)) != key:
            key = parent
        return key

    for key, needed in needs.items():
        for other in needed:
            if changes[other] is None and changes[key] is not None and find_root(other) != find_root(key):
                parents[find_root(other)] = find_root(key)
    groups = group_by(changes, find_root)
    return [_build_unit(before, changes, keys, set().union(*(needs[key] for key in keys)) - {*keys}) for keys in groups.values()]


def _build_unit(before: Document, changes: Changes, keys: list[str], needs: set[str]) -> _Unit:
    luns = [key for key in keys if key.startswith(WWID_PREFIX)]
    return _Unit(
        rank=min((_rank(key, changes[key]), key) for key in keys),
        keys=keys,
        bytes=sum(_encoded_bytes(key, changes[key]) for key in keys),
        lun_delta=sum((changes[key] is not None) - (key in before) for key in luns),
        text_delta=sum(_text_bytes(key, changes[key]) - _text_bytes(key, before.get(key)) for key in keys),
        needs=needs,
    )


def _rank(key: str, value: Options | None) -> int:
    """Return the rank of a change. The order is defaults, LUNs, storages, overrides, and then removals from storages to defaults."""
    if key == OVERRIDES:
        return 3
    rank = 0 if key == DEFAULTS else 1 if key.startswith(WWID_PREFIX) else 2
    return rank if value is not None else _FIRST_REMOVAL_RANK + 2 - rank


def _dependencies(before: Document, changes: Changes) -> dict[str, set[str]]:
    """Return, for each change, the other changes that must precede or accompany it."""
    needs: dict[str, set[str]] = {key: set() for key in changes}
    owners = {name: key for key in changes for name in _reserved_names(key, before.get(key))}
    for key, value in changes.items():
        for name in _reserved_names(key, value) - _reserved_names(key, before.get(key)):
            if owners.get(name, key) != key:
                needs[key].add(owners[name])
        old = _base(before.get(key))
        if old is not None:  # the old base may be removed only after this change
            for base_key in (STORAGE_PREFIX + old[0], WWID_PREFIX + old[1]):
                if base_key in changes and changes[base_key] is None:
                    needs[base_key].add(key)
        new = _base(value)
        if new is not None and WWID_PREFIX + new[1] in changes and WWID_PREFIX + new[1] not in before:
            needs[key].add(WWID_PREFIX + new[1])
        if (base := _changed_base(before, changes, key)) is not None:
            needs[key].add(base)
    for later, earlier in _defaults_dependencies(before, changes):
        needs[later].add(earlier)
    return needs


def _reserved_names(key: str, options: Options | None) -> set[str]:
    """Return the names that a LUN reserves: its WWID, its WWID ignoring case, and its alias."""
    if options is None or not key.startswith(WWID_PREFIX):
        return set()
    wwid = key.removeprefix(WWID_PREFIX)
    return {f"={wwid}", f"~{wwid.lower()}", *([f"={options['alias']}"] if "alias" in options else [])}


def _base(options: Options | None) -> tuple[str, str] | None:
    storage, colon, volume = (options or {}).get("base", "").partition(":")
    return (storage, volume) if colon else None


def _changed_base(before: Document, changes: Changes, key: str) -> str | None:
    """Return the key of the nearest storage in the new chain of bases that also changes, or None."""
    visited = {key}
    value = changes[key]
    while (base := _base(value)) is not None:
        base_key = STORAGE_PREFIX + base[0]
        if base_key in visited:
            return None
        if base_key in changes:
            return base_key
        visited.add(base_key)
        value = before.get(base_key)
    return None


def _defaults_dependencies(before: Document, changes: Changes) -> Iterator[tuple[str, str]]:
    """Yield (later, earlier) pairs for LUNs whose new options need the new defaults, or whose old options conflict with them."""
    if DEFAULTS not in changes:
        return
    old, new = before.get(DEFAULTS, {}), changes[DEFAULTS] or {}
    for key, value in changes.items():
        if not key.startswith(WWID_PREFIX):
            continue
        if value is not None and len(check_option_conflicts(key, value, old)) > len(check_option_conflicts(key, value, new)):
            yield key, DEFAULTS
        present = before.get(key)
        if present is not None and len(check_option_conflicts(key, present, new)) > len(check_option_conflicts(key, present, old)):
            yield DEFAULTS, key


# -- sizes ------------------------------------------------------------------------------------------------------------


def _encoded_bytes(key: str, value: Options | None) -> int:
    return len(_encode(key)) + len(_encode(None if value is None else dict(value)))


def _text_bytes(key: str, options: Options | None) -> int:
    if options is None or key == OVERRIDES:
        return 0
    try:
        return len(format_document({key: options}))
    except UsageError:
        return 0
