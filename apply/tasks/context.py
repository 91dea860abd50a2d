"""The interface between the task loop and the operations.

An operation is a coroutine function that takes a `TaskContext`, makes one pass, and returns an `Outcome`. A pass checks its
preconditions, does the steps that are possible now, and never waits for a condition. It returns `WAITING` instead, and the loop
calls it again later. A pass can be interrupted anywhere, so every step is idempotent.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple, Protocol

from apply.cells.tasks import Answers, LunInspection, StepState, TaskProgress
from apply.files.host_paths import HostPaths
from apply.host.nvme_controllers import NvmeControllers
from apply.host.run_command import ProgramRunner
from apply.host.scsi.devices import ScsiDevices
from apply.host.scsi.scan_scope import ExpectedLinks
from apply.host.udev import UdevNotifier
from apply.multipathd.control import DaemonControl
from apply.tasks.task import Task
from apply.volumes.activation.guard import ActivationGuard


class Outcome(NamedTuple):
    """The result of one pass."""

    state: StepState
    progress: TaskProgress


class TaskJournal(Protocol):
    """The record in which an operation keeps its own state across restarts."""

    @property
    def data(self) -> bytes:
        """The data that was saved last, or empty."""

    async def save(self, data: bytes) -> None:
        """Replace the data. It is durable on return. Raises PathmeshError."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskHost:
    """The access to this host. In monitor mode, every component refuses changes."""

    node: str
    read_only: bool
    paths: HostPaths
    root: Path
    """The directory that contains /sys, /proc, /dev and /etc."""
    daemon: DaemonControl
    devices: ScsiDevices
    controllers: NvmeControllers
    udev: UdevNotifier
    programs: ProgramRunner | None
    """None on a simulated host, which has no LVM."""
    inspect: Callable[[str], Awaitable[LunInspection]]
    """Inspects the LUN with this WWID now. It changes nothing, and returns within a bounded time even if the LUN's I/O hangs."""
    storage_cfg: Path | None = None
    """Proxmox VE's storage.cfg, or None if it must not be read."""
    report_other_disk: Callable[[str], None] = lambda wwid: None
    """Tells the health poll that a path of this LUN's map has answered as another disk, which the kernel may not have noticed."""
    request_examination: Callable[[], None] = lambda: None
    """Makes the node examine its disks without a map soon after its next report."""
    activation: ActivationGuard = field(default_factory=ActivationGuard)


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskContext:
    """The inputs of one pass."""

    task: Task
    host: TaskHost
    journal: TaskJournal
    exclusive: Callable[[], AbstractAsyncContextManager[None]]
    """Takes the lock that applies use. It raises `TaskWithdrawn` if the task may no longer run once the lock is held."""
    report: Callable[[str], None]
    """Publishes the name of the step that begins."""
    configured: Callable[[], Mapping[str, str]]
    """Returns the aliases of the configured LUNs by WWID."""
    retired: Callable[[], Sequence[str]]
    """Returns the WWIDs that were retired on this node and have not been added again."""
    nodes_without_size: Callable[[int], Mapping[str, str]]
    """Returns the other nodes that have or expect the LUN and are not known to have a map of this size, each with the reason."""
    inspect_everywhere: Callable[[], Awaitable[Answers]]
    """Asks all nodes to inspect the task's LUN now."""
    proxmox_nodes: Callable[[], Sequence[str]] = tuple
    """Returns the nodes that have the LUN and are known to run Proxmox VE."""
    nodes_without_agent: Callable[[], Sequence[str]] = tuple
    """Returns the nodes of Proxmox VE that can use the LUN, but have no agent."""
    expected_links: Callable[[], ExpectedLinks] = ExpectedLinks
    """Returns the links over which this node has or expects paths."""
    is_recent: Callable[[], bool | None] = lambda: None
    """Returns whether the task was requested less than `RECENT_SECONDS` ago, or None if this node cannot tell at present."""
    explain_found: Callable[[Sequence[str]], Awaitable[list[str]]] | None = None
    """Waits briefly until the node reports the LUNs with these WWIDs, and returns notes on those that are blacklisted."""
    booting: bool = False
    """Whether the host booted so recently that paths may still be coming up."""


class TaskWithdrawn(Exception):
    """The task may no longer run, for example because it was cancelled. An operation lets this exception propagate."""
