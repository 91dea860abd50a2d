"""The limit that the size of a cell puts on the lists in a node's facts. `pathmesh audit --local` sends no cell, so it has none."""

import math
from collections.abc import Callable, Iterable
from typing import TypeVar

import msgspec

from store.limits import limit

_Item = TypeVar("_Item")


def room_in_cell(share: float, *, is_local: bool = False) -> float:
    """Return the number of bytes in this share of a cell."""
    return math.inf if is_local else limit("cell_bytes") * share


def fit_into_cell(items: Iterable[_Item], urgency: Callable[[_Item], int], share: float = 0.75, *, is_local: bool = False) -> list[_Item]:
    """Return as many items as fit into this share of a cell, the most urgent first. Equally urgent items keep their order."""
    listed, room = [], room_in_cell(share, is_local=is_local)
    for item in sorted(items, key=urgency, reverse=True):
        size = len(msgspec.msgpack.encode(item))
        if size <= room:
            listed.append(item)
            room -= size
    return listed
