"""Problem codes that all tasks share."""

from store.codes.entry import CodeGroup, Severity, described_codes

TASK_CODES = CodeGroup("Tasks", "These codes explain why a node has not started its part of a task, or has stopped it.")

TASK_CATCHING_UP = TASK_CODES.info(
    "task-catching-up",
    "the node starts the task once it has caught up with the other nodes",
)
TASK_CUT_OFF = TASK_CODES.info(
    "task-cut-off",
    "the node removes nothing while it is cut off, because the retirement may have been cancelled",
    "Restore the connection. If the other nodes are down, cancel the task, and retire the LUN again with those nodes ignored",
)
TASK_AGE_UNKNOWN = TASK_CODES.info(
    "task-age-unknown",
    "the node does not start the task, because no reachable node reports its age",
    "Start the node that created the task, or cancel the task and repeat the command",
)
TASK_EXPIRED = TASK_CODES.info("task-expired", "the task is a week old", "Repeat the command if it is still needed")
TASK_CANCELLED = TASK_CODES.info("task-cancelled", "the task was cancelled")
TASK_REMOVED = TASK_CODES.info("task-removed", "the task was revoked or deleted")
TASK_CONFLICT = TASK_CODES.info(
    "task-conflict",
    "the task has conflicting changes",
    "Cancel the task, and repeat the command if it is still needed",
)
TASK_INVALID = TASK_CODES.info(
    "task-invalid",
    "the task is invalid, so no node runs it",
    "Find the author with `pathmesh config history`. Pathmesh never writes an invalid task, so that node may be compromised",
)
TASK_LUN_ADDED = TASK_CODES.info(
    "task-lun-added",
    "the LUN was added again, or a later change has replaced the retirement",
)
TASK_OTHER_NODES = TASK_CODES.info("task-other-nodes", "the node does not take part in the task")
TASK_RESTORED = TASK_CODES.info(
    "task-restored",
    "the node was restored from a backup, and does not repeat the task",
    "Repeat the command if it is still needed on this node",
)
TASK_DONE_BEFORE_RESTORE = TASK_CODES.info(
    "task-done-before-restore",
    "the node finished its part before it was restored from a backup",
)
TASK_LUN_NEEDED = TASK_CODES.info(
    "task-lun-needed",
    "the LUN is not retired, because a storage has been configured to use it",
    "Add the LUN again, or take it out of the storage and repeat the command",
)
TASK_TIMEOUT = TASK_CODES.warning(
    "task-timeout",
    "the node has stopped the task because a step did not finish",
    "Check the kernel log of the node for hanging devices, then repeat the command",
)
TASK_JOURNAL = TASK_CODES.warning(
    "task-journal",
    "the node cannot read or write its record of the task",
    "Check the disk of the node's state directory, and its free space",
)


# -- rejected requests ------------------------------------------------------------------------------------------------

TASK_ERRORS = described_codes(
    "Rejected tasks",
    Severity.ERROR,
    {
        "ambiguous-task": "the ID matches more than one task",
        "task-open": "a node is still working on another task for the same LUN",
        "storage-depends": "a storage, or the multipath configuration of Proxmox VE, depends on the LUN",
        "local-disk": "the disk to retire is a host's internal disk",
        "native-namespace": "the command does not apply to a namespace or a subsystem of native NVMe multipath",
        "confirmation-required": "the command needs a confirmation that was not given",
    },
)
