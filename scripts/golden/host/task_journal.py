"""The records in which a node keeps its part of a task, the retired LUNs, the deleted tasks and its persistent clock."""

from collections.abc import Iterator

import msgspec

from agent.cluster.view.expiry.timers import ClockReading, PersistentTime
from agent.host.tasks.journal import TaskRecord
from apply.cells.tasks import StepState, TaskProgress
from apply.tasks.activation import ActiveVolumes
from apply.tasks.rescan import RescanRecord
from apply.tasks.resize_record import ResizeRecord

HISTORY_RECORD = TaskRecord("retire", seen=ClockReading("boot-1", 440.0, 1e9), age_when_seen=2, done=("n2",), lun_added_again=True)
_ACTIVE = ActiveVolumes(("vg/a",), ("vg",))
OPERATION_RECORDS = {
    "resize.json": ResizeRecord(2**30, _ACTIVE, ("a note",), 2**29, left_to_admin=True),
    "rescan.json": RescanRecord({"3600000000000000a": 2}, 2, ("1:0:0", "2:0:0"), _ACTIVE),
}


def task_journal_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    progress = TaskProgress("wait for users", "retire-users-remain", "data is still in use", notes=["a note"])
    record = TaskRecord("retire-dead", "3600000000000000a", 40.0, True, StepState.WAITING, progress, b"own data", ("n2",))
    yield "task.record", msgspec.msgpack.encode(record)
    yield "history.record", msgspec.msgpack.encode(HISTORY_RECORD)
    yield "retired.record", msgspec.msgpack.encode(70.0)
    yield "removed.record", msgspec.msgpack.encode(("0000000b",))
    yield "clock.record", msgspec.msgpack.encode(PersistentTime(100.0, ClockReading("boot-1", 500.0, 1e9)))
    for name, data in OPERATION_RECORDS.items():
        yield name, msgspec.json.encode(data)
