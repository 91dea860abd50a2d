"""A bounded queue of log entries, and the thread that writes them. Only that thread waits if the log's reader or its disk hangs."""

import os
import select
import threading
from collections import deque
from collections.abc import Callable

from store.threads import start_daemon


class LogWriter:
    """A writer to a file descriptor. Any thread may call its methods.

    A full queue drops its oldest entries, so that the last words of a failing agent are kept. `describe_loss` gets the number of lost
    entries, and returns the entry that is written in their place.

    It uses no file object, because the interpreter aborts at its exit if a blocked thread holds the lock of `sys.stderr`.
    """

    def __init__(self, descriptor: int, max_bytes: int, describe_loss: Callable[[int], str]) -> None:
        self._descriptor = descriptor
        self._max_bytes = max_bytes
        self._describe_loss = describe_loss
        self._changed = threading.Condition()
        self._queue: deque[bytes] = deque()
        self._queued_bytes = 0
        self._lost = 0
        self._is_writing = False
        start_daemon("log", self._write_forever)

    def write(self, entry: str) -> None:
        """Queue an entry, which has no final newline."""
        data = _encode(entry)
        with self._changed:
            while self._queue and self._queued_bytes + len(data) > self._max_bytes:
                self._queued_bytes -= len(self._queue.popleft())
                self._lost += 1
            self._queue.append(data)
            self._queued_bytes += len(data)
            self._changed.notify_all()

    def drain(self, seconds: float) -> bool:
        """Wait up to `seconds` until no entry is waiting. Return False after a timeout."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._queue and not self._is_writing, seconds)

    def _write_forever(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._queue)
                batch = self._queue
                lost = self._lost
                self._queue = deque()
                self._queued_bytes = 0
                self._lost = 0
                self._is_writing = True
            notice = _encode(self._describe_loss(lost)) if lost else b""
            is_written = self._write_all(notice + b"".join(batch))
            with self._changed:
                if not is_written:
                    self._lost += lost + len(batch)
                self._is_writing = False
                self._changed.notify_all()

    def _write_all(self, data: bytes) -> bool:
        while data:
            try:
                data = data[os.write(self._descriptor, data) :]
            except BlockingIOError:  # another process that shares the descriptor has made it non-blocking
                poll = select.poll()
                poll.register(self._descriptor, select.POLLOUT)
                poll.poll()
            except OSError:
                return False
        return True


def _encode(entry: str) -> bytes:
    return f"{entry}\n".encode(errors="backslashreplace")
