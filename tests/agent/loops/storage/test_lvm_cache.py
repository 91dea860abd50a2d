"""How the maps fare for LVM does not depend on which cells were read before."""

from dataclasses import replace
from itertools import product

from agent.loops.storage.lvm_cache import MapsNow
from store.codes.maps import IO_HANGS
from store.health.cells import MULTIPATH_MAP, Cell


def test_from_each_cell_to_each_other() -> None:
    kinds = product(("healthy", "failed", "unknown"), ((), (IO_HANGS,)), ({"flags": []}, {"flags": [IO_HANGS]}))
    polls = [[], *([Cell(MULTIPATH_MAP, "361", state, reasons, detail)] for state, reasons, detail in kinds)]
    for one, other in product(polls, polls):
        before = MapsNow().then(one)
        assert before.then(other) == replace(before, read={}).then(other)
        assert len(before.then(other).read) == len(other)
        if one and other:
            assert before.holds_with(other) or before.then(other).read[other[0].id] != before.read[other[0].id]
            assert not before.holds_with(other) or before.then(other) == before
