"""The end of a boot that a mistake delays.

A fixed timeout is either too short on a busy machine or wastes minutes. The lab instead cancels systemd's running jobs when the guest
has been idle for a while. To the units that wait for a job, a cancellation is the same as a timeout.
"""

import time
from collections.abc import Iterator

from scripts.hostlab.errors import LabError
from scripts.hostlab.machine import Guest

IDLE_SECONDS = 5
"""The idle time after which a missing device will not appear."""
SERVICE_IDLE_SECONDS = 15
"""The same while a service is starting. It is longer than the iSCSI logins may take."""
_LIMIT_SECONDS = 600
_POLL_SECONDS = 1
_ACTIVITY = "read load _ _ tasks _ < /proc/loadavg; read events < /sys/kernel/uevent_seqnum; echo $events ${tasks%/*} /run/udev/queu[e]"


def idle_times(guest: Guest) -> Iterator[float]:
    """Yield, about once a second, how long the guest has been idle since its last uevent. Raises LabError after ten minutes."""
    deadline, idle_seconds, last_event = time.monotonic() + _LIMIT_SECONDS, 0.0, ""
    while time.monotonic() < deadline:
        yield idle_seconds
        time.sleep(_POLL_SECONDS)
        event, runnable, udev_queue = guest.run(_ACTIVITY).out.split()
        if event != last_event:
            idle_seconds, last_event = 0.0, event
        elif int(runnable) <= 2 and udev_queue != "/run/udev/queue":  # The shell and the lab's server can be runnable.
            idle_seconds += _POLL_SECONDS
    raise LabError(f"guest {guest.name} is still busy after {_LIMIT_SECONDS} s")


def finish_boot(guest: Guest) -> list[str]:
    """Wait until systemd has no jobs or only repeats them, and return the units whose jobs were cancelled."""
    cancelled: list[str] = []
    last_jobs, idle_at_change = None, 0.0
    for idle_seconds in idle_times(guest):
        listing = guest.run(["systemctl", "list-jobs", "--no-legend", "--full"], check=False)
        jobs = [line.split() for line in listing.out.splitlines()]
        if listing.code == 0 and not jobs:
            break
        if jobs != last_jobs or idle_seconds < idle_at_change:
            last_jobs, idle_at_change = jobs, idle_seconds
        running = {number: unit for number, unit, _, state in jobs if state == "running"}
        services = {number: unit for number, unit in running.items() if not unit.endswith(".device")}
        if running and idle_seconds - idle_at_change >= (SERVICE_IDLE_SECONDS if services else IDLE_SECONDS):
            stuck = services or running
            if set(stuck.values()) <= set(cancelled):
                break  # In emergency mode, the same wait can start again and again.
            guest.run(["systemctl", "cancel", *stuck], check=False)
            cancelled += stuck.values()
    return cancelled
