"""The query for the block device below a loop device.

sysfs has only a path, which means nothing here if a container or Kubernetes has set up the loop device. The query reads no data, but
the kernel asks the backing file's file system for its attributes. That hangs if a file server is unreachable, and after a lazy
unmount no mount table shows that the file is remote.
"""

import errno
import fcntl
import os
import struct
import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future
from typing import NamedTuple

from apply.host.kernel.files import KernelFiles
from store.threads import start_daemon

QUERY_SECONDS = 2.0
"""The time limit of a query. The queries of one scan run in parallel."""
_LOOP_GET_STATUS64 = 0x4C05
_LOOP_INFO = struct.Struct("=16xQ208x")
"""`struct loop_info64`, of which only `lo_rdevice` is needed."""


class _Query(NamedTuple):
    number: Future[str]
    deadline: float


_running: dict[tuple[str, str], _Query] = {}
"""The queries by device node and attachment. All scans share them, so a device that hangs costs one thread and one wait."""
_running_lock = threading.Lock()


def backing_numbers(files: KernelFiles, backing_files: Mapping[str, str]) -> dict[str, str]:
    """Return the number of the block device below each loop device that has one. `backing_files` is by the loop device's name.

    A device that does not answer in time is recorded as unread. It is not asked again until that query has returned, or the device
    has been detached.
    """
    queries = {}
    for loop, backing_file in backing_files.items():
        # Since Linux 5.15, each attachment has a new sequence number.
        attachment = files.text(f"sys/block/{loop}/diskseq") or backing_file
        try:
            queries[loop] = _start_or_join(f"{files.prefix}dev/{loop}", attachment)
        except RuntimeError:
            files.record(f"dev/{loop}", OSError(errno.EAGAIN, "no thread is available"))
    numbers = {}
    for loop, query in queries.items():
        try:
            if number := query.number.result(max(query.deadline - time.monotonic(), 0.0)):
                numbers[loop] = number
        except TimeoutError:
            files.record(f"dev/{loop}", OSError(errno.ETIMEDOUT, "its backing file does not respond"))
        except OSError as error:
            files.record(f"dev/{loop}", error)
    return numbers


def _start_or_join(node: str, attachment: str) -> _Query:
    """Return the running query of a device, or a new one. Raises RuntimeError if no thread can be started."""
    with _running_lock:
        for finished in [key for key, query in _running.items() if query.number.done()]:
            del _running[finished]
        if (node, attachment) not in _running:
            _running[node, attachment] = _Query(start_daemon("loop-query", _ask, node), time.monotonic() + QUERY_SECONDS)
        return _running[node, attachment]


def _ask(node: str) -> str:
    descriptor = os.open(node, os.O_RDONLY | os.O_NONBLOCK)
    try:
        [device] = _LOOP_INFO.unpack(fcntl.ioctl(descriptor, _LOOP_GET_STATUS64, bytes(_LOOP_INFO.size)))
    finally:
        os.close(descriptor)
    return f"{os.major(device)}:{os.minor(device)}" if device else ""
