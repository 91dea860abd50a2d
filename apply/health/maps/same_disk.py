"""The disk attributes that the paths of a map report: serial number, vendor, product, size and LUN number."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple, TypeVar

import msgspec
from msgspec import UNSET

from apply.cells.multipath_map import ListedPath
from apply.multipathd.topology import Seen, SeenPath, clean, size_bytes, size_range
from store.codes.entry import Code
from store.limits import limit

MOST_VALUES = limit("disk_values")

Value = TypeVar("Value", str, int)


class SeenDisk(NamedTuple):
    """The disk attributes of all paths in the format of `MapDetail`: sorted, truncated, and without empty strings."""

    serials: Sequence[str]
    vendors: Sequence[str]
    products: Sequence[str]
    path_sizes: Sequence[int]
    lun_numbers: Sequence[int]


class DiskFaults(NamedTuple):
    """The problems of the disk behind a map: those that make it unsafe, those that need attention, and informational flags."""

    unsafe: tuple[Code, ...] = ()
    faults: tuple[Code, ...] = ()
    flags: tuple[Code, ...] = ()


Sizes = frozenset[tuple[int, int]]
"""The sizes that the paths report, each as a lower and an upper bound in bytes."""


@dataclass(frozen=True)
class Disk:
    """The disk behind a LUN: its paths and the summary that its cell reports.

    `exact` has the path sizes by device, where the kernel reported them. `size` is the last size in bytes on which the paths and
    the map agreed.
    """

    seen: Seen
    exact: Mapping[str, int]
    told: SeenDisk
    sizes: Sizes
    size: int | None


def look(seen: Seen, exact: Mapping[str, int], map_size: int | None, before: Disk | None) -> Disk:
    """Return the state of a disk after this poll. `map_size` is in bytes. See `path_size_ranges` for `exact`."""
    unchanged = before is not None and before.seen is seen and before.exact == exact
    sizes = before.sizes if before is not None and unchanged else sizes_told(seen, exact)
    agreed = agreed_size(sizes, map_size)
    size = agreed if agreed is not None or before is None else before.size
    if before is not None and unchanged:
        return before if before.size == size else replace(before, size=size)
    return Disk(seen, exact, told_disk(seen, exact), sizes, size)


def sizes_told(seen: Seen, exact: Mapping[str, int]) -> Sizes:
    """Return the path sizes. The kernel's `exact` sizes by device take precedence over multipathd's rounded ones."""
    return frozenset((size, size) for size in exact.values()) if exact else frozenset(map(size_range, seen.sizes))


def told_disk(seen: Seen, exact: Mapping[str, int]) -> SeenDisk:
    """Summarize the disk attributes of a LUN's paths. See `path_size_ranges` for `exact`."""
    return SeenDisk(
        serials=_few(map(clean, seen.serials)),
        vendors=_few({clean(path.vendor) for path in seen.paths.values() if path.vendor}),
        products=_few(map(clean, seen.products)),
        path_sizes=_few(set(exact.values()) or {size for text in seen.sizes if (size := size_bytes(text))}),
        lun_numbers=_few({number for path in seen.paths.values() if (number := lun_number(path.hcil)) is not None}),
    )


def agreed_size(sizes: Sizes, map_size: int | None) -> int | None:
    """Return the size of a LUN if all paths and the map agree on it, or else None."""
    if map_size is None or len(sizes) != 1:
        return None
    [(low, high)] = sizes
    return map_size if low <= map_size <= high else None


def lun_number(hcil: str) -> int | None:
    """Return the LUN number in `H:C:T:L`. With flat space addressing the kernel adds 0x4000 to it (SAM-5, section 4.7.7.3)."""
    number = hcil.rpartition(":")[2]
    if not number.isdecimal():
        return None
    return int(number) & 0x3FFF if 0x4000 <= int(number) < 0x8000 else int(number)


def with_disk(listed: ListedPath, told: SeenPath | None, size: int | None, disk: SeenDisk) -> ListedPath:
    """Return the path with those disk attributes on which the map's paths disagree. `size` is its exact size, if known."""
    if told is None:
        return listed
    number = lun_number(told.hcil)
    return msgspec.structs.replace(
        listed,
        serial=clean(told.serial) if len(disk.serials) > 1 else UNSET,
        product=clean(told.product) if len(disk.products) > 1 else UNSET,
        size_bytes=size or size_bytes(told.size) or UNSET if len(disk.path_sizes) > 1 else UNSET,
        lun_number=number if len(disk.lun_numbers) > 1 and number is not None else UNSET,
    )


def differs(disk: SeenDisk) -> bool:
    """Return whether the paths disagree on any disk attribute."""
    return max(map(len, (disk.serials, disk.products, disk.path_sizes, disk.lun_numbers))) > 1


def array_name(text: str) -> str:
    """Sanitize a vendor or product name from multipathd. Return an empty string if it is the placeholder."""
    return "" if text == "##" else clean(text).strip()


def _few(values: Iterable[Value]) -> list[Value]:
    return sorted(values)[:MOST_VALUES]
