"""The snapshot of multipathd that the audit's readers share."""

import asyncio
from collections.abc import Callable

from apply.multipathd.control import DaemonControl
from apply.multipathd.topology import DaemonSnapshot


class SharedSnapshot:
    """A query of multipathd whose result goes to all readers that wait for it. Nothing is kept afterwards, to save memory."""

    def __init__(self, open_daemon: Callable[[], DaemonControl]) -> None:
        self._open_daemon = open_daemon
        self._lock = asyncio.Lock()
        self._waiting = 0
        self._snapshot: DaemonSnapshot | None = None

    async def __call__(self) -> DaemonSnapshot:
        self._waiting += 1
        try:
            async with self._lock:
                if self._snapshot is None:
                    self._snapshot = await self._open_daemon().read()
                return self._snapshot
        finally:
            self._waiting -= 1
            if not self._waiting:
                self._snapshot = None
