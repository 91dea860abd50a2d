"""The time since which a row has had its state, across unreachable nodes and agent restarts."""

import pytest

from agent.cluster.view.matrix.state_since import SINCE_RECORD_KIND, RowStateTimes, StateSince
from scripts.memory_records import MemoryRecords
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import CellState, EffectiveCell, Expectation, Row, roll_up

STATES = {"h": CellState.HEALTHY, "d": CellState.DEGRADED, "f": CellState.FAILED, "?": CellState.UNKNOWN, "p": CellState.PENDING}
STORED = {"multipath.map/w": b'["degraded",[1.0,false],["n0"]]'}
"""The format that released versions write."""


def play(times: RowStateTimes, steps: str, first: int = 0) -> StateSince:
    """Apply one word of `steps` per second. Each letter is one node's state, and `-` means no cell."""
    before = None
    for now, step in enumerate(steps.split(), first):
        states = {f"n{n}": STATES[letter] for n, letter in enumerate(step) if letter != "-"}
        cells = {node: EffectiveCell(state, (), Cell(MULTIPATH_MAP, "w", state)) for node, state in states.items()}
        row = Row(MULTIPATH_MAP, "w", roll_up(states, Expectation(frozenset(states), wanted=True)), cells)
        times.update(before, row, float(now))
        before = row
    return times.get((MULTIPATH_MAP, "w"))


@pytest.mark.parametrize(
    ("steps", "since"),
    [
        ("dh", StateSince(0, before=True)),
        ("hh dh dd hd", StateSince(1)),
        ("hh dh ?h ph dh", StateSince(1)),
        ("hh fh f? fh", StateSince(1)),
        ("hh dh hh dh", StateSince(3)),
        ("hh dh fh dh", StateSince(3)),
        ("h? d? ?? h? d?", StateSince(4)),
        ("hh dh ?h ?d", StateSince(3)),
        ("hh ?h dh", StateSince(2, before=True)),
    ],
)
def test_a_problem_keeps_its_start_time_until_it_is_seen_to_end(steps: str, since: StateSince) -> None:
    assert play(RowStateTimes(), steps) == since


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("steps", "since"), [("-? -h dh", StateSince(1)), ("p? hh dh", StateSince(12)), ("p? fh", StateSince(11, before=True))]
)
async def test_the_start_time_survives_a_restart(steps: str, since: StateSince) -> None:
    records, first, second = MemoryRecords(), RowStateTimes(), RowStateTimes()
    await records.change(SINCE_RECORD_KIND, {"multipath.map/broken": b"\xff"})
    async with first.persisted(records):
        play(first, "hh dh")
    assert await records.load(SINCE_RECORD_KIND) == STORED
    async with second.persisted(records):
        assert play(second, steps, 10) == since
        play(second, "hh")
    assert await records.load(SINCE_RECORD_KIND) == {}
