"""The detection of a state directory whose disk hangs, as that of a host that has lost all paths to its boot LUN does."""

import asyncio
import time
from pathlib import Path
from typing import Any, TypeVar

from store.codes.host import DISK_HANGS
from store.errors import UnavailableError

HANG_SECONDS = 30.0
_Result = TypeVar("_Result")


class PendingCalls:
    """The unfinished calls of the threads that write to one state directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._started: dict[asyncio.Future[Any], float] = {}

    def track(self, call: asyncio.Future[_Result]) -> asyncio.Future[_Result]:
        """Count a call as pending until it ends, and return it."""
        self._started[call] = time.monotonic()
        call.add_done_callback(self._started.pop)
        return call

    def hang_error(self) -> UnavailableError | None:
        """Return the error if a call has waited too long. Its text stays the same, so that it causes no new health reports."""
        if not self._started or time.monotonic() - min(self._started.values()) < HANG_SECONDS:
            return None
        message = f"a write to {self._directory} has been waiting for over {HANG_SECONDS:g} s, so the node cannot store or apply changes"
        return UnavailableError(message, code=DISK_HANGS)

    def check(self) -> None:
        """Raise UnavailableError if the disk is known to hang. A query calls this before it reads from the disk."""
        if error := self.hang_error():
            raise error
