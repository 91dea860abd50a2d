"""Standard output and standard error that record a failed write instead of raising it.

An exception could interrupt a change between two of its steps. A command therefore runs to its end, and `agent.cli.process` then reports
the failure. A command that prints until it is stopped calls `flush_or_stop` after each result.
"""

import io
import os
import sys
from typing import TYPE_CHECKING, TextIO

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer


class OutputLost(Exception):
    """Raised to end a command whose further results could not be written."""


class _RecordingFile(io.FileIO):
    """A file that writes all bytes or records why it could not. Python's unbuffered streams ignore a short write."""

    failure: OSError | None = None
    is_failure_reported = False

    def write(self, data: "ReadableBuffer", /) -> int:
        rest = memoryview(data).cast("B")
        size = len(rest)
        # Nothing is written after a failure, because output with a gap would look complete.
        while rest and self.failure is None:
            try:
                rest = rest[self._write_some(rest) :]
            except OSError as error:
                self.failure = error
        return size

    def _write_some(self, data: memoryview) -> int:
        try:
            return os.write(self.fileno(), data)
        except BlockingIOError:  # another process that shares the descriptor has made it non-blocking
            import select

            select.select([], [self], [])
            return 0

    def collect_delayed_error(self) -> None:
        """Close a copy of the descriptor, because NFS may report a full disk only then (close(2))."""
        try:
            os.close(os.dup(self.fileno()))
        except OSError as error:
            self.failure = self.failure or error


def record_failed_writes() -> None:
    """Replace the standard output and the standard error of this process. Call this once, before anything is printed."""
    for name in ("stdout", "stderr"):
        original = getattr(sys, name)
        if original is None:
            continue
        stream = io.TextIOWrapper(
            _RecordingFile(original.fileno(), "w", closefd=False),
            encoding=original.encoding,
            errors=original.errors,
            line_buffering=original.line_buffering,
            write_through=original.write_through,
        )
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)  # otherwise, the agent's log would take the stream for a redirection, and not queue its lines


def flush_or_stop() -> None:
    """Flush standard output. Raises `OutputLost` if a write to it has failed."""
    sys.stdout.flush()
    file = _recording_file(sys.stdout)
    if file is not None and file.failure is not None:
        raise OutputLost


def finish_stream(stream: TextIO) -> OSError | None:
    """Flush a standard stream, and return the error of its first failed write.

    The error is returned only once, because `pathmesh demo on` runs one command inside another.
    """
    stream.flush()
    file = _recording_file(stream)
    if file is None or file.is_failure_reported:
        return None
    file.collect_delayed_error()
    file.is_failure_reported = file.failure is not None
    return file.failure


def _recording_file(stream: TextIO) -> _RecordingFile | None:
    file = getattr(stream, "buffer", None)
    return file if isinstance(file, _RecordingFile) else None
