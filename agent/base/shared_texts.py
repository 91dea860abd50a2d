"""The sentences that a command or a response has in common with the web page. This module must be cheap to import."""

from enum import StrEnum


class SharedText(StrEnum):
    """A template. The page shows `NO_GUEST` under the key `shared.no-guest`, with a capital letter and a full stop."""

    UNREPLICATED = "no other node has this change yet, because none is reachable. They receive it when they reconnect."
    CANCEL_UNREACHED = "the cancellation has not reached {nodes}, where the task may continue until it arrives"
    NODE_MAINTENANCE = (
        "the node can go offline or lose paths without an alert, and is still shown. "
        "A running guest without a disk, and data at risk, remain errors and raise alerts"
    )
    PLANNED = "This is planned maintenance."
    GUESTS_RUNNING = "still running on {node}: {guests}. Maintenance does not move or stop guests"
    STILL_MOUNTED = "still mounted on {node}: {mounts}. Maintenance does not unmount file systems"
    NO_GUEST = "no running guest was found on a LUN"
    NO_GUEST_MATCHES = "no running guest matches the filter"
    FURTHER_LUNS = "the guest may use further LUNs:"
    INACTIVE_VOLUMES = "These inactive logical volumes are on the LUN, and may be the disks of stopped guests:"
    NOT_BLANK = "The LUN is not blank. It contains:"
    INEXACT_TIMES = "the record lacks exact times, for example because an older version wrote it"
    OLD_FACTS = "Some facts can be several minutes old"
    TASKS_EXPIRE = "Finished tasks are deleted after a day"
