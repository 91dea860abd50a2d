"""The contents of the cells (health reports) with a node's progress in a task, and with its inspection of a LUN before a task."""

from collections.abc import Mapping, Sequence
from enum import StrEnum

from msgspec import UNSET, UnsetType

from apply.cells.published_finding import PublishedFinding
from apply.cells.storage import VolumeList
from store.health import cells
from store.health.detail import Detail

TASK_PROGRESS = cells.TASK_PROGRESS
"""The kind of the cell whose id is a task's ID, whose state is a `StepState`, and whose detail is a `TaskProgress`."""
INSPECTIONS_CELL = (cells.TASK_INSPECTIONS, "luns")
"""The kind and id of the cell whose detail is `Inspections`."""


class StepState(StrEnum):
    """The state of one node's part of a task."""

    PENDING = "pending"
    """The node has not started, for example because it has not caught up yet."""
    RUNNING = "running"
    WAITING = "waiting"
    """A condition does not hold yet. The node continues automatically."""
    DONE = "done"
    FAILED = "failed"
    """The node has stopped in a safe state. A new task can repeat the operation."""
    SKIPPED = "skipped"
    """The node does nothing more, for example because the task was cancelled or is too old."""
    MANUAL = "manual"
    """An admin must run the commands, for example in monitor mode. It changes to `DONE` when the node sees their effect."""

    @property
    def final(self) -> bool:
        """Whether the node never works on the task again."""
        return self in (StepState.DONE, StepState.FAILED, StepState.SKIPPED)


class FoundLun(Detail, frozen=True):
    """A LUN that is not configured, as a node sees it after a scan. `new` means that the scan found at least one of its paths."""

    wwid: str = ""
    paths: int = 0
    size_bytes: int = 0
    vendor: str = ""
    product: str = ""
    new: bool = False
    retired: bool = False


class TaskProgress(PublishedFinding, frozen=True):
    """A node's current step in a task, or its result."""

    step: str = ""
    notes: Sequence[str] = ()
    """Facts that the admin should know, for example that a device was left alone."""
    commands: Sequence[str] = ()
    """The commands to run by hand on the node. They are only displayed."""
    size_bytes: int | None = None
    """The size of the map after a resize."""
    found: Sequence[FoundLun] = ()
    age_seconds: int | None = None
    """The task's age, rounded up to the end of its step (see `agent.host.tasks.rules.reported_age`), or None if the node cannot tell."""
    age_request: int = 0
    """The number with which this node asks the author for the task's exact age (see `agent.host.tasks.recency`), or 0."""
    answered_requests: Sequence[int] = ()
    """The other nodes' `age_request` numbers that `age_answer` answers."""
    age_answer: int = 0
    """The task's age in seconds, which the author measured after it had received `answered_requests`."""
    finished: Sequence[str] = ()
    """The nodes that this node has seen finish. A node that was restored from a backup learns from it that it must not start again."""
    done: Sequence[str] = ()
    """The nodes in `finished` that succeeded."""
    lun_added_again: bool = False
    """Whether this node has ever seen that the LUN of a retirement was added again."""
    grown: bool | None = None
    """Whether a resize has grown the map or the physical volume on this node. None in the records of older versions."""
    commands_lose_data: bool | UnsetType = UNSET
    """Whether one of a retirement's `commands` discards data or writes. UNSET in the records of older versions."""


MAX_TEXTS = 32
"""The length of each list of descriptions. The inactive volumes are never shortened, because the admin confirms each of them."""
LISTED_IN = "it is listed in "
"""The beginning of a description of a user that continues with an entry of `LunInspection.listed_in`."""


class DiskUsers(Detail, frozen=True):
    """The users of a LUN as a whole on one node: of its map, its partitions and its paths, but not of its logical volumes."""

    known: bool = False
    """Whether the users are known well enough for a write. `unknown` has the reasons why there may be more."""
    unknown: Sequence[str] = ()
    guests: Sequence[str] = ()
    """The running and the stopped guests that have the LUN as their disk."""
    others: Sequence[str] = ()
    guest_nodes: Mapping[str, str] = {}
    """The node that has the guest, for each entry of `LunInspection.listed_in` that belongs to another node of Proxmox VE."""


