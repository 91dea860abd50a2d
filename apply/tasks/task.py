"""A task: the request that all nodes perform one of a fixed set of operations. This module does no I/O."""

from dataclasses import dataclass
from enum import StrEnum

RECENT_SECONDS = 600
"""How long after its request a task may start `pvresize`. Later, the admin may be changing the volume group again."""


CONTENT_PREFIX = "-"
"""The start of a confirmed name that stands for other contents than a logical volume. No volume group's name starts with it."""


class Operation(StrEnum):
    """The operations that a task can name."""

    RESCAN = "rescan"
    RESIZE = "resize"
    RETIRE = "retire"
    RETIRE_DEAD = "retire-dead"

    @property
    def retires(self) -> bool:
        """Whether the operation removes a LUN from the hosts. Only an admin node may request that."""
        return self in (Operation.RETIRE, Operation.RETIRE_DEAD)


@dataclass(frozen=True, slots=True, kw_only=True)
class Task:
    """A validated request. Apart from the WWID, its texts are only compared or displayed, and are never passed to a program."""

    id: str
    operation: Operation
    nodes: tuple[str, ...]
    """The nodes that take part. A node that joins later does nothing."""
    wwid: str = ""
    """Empty for a rescan."""
    name: str = ""
    """The LUN's alias or map name when the task was created."""
    ignored_nodes: tuple[str, ...] = ()
    """The nodes whose answers were unknown at creation. They still take part, but the command does not wait for them."""
    pvresize_node: str = ""
    """The node that runs `pvresize` after a resize, if that was requested."""
    confirmed_volumes: tuple[str, ...] = ()
    """The inactive logical volumes whose loss the admin confirmed, as `group/volume`, and the IDs of other contents."""
    lose_queued_writes: bool = False
    """Whether queueing may be ended although the array does not confirm that the LUN is gone."""
    namespaces: bool = False
    """Whether a rescan includes the NVMe controllers, or the LUN of a resize is a native namespace. Older versions reject such a task."""
    cancelled: bool = False
