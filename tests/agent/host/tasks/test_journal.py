"""The journal of tasks across restarts."""

from pathlib import Path

import pytest

from agent.cluster.view.expiry.timers import ClockReading
from agent.host.tasks import journal
from agent.host.tasks.journal import CLOCK_RECORD, REMOVED_RECORD, RETIRED_PREFIX, TASKS_KIND, OperationJournal, TaskStore
from apply.cells.tasks import StepState
from scripts.golden.host.task_journal import HISTORY_RECORD
from scripts.memory_records import MemoryRecords

pytestmark = pytest.mark.anyio

GOLDEN = Path(__file__).parents[3] / "data/golden/journal-1"
FILES = {"0000000a": "task", f"{RETIRED_PREFIX}36b": "retired", REMOVED_RECORD: "removed", CLOCK_RECORD: "clock"}


async def opened(records: MemoryRecords, boot: str = "boot-1", steady: float = 500.0, wall: float = 1e9) -> TaskStore:
    store = TaskStore(records, lambda: ClockReading(boot, steady, wall))
    await store.load()
    return store


async def golden(**damaged: bytes) -> MemoryRecords:
    records = MemoryRecords()
    await records.change(TASKS_KIND, {name: damaged.get(file, (GOLDEN / f"{file}.record").read_bytes()) for name, file in FILES.items()})
    return records


async def test_the_released_format_is_read() -> None:
    store = await opened(await golden())
    record = store.tasks["0000000a"]
    assert (record.operation, record.wwid, record.started, record.finished) == ("retire-dead", "3600000000000000a", True, ("n2",))
    assert (record.state, record.progress.step, store.retired) == (StepState.WAITING, "wait for users", {"36b": 70.0})
    assert OperationJournal(store, "0000000a").data == b"own data" and store.removed == ("0000000b",)


async def test_a_record_with_a_history_is_read() -> None:
    store = await opened(await golden(task=(GOLDEN / "history.record").read_bytes()))
    assert store.tasks["0000000a"] == HISTORY_RECORD


@pytest.mark.parametrize(
    ("boot", "steady", "wall", "age"),
    [("boot-1", 530.0, 0.0, 90.0), ("boot-2", 5.0, 1e9 + 1000, 1060.0), ("boot-2", 5.0, 0.0, 60.0)],
    ids=["restart", "reboot", "reboot with an earlier date"],
)
async def test_the_age_continues(boot: str, steady: float, wall: float, age: float) -> None:
    assert (await opened(await golden(), boot, steady, wall)).age("0000000a") == age


async def test_a_damaged_record_ends_the_task_and_a_damaged_clock_makes_ages_unknown() -> None:
    record = (await opened(await golden(task=b"\xc1"))).tasks["0000000a"]
    assert (record.state, record.progress.code) == (StepState.FAILED, "task-journal")
    assert (await opened(await golden(clock=b"\xc1"))).age("0000000a") is None


async def test_only_the_newest_retired_luns_are_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal, "limit", lambda _: 2)
    records = MemoryRecords()
    for second, wwid in enumerate(("36c", "36a", "36b")):
        await (await opened(records, steady=second)).update("0000000a", retired=wwid)
    assert (await opened(records)).retired.keys() == {"36a", "36b"}
