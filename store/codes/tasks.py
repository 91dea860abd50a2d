"""Problem codes that all tasks share."""

from store.codes.entry import CodeGroup, Severity, described_codes

TASK_CODES = CodeGroup("Tasks", "These codes explain why a node has not started its part of a task, or has stopped it.")

TASK_CATCHING_UP = TASK_CODES.info(
    "task-catching-up",
    "the node starts the task once it has caught up with the other nodes",
    "der Knoten beginnt den Auftrag, sobald er den Stand der anderen Knoten hat",
)
TASK_CUT_OFF = TASK_CODES.info(
    "task-cut-off",
    "the node removes nothing while it is cut off, because the retirement may have been cancelled",
    "der Knoten entfernt nichts, solange er abgeschnitten ist, weil die Stilllegung abgebrochen sein könnte",
    "Restore the connection. If the other nodes are down, cancel the task and repeat the command with --ignore-node for each of them",
)
TASK_AGE_UNKNOWN = TASK_CODES.info(
    "task-age-unknown",
    "the node does not start the task, because no reachable node reports its age",
    "der Knoten beginnt den Auftrag nicht, weil kein erreichbarer Knoten dessen Alter meldet",
    "Start the node that created the task, or cancel the task and repeat the command",
)
TASK_EXPIRED = TASK_CODES.info(
    "task-expired", "the task is a week old", "der Auftrag ist eine Woche alt", "Repeat the command if it is still needed"
)
TASK_CANCELLED = TASK_CODES.info("task-cancelled", "the task was cancelled", "der Auftrag wurde abgebrochen")
TASK_REMOVED = TASK_CODES.info("task-removed", "the task was revoked or deleted", "der Auftrag wurde widerrufen oder gelöscht")
TASK_CONFLICT = TASK_CODES.info(
    "task-conflict",
    "the task has conflicting changes",
    "der Auftrag hat widersprüchliche Änderungen",
    "Cancel the task, and repeat the command if it is still needed",
)
TASK_INVALID = TASK_CODES.info(
    "task-invalid",
    "the task is invalid, so no node runs it",
    "der Auftrag ist ungültig, daher führt ihn kein Knoten aus",
    "Find the author with `pathmesh config history`. Pathmesh never writes an invalid task, so that node may be compromised",
)
TASK_LUN_ADDED = TASK_CODES.info(
    "task-lun-added",
    "the LUN was added again, or a later change has replaced the retirement",
    "die LUN wurde wieder hinzugefügt, oder eine spätere Änderung hat die Stilllegung ersetzt",
)
TASK_OTHER_NODES = TASK_CODES.info("task-other-nodes", "the node does not take part in the task", "der Knoten nimmt am Auftrag nicht teil")
TASK_RESTORED = TASK_CODES.info(
    "task-restored",
    "the node was restored from a backup, and does not repeat the task",
    "der Knoten wurde aus einer Sicherung wiederhergestellt und wiederholt den Auftrag nicht",
    "Repeat the command if it is still needed on this node",
)
TASK_DONE_BEFORE_RESTORE = TASK_CODES.info(
    "task-done-before-restore",
    "the node finished its part before it was restored from a backup",
    "der Knoten hat seinen Teil beendet, bevor er aus einer Sicherung wiederhergestellt wurde",
)
TASK_LUN_NEEDED = TASK_CODES.info(
    "task-lun-needed",
    "the LUN is not retired, because a storage has been configured to use it",
    "die LUN wird nicht stillgelegt, weil inzwischen ein Speicher sie benutzt",
    "Add the LUN again, or take it out of the storage and repeat the command",
)
TASK_TIMEOUT = TASK_CODES.warning(
    "task-timeout",
    "the node has stopped the task because a step did not finish",
    "der Knoten hat den Auftrag beendet, weil ein Schritt nicht fertig wurde",
    "Check the kernel log of the node for hanging devices, then repeat the command",
)
TASK_JOURNAL = TASK_CODES.warning(
    "task-journal",
    "the node cannot read or write its record of the task",
    "der Knoten kann seine Aufzeichnung des Auftrags nicht lesen oder schreiben",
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
