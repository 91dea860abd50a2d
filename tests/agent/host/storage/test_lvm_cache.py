"""The cached map conditions for LVM, which must not depend on previously read cells."""

from dataclasses import replace
from itertools import product

from agent.host.storage.lvm_cache import MapSummary
from store.codes.maps import IO_HANGS
from store.health.cells import MULTIPATH_MAP, Cell


def test_every_transition_between_cells_gives_the_uncached_result() -> None:
    kinds = product(("healthy", "failed", "unknown"), ((), (IO_HANGS,)), ({"flags": []}, {"flags": [IO_HANGS]}))
    polls = [[], *([Cell(MULTIPATH_MAP, "361", state, reasons, detail)] for state, reasons, detail in kinds)]
    for one, other in product(polls, polls):
        before = MapSummary().updated(one)
        assert before.updated(other) == replace(before, cache={}).updated(other)
        assert len(before.updated(other).cache) == len(other)
        if one and other:
            assert before.is_unchanged_by(other) or before.updated(other).cache[other[0].id] != before.cache[other[0].id]
            assert not before.is_unchanged_by(other) or before.updated(other) == before
