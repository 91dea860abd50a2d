"""The records in which a node keeps its part of a task, the retired LUNs, the deleted tasks and its persistent clock."""

from agent.cluster.view.expiry.timers import ClockReading
from agent.host.tasks.journal import TaskRecord
from apply.tasks.activation import ActiveVolumes
from apply.tasks.rescan import RescanRecord
from apply.tasks.resize_record import ResizeRecord

HISTORY_RECORD = TaskRecord("retire", seen=ClockReading("boot-1", 440.0, 1e9), age_when_seen=2, done=("n2",), lun_added_again=True)
_ACTIVE = ActiveVolumes(("vg/a",), ("vg",))
OPERATION_RECORDS = {
    "resize.json": ResizeRecord(2**30, _ACTIVE, ("a note",), 2**29, left_to_admin=True),
    "rescan.json": RescanRecord({"3600000000000000a": 2}, 2, ("1:0:0", "2:0:0"), _ACTIVE),
}
