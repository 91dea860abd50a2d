"""A program that a thread of its own looks up, starts and reads, because each of these steps hangs if the program's disk does."""

import asyncio
import contextlib
import os
import selectors
import signal
import subprocess
import sys
from collections.abc import Callable

from store.threads import run_in_own_thread

_KILL_CHECK_SECONDS = 0.2
_CHUNK_BYTES = 65536


def avoid_blocking_starts() -> None:
    """Keep a hanging start from stopping this process's other threads. This can make every start slower, so only the agent calls it."""
    if sys.version_info < (3, 11, 5):
        # These versions, such as that of Debian 12, hold the GIL from vfork(2) until the exec has ended. After fork(2), they release it.
        subprocess._USE_VFORK = False  # type: ignore[misc]


class ChildProcess:
    """One run of a program that may be killed at any time.

    `start` blocks, and returns the leader of a new session with pipes for both outputs. Each output is cut after `max_bytes`.
    Raises RuntimeError if no thread can be started.
    """

    def __init__(self, start: Callable[[], "subprocess.Popen[bytes]"], max_bytes: int) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._is_killed = False
        self._max_bytes = max_bytes
        self._result = run_in_own_thread(self._run, start)
        self._result.add_done_callback(lambda result: result.exception())  # no caller asks why a killed program did not start

    @property
    def pid(self) -> int | None:
        """The process ID, or None until the program has started."""
        return self._process.pid if self._process is not None else None

    @property
    def has_ended(self) -> bool:
        """Whether the program has exited, or has failed to start."""
        return self._result.done()

    async def wait(self, seconds: float | None = None) -> None:
        """Wait until the program has ended, but no longer than `seconds`."""
        await asyncio.wait([self._result], timeout=seconds)

    def result(self) -> tuple[int, str, str]:
        """Return the status and both outputs of a program that has ended, or raise the error of `start`."""
        return self._result.result()

    def kill(self) -> None:
        """Kill the process group now, or as soon as the start returns."""
        self._is_killed = True
        if self._process is not None and self._process.returncode is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._process.pid, signal.SIGKILL)

    def _run(self, start: Callable[[], "subprocess.Popen[bytes]"]) -> tuple[int, str, str]:
        with start() as process:
            self._process = process
            if self._is_killed:
                self.kill()
            stdout, stderr = self._read_outputs(process)
        return process.returncode, stdout, stderr

    def _read_outputs(self, process: "subprocess.Popen[bytes]") -> list[str]:
        """Return the beginning of each output. The rest is read and discarded, so that the program never blocks."""
        outputs = {pipe.fileno(): bytearray() for pipe in (process.stdout, process.stderr) if pipe is not None}
        with selectors.PollSelector() as selector:
            for descriptor in outputs:
                selector.register(descriptor, selectors.EVENT_READ)
            # A descendant in another session survives the kill, and may keep the pipes open.
            while selector.get_map() and not self._is_killed:
                for key, _ in selector.select(_KILL_CHECK_SECONDS):
                    chunk = os.read(key.fd, _CHUNK_BYTES)
                    outputs[key.fd] += chunk[: self._max_bytes - len(outputs[key.fd])]
                    if not chunk:
                        selector.unregister(key.fd)
        return [output.decode("utf-8", "replace") for output in outputs.values()]
