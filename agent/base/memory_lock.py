"""Locking of the agent's memory, so that no page must be read from a disk that has failed.

A page fault in the interpreter stops all threads. multipathd locks its memory for the same reason.
"""

import contextlib
import ctypes
import os
import platform
import resource

import structlog

from apply.host.kernel.system import own_program_ranges

_TOUCHED_PAGES = 0xE000 if platform.machine().startswith(("ppc", "sparc", "alpha")) else 0x7
"""MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT. Without the last flag, each thread's whole stack would become resident."""
_M_ARENA_MAX = -8

log = structlog.get_logger("agent")


def use_one_heap() -> None:
    """Make all threads allocate from the main heap. Call this before the first thread starts.

    glibc otherwise creates up to eight heaps for each core. It cannot shrink them while their pages are locked, so each would keep the
    largest buffer that one of its threads has ever needed. Python runs one thread at a time, so they gain nothing.
    """
    libc = ctypes.CDLL(None)
    if hasattr(libc, "mallopt"):  # musl has only one heap
        libc.mallopt(_M_ARENA_MAX, 1)


def lock_memory() -> None:
    """Lock each page from its first use, and the code of the loaded libraries now. Do nothing if a limit applies to locked memory.

    Under a limit, a later allocation or the start of a thread would fail.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    limits = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    if limits[0] != resource.RLIM_INFINITY:
        # With a limit of 0, the kernel permits the call only if it exempts this process from the limit. The process's own list of
        # capabilities would not show that, because CAP_IPC_LOCK has no effect in a user namespace.
        resource.setrlimit(resource.RLIMIT_MEMLOCK, (0, limits[1]))
    has_failed = libc.mlockall(_TOUCHED_PAGES) != 0
    resource.setrlimit(resource.RLIMIT_MEMLOCK, limits)
    if has_failed:
        log.info("memory is not locked", why=os.strerror(ctypes.get_errno()))
        return
    with contextlib.suppress(OSError):
        ctypes.CDLL("libudev.so.1")  # the listener for kernel events would load it too late for the next step
    # An outage runs code that has never run before, such as the first TLS handshake.
    with contextlib.suppress(OSError):
        for start, end in own_program_ranges():
            libc.mlock(ctypes.c_void_p(start), ctypes.c_size_t(end - start))
