"""What the paths of a map report about the disk behind them. Pure."""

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
    """What the paths say of the disk at their ends, as `MapDetail` tells it: sorted, bounded, without empty texts."""

    serials: Sequence[str]
    vendors: Sequence[str]
    products: Sequence[str]
    path_sizes: Sequence[int]
    lun_numbers: Sequence[int]


class DiskFaults(NamedTuple):
    """What is wrong with the disk behind a map: what makes it unsafe, what merely wants somebody to look, and hints."""

    unsafe: tuple[Code, ...] = ()
    faults: tuple[Code, ...] = ()
    flags: tuple[Code, ...] = ()


Sizes = frozenset[tuple[int, int]]
"""The sizes that paths tell, each as the smallest and the largest that it may be, in bytes."""


@dataclass(frozen=True)
class Disk:
    """The disk behind a LUN: what was seen of it, how that is told, and the size in bytes of which its paths and its map agreed last.

    `exact` has the sizes of its paths by device, as far as the kernel told them.
    """

    seen: Seen
    exact: Mapping[str, int]
    told: SeenDisk
    sizes: Sizes
    size: int | None


def look(seen: Seen, exact: Mapping[str, int], map_size: int | None, before: Disk | None) -> Disk:
    """What is known of a disk after this poll. `exact` is as of `sizes_told`, `map_size` the map's own size in bytes."""
    known = before is not None and before.seen is seen and before.exact == exact
    sizes = before.sizes if before is not None and known else sizes_told(seen, exact)
    agreed = agreed_size(sizes, map_size)
    size = agreed if agreed is not None or before is None else before.size
    if before is not None and known:
        return before if before.size == size else replace(before, size=size)
    return Disk(seen, exact, told_disk(seen, exact), sizes, size)


def sizes_told(seen: Seen, exact: Mapping[str, int]) -> Sizes:
    """What the paths say of the size: `exact` has the kernel's word by device, as far as it is known; multipathd rounds."""
    return frozenset((size, size) for size in exact.values()) if exact else frozenset(map(size_range, seen.sizes))


def told_disk(seen: Seen, exact: Mapping[str, int]) -> SeenDisk:
    """What the paths say, bounded; `exact` as of `sizes_told`."""
    return SeenDisk(
        serials=_few(map(clean, seen.serials)),
        vendors=_few({clean(path.vendor) for path in seen.paths.values() if path.vendor}),
        products=_few(map(clean, seen.products)),
        path_sizes=_few(set(exact.values()) or {size for text in seen.sizes if (size := size_bytes(text))}),
        lun_numbers=_few({number for path in seen.paths.values() if (number := lun_number(path.hcil)) is not None}),
    )


def agreed_size(sizes: Sizes, map_size: int | None) -> int | None:
    """The size of a LUN of which all paths and the map tell the same."""
    if map_size is None or len(sizes) != 1:
        return None
    [(low, high)] = sizes
    return map_size if low <= map_size <= high else None


def lun_number(hcil: str) -> int | None:
    """The LUN number in `H:C:T:L`. In flat space addressing the kernel shows it with 0x4000 added (SAM-5, section 4.7.7.3)."""
    number = hcil.rpartition(":")[2]
    if not number.isdecimal():
        return None
    return int(number) & 0x3FFF if 0x4000 <= int(number) < 0x8000 else int(number)


def with_disk(listed: ListedPath, told: SeenPath | None, size: int | None, disk: SeenDisk) -> ListedPath:
    """One path with what it says of the disk, as far as others of its map say otherwise; `size` is its exact one, if that is known."""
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
    """Whether paths do not all say the same."""
    return max(map(len, (disk.serials, disk.products, disk.path_sizes, disk.lun_numbers))) > 1


def array_name(text: str) -> str:
    """A vendor or a product as multipathd prints it; empty if it has none."""
    return "" if text == "##" else clean(text).strip()


def _few(values: Iterable[Value]) -> list[Value]:
    return sorted(values)[:MOST_VALUES]
