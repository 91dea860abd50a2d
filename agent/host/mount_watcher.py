"""The one place where the agent learns that the host's mount table has changed.

The kernel wakes those who poll mountinfo (proc_pid_mounts(5)), so an idle host pays nothing. That also holds in the mount namespace of
the agent's unit, to which the host's mounts and unmounts propagate. A remount does not propagate, and neither does a mount in another
private namespace, so readers keep their intervals. A simulated host's table is a plain file, whose status is checked instead.

Containers mount overlays and temporary file systems all the time. The table is therefore read at a bounded rate, and only a change of
the mounts of block devices is passed on. To run a slow reader after such a change, set `follows_mounts` on its `Job` or `Source`.
"""

import asyncio
import select
import time
from collections.abc import Callable
from pathlib import Path

import structlog

from agent.base.debounce import Debouncer
from apply.host.kernel.mounts import Mount
from apply.host.kernel.system import MOUNT_TABLE, device_mounts
from apply.volumes.unmounts import Unmounts, Watcher
from gossip.runner import aligned_delay
from store.threads import run_in_own_thread

MIN_PAUSE_SECONDS, MAX_PAUSE_SECONDS = 0.1, 5.0
PAUSE_FACTOR = 50
"""The pause after a reading of the table, as a multiple of its duration. The first change after a pause is read immediately."""
FILE_CHECK_MS = 1000
"""The interval at which a table that the kernel does not announce is checked."""

log = structlog.get_logger("host")


class MountWatcher:
    """The watcher of the host whose /proc is below `root`. It calls `on_change()` when the mounts of block devices have changed."""

    def __init__(self, root: Path, on_change: Callable[[], None], unmounts: Unmounts | None = None) -> None:
        self.unmounts = unmounts or Unmounts()
        self._root = root
        self._on_change = on_change
        self._due = Debouncer(0.0)
        self._mounts: frozenset[Mount] = frozenset()

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._listen(), name="mount-events")
            await self._read()
            while True:
                await self._due.wait()
                if await self._read():
                    self._on_change()

    async def _read(self) -> bool:
        """Read the table, and return whether the mounts of block devices have changed."""
        started, before = time.monotonic(), self._mounts
        self._mounts = await run_in_own_thread(self._examine, before)
        self._due.pause(min(max(PAUSE_FACTOR * (time.monotonic() - started), MIN_PAUSE_SECONDS), MAX_PAUSE_SECONDS))
        self.unmounts.note_watcher(Watcher.DELAYED if self._due.pending else Watcher.PROMPT)
        return self._mounts != before

    def _on_event(self) -> None:
        self._due.trigger()
        if self._due.pause_left:
            self.unmounts.note_watcher(Watcher.DELAYED)

    def _examine(self, before: frozenset[Mount]) -> frozenset[Mount]:
        """Return the current mounts, after recording those that have ended. This call blocks."""
        removed = self.unmounts.removed_namespaces(self._root)
        mounts = device_mounts(self._root)
        if mounts != before:
            self.unmounts.update(self._root, before, mounts, time.monotonic())
        self.unmounts.note_outlasted(removed)
        return mounts

    async def _listen(self) -> None:
        if self._root == Path("/"):
            try:
                await self._listen_to_kernel()
            except OSError as error:
                log.warning("cannot watch the mount table, so changes are found only by periodic readings", why=error.strerror)
        else:
            await self._check_file()

    async def _listen_to_kernel(self) -> None:
        loop = asyncio.get_running_loop()
        with (self._root / MOUNT_TABLE).open("rb", buffering=0) as table, select.epoll() as events:
            # The table is always readable, so each edge is a change. EPOLLPRI would be used up when the loop polls `events` itself.
            events.register(table, select.EPOLLIN | select.EPOLLET)

            def on_event() -> None:
                events.poll(0)
                self._on_event()

            loop.add_reader(events.fileno(), on_event)
            try:
                await loop.create_future()
            finally:
                loop.remove_reader(events.fileno())

    async def _check_file(self) -> None:
        table, before = self._root / MOUNT_TABLE, None
        while True:
            try:
                status = table.stat()
                version = (status.st_ino, status.st_mtime_ns, status.st_size)
            except OSError:
                version = None
            if version != before:
                before = version
                self._on_event()
            await asyncio.sleep(aligned_delay(FILE_CHECK_MS, time.time()))
