"""The entries of tasks, and the cells with a node's progress and with its inspections."""

from apply.cells.storage import VolumeList
from apply.cells.tasks import (
    Activation,
    DiskUsers,
    FoundLun,
    InspectionAnswer,
    InspectionRequest,
    Inspections,
    LunInspection,
    TaskProgress,
)
from apply.tasks.task import Operation, Task

_WWID, _OTHER, _NODES = "3624a9370e92ace0b12e941bf000cb4d5", "3624a9370e92ace0b12e941bf000cb4d6", ("n1", "n2")
TASKS = (
    Task(id="1f0c2a91", operation=Operation.RESCAN, nodes=_NODES),
    Task(id="2f0c2a92", operation=Operation.RESIZE, nodes=_NODES, wwid=_WWID, name="vm-01", pvresize_node="n1"),
    Task(id="3f0c2a93", operation=Operation.RETIRE, nodes=_NODES, wwid=_WWID, ignored_nodes=("n2",), confirmed_volumes=("vg/a", "vg/b")),
    Task(id="4f0c2a94", operation=Operation.RETIRE_DEAD, nodes=_NODES, wwid=_OTHER, lose_queued_writes=True, cancelled=True),
)
PROGRESS = TaskProgress(
    step="delete devices",
    code="monitor-mode",
    message="this node is in monitor mode",
    hint="Run the commands",
    notes=["sdc was left alone"],
    commands=["multipath -f vm-01"],
    size_bytes=2**40,
    found=[FoundLun(wwid=_OTHER, paths=4, size_bytes=2**30, vendor="PURE", product="FlashArray", new=True, retired=True)],
    age_seconds=7200,
    finished=["n2"],
)
HISTORY = TaskProgress(age_request=7, answered_requests=[9], age_answer=2, finished=["n2"], done=["n2"], lun_added_again=True, grown=True)
_INSPECTION = LunInspection(
    complete=True,
    unknown=["lvs did not respond"],
    map_name="vm-01",
    devices=["sdb"],
    users=["guest 101"],
    boot=["the root file system"],
    listed_in=["/etc/fstab"],
    lvm_known=True,
    volume_group="vg",
    other_disks=["vm-02"],
    inactive_volumes=["vg/a"],
    usable_paths=["sdb"],
    unmapped=True,
    foreign_allow_list_entry=True,
)
INSPECTIONS = Inspections([InspectionRequest(7, _OTHER)], [InspectionAnswer("n2", 9, _INSPECTION)])
RESIZE_INSPECTIONS = Inspections([], [InspectionAnswer("n2", 9, LunInspection(autoactivated_groups=["vg"], needs_storage_lock=True))])
_ACTIVATION = Activation(["vg/pool"], 1, ["vg"], ["vg/pool"], ["vg/pool"], VolumeList(["root"], replaces=True), "LVM did not answer")
ACTIVATION_INSPECTIONS = Inspections([], [InspectionAnswer("n2", 9, LunInspection(activation=_ACTIVATION))])
_PROBED = LunInspection(
    inactive_volumes=["-xfs/1"], contents={"-xfs/1": "a file system (xfs)"}, silent_paths=["sdc"], rechecks_wwid=True, rescanned_by=["san"]
)
CONTENT_INSPECTIONS = Inspections([], [InspectionAnswer("n2", 9, _PROBED)])
_DISK_USERS = DiskUsers(
    known=True, unknown=["/proc cannot be read"], guests=["vm-01 is open by kvm (guest 101)"], others=["vm-01 backs loop0"]
)
USER_INSPECTIONS = Inspections([], [InspectionAnswer("n2", 9, LunInspection(disk_users=_DISK_USERS))])
