"""In which parts an edit goes that is too large for one: each is a valid configuration by itself.

What is added and changed comes first, and what is removed last: whoever has the first parts only lacks nothing that it had. Some changes
wait for others (a name that another LUN gives up, a storage that another one stands on), and some go only together, such as two LUNs that
swap their names. A removal that frees a name goes with whoever takes it.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from heapq import heappop, heappush

import msgspec

from apply.config.option_conflicts import check_section
from store.document import DEFAULTS, OVERRIDES, STORAGE_PREFIX, WWID_PREFIX, Changes, Document, Options
from store.errors import UsageError
from store.limits import limit
from store.section_config import write

_REMOVALS = 4
"""The first place of a removal, behind those of all changes."""
_encode = msgspec.msgpack.Encoder().encode


class Indivisible(UsageError):
    """Changes that go only together are too large for one edit."""

    def __init__(self, keys: Iterable[str], size: int, most: int) -> None:
        first, count = min(keys), len({*keys})
        what = first if count == 1 else f"{first} and {count - 1} more entries that can only change together"
        super().__init__(
            f"{what}: {size:,} bytes; at most {most:,} are taken in one edit",
            code="edit-too-large",
            hint="make it in several steps, each valid by itself: LUNs that pass their names on get other names first",
        )


def edit_bytes(changes: Changes) -> int:
    """What the changes take of an edit."""
    return sum(_bytes(key, value) for key, value in changes.items())


def in_parts(before: Document, changes: Changes, most: int) -> list[Changes]:
    """The changes in their order, as edits of at most `most` bytes; a single one if they fit. Raises Indivisible.

    Bounds of the whole configuration hold after every part: where there is no room for what is added, something goes first.
    """
    if edit_bytes(changes) <= most and len(changes) <= limit("edit_keys"):
        return [changes]
    parts: list[dict[str, Options | None]] = [{}]
    size = 0
    for unit in _ordered(before, changes):
        if unit.bytes > most or len(unit.keys) > limit("edit_keys"):
            raise Indivisible(unit.keys, unit.bytes, most)
        if size + unit.bytes > most or len(parts[-1]) + len(unit.keys) > limit("edit_keys"):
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
    luns: int
    """How many more there are then."""
    text: int
    """By how many bytes the configuration grows."""
    needs: set[str] = field(default_factory=set)
    """Keys that must have changed before."""

    @property
    def removes(self) -> bool:
        """Whether nothing of it stays."""
        return self.rank[0] >= _REMOVALS


def _ordered(before: Document, changes: Changes) -> Iterator[_Unit]:
    """The units in an order in which each finds what it needs."""
    units = sorted(_units(before, changes), key=lambda unit: unit.rank)
    of = {key: unit for unit in units for key in unit.keys}
    waiting = {id(unit): {id(of[key]) for key in unit.needs} - {id(unit)} for unit in units}
    waited: dict[int, list[_Unit]] = {}
    for unit in units:
        for needed in waiting[id(unit)]:
            waited.setdefault(needed, []).append(unit)
    left = {id(unit): unit for unit in units}
    room, ready = _Room(before), _Ready([unit for unit in units if not unit.removes and not waiting[id(unit)]], left)
    changing, removing = (_Row([unit for unit in units if unit.removes is removes], left) for removes in (False, True))
    while left:
        first = ready.next(room)
        if first is None:  # there is no room, or the rest of the changes wait for each other; or there are none left
            first = (removing.first() if ready.waits or not changing.first() else None) or ready.next() or changing.first()
        assert first is not None, "something is left"
        members = _with_needs(first, left, waiting)
        for unit in members:
            del left[id(unit)]
        for unit in members:
            for other in waited.get(id(unit), ()):
                waiting[id(other)].discard(id(unit))
                if id(other) in left and not waiting[id(other)] and not other.removes:
                    ready.add(other)
        whole = _joined(members)
        room.take(whole)
        yield whole


def _with_needs(first: _Unit, left: Mapping[int, _Unit], waiting: Mapping[int, set[int]]) -> list[_Unit]:
    """A unit with all that it still waits for, directly or not."""
    found, looked = {id(first): first}, [first]
    while looked:
        for other in waiting[id(looked.pop())]:
            if other not in found:
                found[other] = left[other]
                looked.append(left[other])
    return [*found.values()]


def _joined(members: list[_Unit]) -> _Unit:
    if len(members) == 1:
        return members[0]
    return _Unit(
        rank=members[0].rank,
        keys=[key for unit in members for key in unit.keys],
        bytes=sum(unit.bytes for unit in members),
        luns=sum(unit.luns for unit in members),
        text=sum(unit.text for unit in members),
    )


class _Row:
    """Units in their order, without those that are gone."""

    def __init__(self, units: Iterable[_Unit], left: Mapping[int, _Unit]) -> None:
        self._units, self._left = deque(units), left

    def first(self) -> _Unit | None:
        """The first of them that is still to come."""
        while self._units and id(self._units[0]) not in self._left:
            self._units.popleft()
        return self._units[0] if self._units else None


class _Room:
    """How far the configuration is from its bounds. One that is beyond them already may not grow."""

    def __init__(self, before: Document) -> None:
        self._luns = sum(key.startswith(WWID_PREFIX) for key in before)
        self._text = sum(_text_bytes(key, options) for key, options in before.items())

    def has(self, unit: _Unit) -> bool:
        """Whether the unit may come now."""
        luns = unit.luns <= 0 or self._luns + unit.luns <= limit("wwid_sections")
        return luns and (unit.text <= 0 or self._text + unit.text <= limit("config_bytes"))

    def take(self, unit: _Unit) -> None:
        """It comes."""
        self._luns += unit.luns
        self._text += unit.text


class _Ready:
    """The changes that wait for nothing, the first ones first: those that add LUNs, those that else add text, and those that do neither."""

    def __init__(self, units: Iterable[_Unit], left: Mapping[int, _Unit]) -> None:
        """`left` are those that are still to come."""
        self._left = left
        self._heaps: tuple[list[tuple[tuple[int, str], _Unit]], ...] = ([], [], [])
        for unit in units:
            self.add(unit)

    def add(self, unit: _Unit) -> None:
        heappush(self._heaps[0 if unit.luns > 0 else 1 if unit.text > 0 else 2], (unit.rank, unit))

    @property
    def waits(self) -> bool:
        """Whether there are any."""
        for heap in self._heaps:
            while heap and id(heap[0][1]) not in self._left:
                heappop(heap)
        return any(self._heaps)

    def next(self, room: _Room | None = None) -> _Unit | None:
        """The first one for which there is room, or the first one at all; None if there is none."""
        heaps = [heap for heap in self._heaps if self.waits and heap and (room is None or room.has(heap[0][1]))]
        return heappop(min(heaps, key=lambda heap: heap[0][0]))[1] if heaps else None


# -- what needs what --------------------------------------------------------------------------------------------------


def _units(before: Document, changes: Changes) -> list[_Unit]:
    """The changes, each with what it waits for; a removal that frees a name is one with whoever takes that."""
    needs = _needs(before, changes)
    owner: dict[str, str] = {}

    def first(key: str) -> str:
        while (up := owner.get(key, key)) != key:
            key = up
        return key

    for key, needed in needs.items():
        for other in needed:
            if changes[other] is None and changes[key] is not None and first(other) != first(key):
                owner[first(other)] = first(key)
    groups: dict[str, list[str]] = {}
    for key in changes:
        groups.setdefault(first(key), []).append(key)
    return [_unit(before, changes, keys, set().union(*(needs[key] for key in keys)) - {*keys}) for keys in groups.values()]


def _unit(before: Document, changes: Changes, keys: list[str], needs: set[str]) -> _Unit:
    luns = [key for key in keys if key.startswith(WWID_PREFIX)]
    return _Unit(
        rank=min((_rank(key, changes[key]), key) for key in keys),
        keys=keys,
        bytes=sum(_bytes(key, changes[key]) for key in keys),
        luns=sum((changes[key] is not None) - (key in before) for key in luns),
        text=sum(_text_bytes(key, changes[key]) - _text_bytes(key, before.get(key)) for key in keys),
        needs=needs,
    )


def _rank(key: str, value: Options | None) -> int:
    """The place of a change: what LUNs go by, LUNs, what stands on them, the rules over all; then what goes, from the top down."""
    if key == OVERRIDES:
        return 3
    place = 0 if key == DEFAULTS else 1 if key.startswith(WWID_PREFIX) else 2
    return place if value is not None else _REMOVALS + 2 - place


def _needs(before: Document, changes: Changes) -> dict[str, set[str]]:
    """Which other changes must come before each, or with it."""
    needs: dict[str, set[str]] = {key: set() for key in changes}
    held = {name: key for key in changes for name in _names(key, before.get(key))}
    for key, value in changes.items():
        for name in _names(key, value) - _names(key, before.get(key)):
            if held.get(name, key) != key:
                needs[key].add(held[name])
        old = _base(before.get(key))
        if old is not None:  # what it stood on goes only after it
            for under in (STORAGE_PREFIX + old[0], WWID_PREFIX + old[1]):
                if under in changes and changes[under] is None:
                    needs[under].add(key)
        new = _base(value)
        if new is not None and WWID_PREFIX + new[1] in changes and WWID_PREFIX + new[1] not in before:
            needs[key].add(WWID_PREFIX + new[1])
        if (base := _changed_base(before, changes, key)) is not None:
            needs[key].add(base)
    for later, earlier in _by_defaults(before, changes):
        needs[later].add(earlier)
    return needs


def _names(key: str, options: Options | None) -> set[str]:
    """What no other LUN may be called: a LUN's WWID, that in any case, and its alias."""
    if options is None or not key.startswith(WWID_PREFIX):
        return set()
    wwid = key.removeprefix(WWID_PREFIX)
    return {f"={wwid}", f"~{wwid.lower()}", *([f"={options['alias']}"] if "alias" in options else [])}


