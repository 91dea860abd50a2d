"""A repeated read of files whose caller must continue while the disk hangs."""

import asyncio
from collections.abc import Callable
from typing import Generic, TypeVar

from store.threads import run_in_own_thread

_Value = TypeVar("_Value")

PATIENCE_SECONDS = 2.0
"""How long after its start a read counts as hanging."""


class DiskRead(Generic[_Value]):
    """A blocking function that runs in a thread of its own. Callers share a read in progress, so hanging threads do not pile up."""

    def __init__(self, read: Callable[[], _Value]) -> None:
        self._read = read
        self._current: asyncio.Future[_Value] | None = None
        self._previous: asyncio.Future[_Value] | None = None
        self._started = 0.0

    def start(self) -> asyncio.Future[_Value]:
        """Start a read unless one is in progress, and return it. Raises RuntimeError if no thread can be started."""
        if self._current is None or self._current.done():
            self._previous = self._current
            self._started = asyncio.get_running_loop().time()
            self._current = run_in_own_thread(self._read)
            self._current.add_done_callback(lambda read: read.exception())  # otherwise asyncio logs an error that no caller awaited
        return self._current

    async def latest(self) -> _Value:
        """Read again, and return the value or raise the error. If the read hangs, use the outcome of the previous one.

        Raises TimeoutError if the first read hangs.
        """
        read = self.start()
        await asyncio.wait([read], timeout=max(0.0, self._started + PATIENCE_SECONDS - asyncio.get_running_loop().time()))
        if read.done():
            return read.result()
        if self._previous is None:
            raise TimeoutError
        return self._previous.result()