class Activation(Detail, frozen=True):
    """The logical volumes, as `group/volume`, that LVM would activate on one node after an event of a LUN's map."""

    volumes: Sequence[str] = ()
    more_volumes: int = 0
    groups: Sequence[str] = ()
    """The groups of all those volumes."""
    exclusive: Sequence[str] = ()
    """The thin pools and copy-on-write snapshots that this would activate."""
    endangered: Sequence[str] = ()
    """Those of them that another node has active, under the names that it has reported."""
    volume_list: VolumeList | None = None
    """The setting that prevents the activation of `endangered`, or else of `exclusive`, if it is known."""
    unknown: str = ""
    """The reason why LVM could not be asked."""


class LunInspection(Detail, frozen=True):
    """The facts about a LUN on one node that decide whether it can be retired or written to. The texts are for people.

    The defaults describe an unknown state, so that a malformed report never permits anything.
    """

    complete: bool = False
    """Whether the node could determine all facts, apart from those of `lvm_known`. Otherwise `unknown` has the reasons."""
    unknown: Sequence[str] = ()
    map_name: str = ""
    devices: Sequence[str] = ()
    users: Sequence[str] = ()
    """The processes, guests, mounts and active volumes on the map or on a path device."""
    boot: Sequence[str] = ()
    """The reasons why the host needs the LUN to boot or to run, such as its root file system."""
    listed_in: Sequence[str] = ()
    """The entries of fstab, crypttab, other programs' settings and the configurations of guests that refer to the LUN."""
    lvm_known: bool = False
    """Whether the facts that only a plain retirement needs are known: the contents, the volumes and the guests' configurations."""
    volume_group: str = ""
    other_disks: Sequence[str] = ()
    """The other physical volumes of the volume group, including missing ones."""
    inactive_volumes: Sequence[str] = ()
    """The inactive logical volumes on the LUN, as `group/volume`, and the IDs in `contents`."""
    autoactivated_groups: Sequence[str] | None = None
    """The groups in which a resize can activate volumes. None means that this is not ruled out for any of `logical_volumes`."""
    needs_storage_lock: bool = False
    """Whether the group is or may be a shared storage of Proxmox VE. The node checks this again before `pvresize`."""
    usable_paths: Sequence[str] = ()
    """The paths that work, are standby, or are blocked and may still return."""
    unmapped: bool = False
    """Whether the array answered "LUN not supported" on every path that does not lead to another disk.

    One such path is not enough: it may be a leftover, while the others are silent because of an outage.
    """
    foreign_allow_list_entry: bool = False
    """Whether the allow-list has an entry for the LUN that Pathmesh did not write."""
    contents: Mapping[str, str] | None = None
    """The descriptions of the LUN's other contents by their IDs. None if the inspection has failed."""
    silent_paths: Sequence[str] = ()
    rechecks_wwid: bool = False
    """Whether `recheck_wwid` is in effect for the map."""
    rescanned_by: Sequence[str] = ()
    """The Proxmox VE storages whose periodic scans will find the LUN again."""
    disk_users: DiskUsers | None = None
    """None if the inspection has failed."""
    map_restored_by: Sequence[str] = ()
    """The Proxmox VE storages that would create the LUN's map again while the array presents the LUN."""
    lacks_lvm_entry: bool = False
    """Whether the node has a devices file of LVM that does not list the LUN's map."""
    activation: Activation | None = None
    """None if the inspection has failed."""

    @property
    def guest_nodes(self) -> Mapping[str, str]:
        """See `DiskUsers.guest_nodes`."""
        return self.disk_users.guest_nodes if self.disk_users is not None else {}

    @property
    def located_entries(self) -> list[str]:
        """The entries of `listed_in`. One that belongs to a guest of another node names that node."""
        return [f"{entry} on {self.guest_nodes[entry]}" if entry in self.guest_nodes else entry for entry in self.listed_in]

    @property
    def logical_volumes(self) -> list[str]:
        """The entries of `inactive_volumes` that are logical volumes."""
        return [name for name in self.inactive_volumes if name not in (self.contents or ())]


Answers = Mapping[str, LunInspection | str]
"""Each node's inspection of a LUN, or the reason why it has sent none."""


class InspectionRequest(Detail, frozen=True):
    """A node's request that all nodes inspect a LUN. `number` is unique among the requests of that node."""

    number: int = 0
    wwid: str = ""


class InspectionAnswer(Detail, frozen=True):
    """The result of an inspection that began after the request of `node` with this `number` was received."""

    node: str = ""
    number: int = 0
    result: LunInspection = LunInspection()


class Inspections(Detail, frozen=True):
    """A node's open requests for inspections, and its answers to the open requests of other nodes."""

    requests: Sequence[InspectionRequest] = ()
    answers: Sequence[InspectionAnswer] = ()
