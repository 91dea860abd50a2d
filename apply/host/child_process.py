"""A program that a thread of its own looks up, starts and reads, because each of these steps hangs if the program's disk does."""

import asyncio
import contextlib
import os
import re
import selectors
import signal
import subprocess
from collections.abc import Callable
from functools import cache
from pathlib import Path

from apply.host.kernel.files import read_number
from store.threads import run_in_own_thread

_KILL_CHECK_SECONDS = 0.2
_CHUNK_BYTES = 65536
_HEADER_BYTES = 4096
_MAX_INTERPRETERS = 6
"""The kernel follows five nested scripts, and then one loader."""
_SCRIPT_INTERPRETER = re.compile(rb"#![ \t]*([^\s\0]+)")
_DYNAMIC_LOADER = re.compile(rb"(/[\w/.-]+/ld[\w.-]*\.so[\d.]*)\0")
"""The linker puts this path, such as /lib64/ld-linux-x86-64.so.2, directly after the ELF headers."""


def read_headers(program: str) -> None:
    """Read the files that execve(2) needs before it releases its parent: the program, a script's interpreter, and the dynamic loader.

    Call this in a thread just before a start, so that a hanging disk blocks here. Before 3.11.5, as in Debian 12, Python holds the GIL
    from vfork(2) until that release. fork(2) would avoid this, but each start would cost the agent thousands of page faults.
    """
    for _ in range(_MAX_INTERPRETERS + 1):
        try:
            with Path(program).open("rb", buffering=0) as file:
                header = file.read(_HEADER_BYTES)
        except OSError:
            return  # the start reports the error
        interpreter = _SCRIPT_INTERPRETER.match(header) or _DYNAMIC_LOADER.search(header)
        if interpreter is None:
            return
        program = os.fsdecode(interpreter[1])


def end_oom_protection(pid: int) -> None:
    """Reset the OOM adjustment that a child has inherited from the agent's unit. Call this before the child is waited for.

    A process that the child has already started keeps the adjustment. Resetting it before execve(2) would need fork(2).
    """
    if _has_oom_protection():
        with contextlib.suppress(OSError):  # the child may have exited
            Path(f"/proc/{pid}/oom_score_adj").write_bytes(b"0")


@cache
def _has_oom_protection() -> bool:
    return (read_number("/proc/self/oom_score_adj") or 0) < 0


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