def _base(options: Options | None) -> tuple[str, str] | None:
    storage, colon, volume = (options or {}).get("base", "").partition(":")
    return (storage, volume) if colon else None


def _changed_base(before: Document, changes: Changes, key: str) -> str | None:
    """The next storage below one, as it will be, that changes too."""
    seen = {key}
    value = changes[key]
    while (base := _base(value)) is not None:
        under = STORAGE_PREFIX + base[0]
        if under in seen:
            return None
        if under in changes:
            return under
        seen.add(under)
        value = before.get(under)
    return None


def _by_defaults(before: Document, changes: Changes) -> Iterator[tuple[str, str]]:
    """Which LUNs can only be as they will be with the new defaults, and which must not be any more as they were; with what comes first."""
    if DEFAULTS not in changes:
        return
    old, new = before.get(DEFAULTS, {}), changes[DEFAULTS] or {}
    for key, value in changes.items():
        if not key.startswith(WWID_PREFIX):
            continue
        if value is not None and len(check_section(key, value, old)) > len(check_section(key, value, new)):
            yield key, DEFAULTS
        present = before.get(key)
        if present is not None and len(check_section(key, present, new)) > len(check_section(key, present, old)):
            yield DEFAULTS, key


# -- sizes ------------------------------------------------------------------------------------------------------------


def _bytes(key: str, value: Options | None) -> int:
    return len(_encode(key)) + len(_encode(None if value is None else dict(value)))


def _text_bytes(key: str, options: Options | None) -> int:
    if options is None or key == OVERRIDES:
        return 0
    try:
        return len(write({key: options}))
    except UsageError:
        return 0
