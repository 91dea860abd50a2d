"""A listener for kernel uevents of block devices and NVMe controllers that may indicate a change in health.

device-mapper reports a lost path (`change` with `DM_ACTION=PATH_FAILED`). The block layer reports added and removed devices, and
the nvme class reports ANA and controller changes (Documentation/admin-guide/device-mapper/dm-uevent.rst; drivers/nvme/host/core.c).
Events are read from the kernel's netlink group, which requires neither root nor udevd. An event only triggers a poll and is never
used as the state itself.
"""

import errno
import os
import re
import socket
from collections.abc import Callable
from typing import Protocol

from store.codes.host import NO_KERNEL_EVENTS
from store.errors import UnavailableError

SUBSYSTEMS = ("block", "nvme", "nvme-subsystem")
EVENT_BATCH_SIZE = 64
"""The number of events read before yielding to other tasks. The rest stay in the socket, which wakes the reader again."""
_PATH_OR_MAP = re.compile(r"sd[a-z]+|dasd[a-z]+|dm-[0-9]+|nvme[0-9]+(?:c[0-9]+)?n[0-9]+")
_RELEVANT_ACTIONS = frozenset({"add", "remove", "change", "online", "offline"})


class KernelEvent(Protocol):
    """One event, with the interface of pyudev's `LvmDevice`."""

    @property
    def subsystem(self) -> str | None: ...
    @property
    def action(self) -> str | None: ...
    @property
    def sys_name(self) -> str: ...
    @property
    def device_type(self) -> str | None: ...


class KernelMonitor(Protocol):
    """An event source with the interface of pyudev's `Monitor`. `poll(0)` never blocks. OSError ENOBUFS means that events were lost."""

    def fileno(self) -> int: ...

    def poll(self, timeout: float | None = None) -> KernelEvent | None: ...


def is_relevant_event(event: KernelEvent) -> bool:
    """Return whether the event may indicate a state change of a path, a map or an NVMe controller."""
    if event.action not in _RELEVANT_ACTIONS:
        return False
    if event.subsystem != "block":
        return event.subsystem in SUBSYSTEMS
    return event.device_type != "partition" and _PATH_OR_MAP.fullmatch(event.sys_name) is not None


def drain_events(monitor: KernelMonitor, on_device: Callable[[str | None], None] = lambda _name: None) -> bool:
    """Read up to `EVENT_BATCH_SIZE` pending events, and return whether any is relevant. Lost events count as relevant.

    `on_device` gets the device name of each event, relevant or not, or None if events were lost. Raise OSError for any other socket error.
    """
    relevant = False
    for _ in range(EVENT_BATCH_SIZE):
        try:
            event = monitor.poll(0)
        except OSError as error:
            if error.errno is None:
                clear_socket_error(monitor)
            elif error.errno != errno.ENOBUFS:
                raise
            on_device(None)
            return True
        if event is None:
            break
        on_device(event.sys_name)
        relevant = relevant or is_relevant_event(event)
    return relevant


def clear_socket_error(monitor: KernelMonitor) -> None:
    """Clear the socket's pending error. Until it is read, every poll fails with an OSError that has no errno.

    Raise OSError if the error is anything other than lost events.
    """
    with socket.socket(fileno=os.dup(monitor.fileno())) as copy:
        error_code = copy.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    if error_code not in (0, errno.ENOBUFS):
        raise OSError(error_code, os.strerror(error_code))


def open_monitor() -> KernelMonitor:
    """Start listening for kernel events, or raise UnavailableError `no-kernel-events`. This may block while it finds a library."""
    try:
        import pyudev  # type: ignore[import-untyped]  # imported late because it loads a shared library

        source = pyudev.Monitor.from_netlink(pyudev.Context(), source="kernel")
        for subsystem in SUBSYSTEMS:
            source.filter_by(subsystem)
        source.start()
    except (ImportError, OSError, ValueError) as error:
        reason = str(error) or type(error).__name__
        raise UnavailableError(f"cannot receive kernel events: {reason}", code=NO_KERNEL_EVENTS) from None
    monitor: KernelMonitor = source
    return monitor
