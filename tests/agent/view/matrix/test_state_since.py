"""Since when a row reads as it does, when nodes go out of sight and agents start anew."""

import pytest

from agent.view.matrix.cell_json import Since
from agent.view.matrix.state_since import KIND, RowTimes
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import CellState, Expectation, Row, ShownCell, roll_up
from store.kv import MemoryRecords

STATES = {"h": CellState.HEALTHY, "d": CellState.DEGRADED, "f": CellState.FAILED, "?": CellState.UNKNOWN, "p": CellState.PENDING}
STORED = {"multipath.map/w": b'["degraded",[1.0,false],["n0"]]'}
"""As released versions write it."""


def play(times: RowTimes, steps: str, first: int = 0) -> Since:
    """A word a second, with a letter for each node; `-` has no cell."""
    before = None
    for now, step in enumerate(steps.split(), first):
        states = {f"n{n}": STATES[letter] for n, letter in enumerate(step) if letter != "-"}
        cells = {node: ShownCell(state, (), Cell(MULTIPATH_MAP, "w", state)) for node, state in states.items()}
        row = Row(MULTIPATH_MAP, "w", roll_up(states, Expectation(frozenset(states), wanted=True)), cells)
        times.move(before, row, float(now))
        before = row
    return times.of((MULTIPATH_MAP, "w"))


@pytest.mark.parametrize(
    ("steps", "since"),
    [
        ("dh", Since(0, before=True)),
        ("hh dh dd hd", Since(1)),
        ("hh dh ?h ph dh", Since(1)),
        ("hh fh f? fh", Since(1)),
        ("hh dh hh dh", Since(3)),
        ("hh dh fh dh", Since(3)),
        ("h? d? ?? h? d?", Since(4)),
        ("hh dh ?h ?d", Since(3)),
        ("hh ?h dh", Since(2, before=True)),
    ],
)
def test_a_trouble_keeps_its_time_until_it_is_seen_to_end(steps: str, since: Since) -> None:
    assert play(RowTimes(), steps) == since


@pytest.mark.anyio
@pytest.mark.parametrize(("steps", "since"), [("-? -h dh", Since(1)), ("p? hh dh", Since(12)), ("p? fh", Since(11, before=True))])
async def test_over_a_restart(steps: str, since: Since) -> None:
    records, first, second = MemoryRecords(), RowTimes(), RowTimes()
    await records.change(KIND, {"multipath.map/broken": b"\xff"})
    async with first.kept(records):
        play(first, "hh dh")
    assert await records.load(KIND) == STORED
    async with second.kept(records):
        assert play(second, steps, 10) == since
        play(second, "hh")
    assert await records.load(KIND) == {}
