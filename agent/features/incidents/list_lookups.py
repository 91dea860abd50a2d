"""Lookups in the lists of LUNs and guests, which most large incidents of a cluster share. This module does no I/O."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sized
from operator import attrgetter
from typing import TypeVar

from agent.features.incidents.model import GuestDisk
from agent.features.incidents.spans import positions
from apply.memo import cache_last_call
from store.grouping import group_by

_SHORT_LIST = 16
_List = TypeVar("_List", bound=Sized)
_Result = TypeVar("_Result")


def cache_last_long_list(function: Callable[[_List], _Result]) -> Callable[[_List], _Result]:
    """Cache the result for the most recent long list. The small incidents between two large ones do not replace it."""
    cached = cache_last_call(function)
    return lambda items: cached(items) if len(items) > _SHORT_LIST else function(items)


class ListLookups:
    """The lookups of one request."""

    def __init__(self) -> None:
        self._positions: Callable[[list[str]], dict[str, int]] = cache_last_long_list(positions)
        self.guests = cache_last_long_list(disk_of_each_guest)
        self._luns_by_name = cache_last_long_list(_luns_by_name)
        self._disks_by_name = cache_last_long_list(_disks_by_name)

    def bits(self, luns: Mapping[str, str]) -> dict[str, int]:
        """Return the bit of each LUN. It depends on their order, which a comparison of mappings ignores."""
        return self._positions(list(luns))

    def luns_called(self, terms: Iterable[str], luns: Mapping[str, str]) -> set[str]:
        """Return the LUNs whose lower-case ID or name is one of the terms."""
        by_name = self._luns_by_name(luns)
        return {lun for term in terms for lun in by_name.get(term, ())}

    def disks_of(self, terms: Iterable[str], disks: Collection[GuestDisk]) -> set[GuestDisk]:
        """Return the disks of the guests whose ID or lower-case name is one of the terms."""
        by_name = self._disks_by_name(disks)
        return {disk for term in terms for disk in by_name.get(term, ())}


def disk_of_each_guest(disks: Collection[GuestDisk]) -> dict[str, GuestDisk]:
    """Return one disk by the guest's key. A disk that has the guest's name is preferred."""
    return {disk.key: disk for disk in sorted(disks, key=attrgetter("name"))}


def _luns_by_name(luns: Mapping[str, str]) -> dict[str, list[str]]:
    by_name = group_by(luns, str.lower)
    for lun, name in luns.items():
        by_name.setdefault(name.lower(), []).append(lun)
    return by_name


def _disks_by_name(disks: Collection[GuestDisk]) -> dict[str, list[GuestDisk]]:
    by_name = group_by(disks, attrgetter("id"))
    for disk in disks:
        by_name.setdefault(disk.name.lower(), []).append(disk)
    return by_name
