"""Execution of the host's programs (lvm, wipefs, dmsetup, iscsiadm) with timeouts.

A program that reads from a device without paths hangs in the kernel, where signals cannot reach it. A program is therefore killed
when its timeout expires, and is not waited for indefinitely. Until it has died, the same program is not started again, so that hung
processes do not pile up.

A program that modifies something is never killed, because that would leave its work half done. After the timeout it continues
unattended. It runs in its own session and writes to a memory file instead of a pipe, so that it also survives the agent's exit.
"""

import asyncio
import contextlib
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO, Protocol

from apply.host.call_log import logged_call
from apply.host.distribution import install_hint
from store.codes.host import PROGRAM_FAILED, PROGRAM_MISSING, PROGRAM_STUCK, PROGRAM_TIMEOUT
from store.errors import MonitorModeError, UnavailableError
from store.limits import limit

PROGRAM_SEARCH_PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"
"""The search path for programs. A service's own PATH may not include the sbin directories.

System directories come first because on some hosts a group, such as Debian's `staff`, can write below /usr/local.
"""
KILL_WAIT_SECONDS = 2.0
"""How long a killed program may take to exit. One that takes longer is considered hung in the kernel."""
CANCEL_GRACE_SECONDS = 3.0
"""How long a modifying program is still awaited after a cancellation. It is short because the agent must stop in time."""
_POLL_SECONDS = 0.05
_MFD_CLOEXEC = 1
_DEVICE_READERS = frozenset({"lvm", "wipefs", "blockdev", "dd", "blkid", "partx"})
"""Programs that open devices briefly, which must not be mistaken for the devices being in use."""


@dataclass(frozen=True)
class ProgramOutput:
    """A program's exit status (negative for a signal) and output. Each stream is truncated at the limit `program_output_bytes`."""

    status: int
    stdout: str
    stderr: str

    @property
    def error_summary(self) -> str:
        """The error message on one line. Warnings are omitted if there is anything else, because they are usually unrelated."""
        lines = [line.strip() for line in self.stderr.splitlines() if line.strip()]
        errors = [line for line in lines if not line.startswith("WARNING:")] or lines
        return "; ".join(errors[:3])[:400] or f"exit status {self.status}"


class ProgramRunner(Protocol):
    """The interface for running programs. Tests use the real implementation, with their own executables on its search path."""

    def has(self, name: str) -> bool:
        """Return whether the program is installed."""

    async def run(self, *argv: str, seconds: float, directory: Path | None = None) -> ProgramOutput:
        """Run a program and return its output, whatever its exit status. `directory` becomes its TMPDIR.

        Raise UnavailableError with the code `program-missing`, `program-failed` if it cannot be started, `program-timeout` if it
        takes longer than `seconds`, or `program-stuck` if an earlier instance still hangs.
        """

    async def run_modifying(self, *argv: str, seconds: float) -> ProgramOutput:
        """Run a program that modifies the host. Unlike with `run`, it is never killed, so `program-timeout` means that it is still running.

        A cancellation takes effect when the program exits, or after `CANCEL_GRACE_SECONDS`.
        """

    async def wait_for_readers(self, seconds: float) -> frozenset[int]:
        """Wait up to `seconds` for the started programs that open devices to exit. Return the process IDs of those still running."""


@dataclass
class HostProgramRunner:
    """The programs of this host. `search` is a PATH. If `read_only` is set, `run_modifying` raises MonitorModeError."""

    search: str = PROGRAM_SEARCH_PATH
    read_only: bool = False
    _stuck: dict["asyncio.Task[object]", str] = field(default_factory=dict)
    """A task for each killed process, which completes when the process has exited, with the name of its program."""
    _overdue: dict[str, list["subprocess.Popen[bytes]"]] = field(default_factory=dict)
    """Modifying programs that are still running after their timeout."""
    _device_readers: list[tuple["subprocess.Popen[bytes] | asyncio.subprocess.Process", float]] = field(default_factory=list)
    """Programs that may have devices open, each with its deadline in monotonic seconds. Siblings share this list."""

    def sibling(self) -> "HostProgramRunner":
        """Return a runner that shares the record of device readers with this one, but is not blocked by this one's hung programs."""
        return HostProgramRunner(self.search, self.read_only, _device_readers=self._device_readers)

    def has(self, name: str) -> bool:
        return shutil.which(name, path=self.search) is not None

    async def run(self, *argv: str, seconds: float, directory: Path | None = None, launcher: Sequence[str] = ()) -> ProgramOutput:
        """See `ProgramRunner`. A `launcher` is a command that gets the program's path and arguments, and replaces itself with it."""
        return await _logged(argv, self._run(argv, asyncio.subprocess.DEVNULL, seconds, directory, launcher))

    async def run_with_input(self, program: str, data: bytes, *arguments: str, seconds: float) -> ProgramOutput:
        """Like `run`, with `data` on the program's standard input. This delivers alerts, so the log does not name the program."""
        with _memory_file() as stdin:
            stdin.write(data)
            stdin.flush()
            stdin.seek(0)
            return await _logged(["alert delivery"], self._run((program, *arguments), stdin.fileno(), seconds))

    async def _run(
        self, argv: tuple[str, ...], stdin: int, seconds: float, directory: Path | None = None, launcher: Sequence[str] = ()
    ) -> ProgramOutput:
        name, program = argv[0], self._resolve(argv[0])
        try:
            process = await asyncio.create_subprocess_exec(
                *launcher,
                program,
                *argv[1:],
                stdin=stdin,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                env=_environment(self.search, directory),
                start_new_session=True,
            )
        except OSError as error:
            raise UnavailableError(f"{program}: {error.strerror}", code=PROGRAM_FAILED) from None
        self._device_readers += [(process, time.monotonic() + seconds)] if name in _DEVICE_READERS else []
        reading = asyncio.ensure_future(_read(process))
        try:
            async with asyncio.timeout(seconds):
                stdout, stderr = await asyncio.shield(reading)
                await process.wait()
        except TimeoutError:
            await self._terminate(name, process, reading)
            message = f"{' '.join(argv[:2])} did not finish within {seconds:g} s"
            raise UnavailableError(
                message, code=PROGRAM_TIMEOUT, hint="A device may not be responding. Run `pathmesh matrix` to check the paths"
            ) from None
        except asyncio.CancelledError:
            self._stuck[_abandon(process, reading)] = name  # the program is not started again until this process has exited
            raise
        assert process.returncode is not None
        return ProgramOutput(process.returncode, stdout, stderr)

    async def run_modifying(self, *argv: str, seconds: float) -> ProgramOutput:
        return await _logged(argv, self._run_modifying(argv, seconds))

    async def _run_modifying(self, argv: tuple[str, ...], seconds: float) -> ProgramOutput:
        if self.read_only:
            raise MonitorModeError(f"run `{' '.join(argv[:2])}`")
        program = self._resolve(argv[0])
        with _memory_file() as stdout, _memory_file() as stderr:
            process = self._spawn_detached(program, argv, stdout.fileno(), stderr.fileno())
            self._device_readers += [(process, time.monotonic() + seconds)] if argv[0] in _DEVICE_READERS else []
            try:
                await _wait_for_exit(process, seconds)
            finally:
                if process.returncode is None:
                    self._overdue.setdefault(argv[0], []).append(process)
            if process.returncode is None:
                message = f"{' '.join(argv[:2])} did not finish within {seconds:g} s and is still running"
                hint = (
                    "The program is left running, and no similar command starts until it finishes. "
                    "A device may not be responding. Run `pathmesh matrix` to check the paths"
                )
                raise UnavailableError(message, code=PROGRAM_TIMEOUT, hint=hint)
            return ProgramOutput(process.returncode, _read_head(stdout), _read_head(stderr))

    async def wait_for_readers(self, seconds: float) -> frozenset[int]:
        deadline = time.monotonic() + seconds
        while True:
            now = time.monotonic()
            self._device_readers[:] = [(process, end) for process, end in self._device_readers if _is_running(process)]
            if now >= deadline or all(end < now for _, end in self._device_readers):  # an overdue program may hang indefinitely
                return frozenset(process.pid for process, _ in self._device_readers)
            await asyncio.sleep(_POLL_SECONDS)

    def _resolve(self, name: str) -> str:
        """Return the path of a program. Raise UnavailableError if it is missing or an earlier instance still hangs."""
        program = shutil.which(name, path=self.search)
        if program is None:
            raise UnavailableError(f"{name} is not installed on this host", code=PROGRAM_MISSING, hint=_install_hint(name))
        hint = "Run `pathmesh matrix` and look for a map that has no usable paths and queues I/O"
        self._stuck = {task: stuck for task, stuck in self._stuck.items() if not task.done()}
        if name in self._stuck.values():
            message = f"an earlier {name} process is blocked in the kernel, waiting for a device that does not respond"
            raise UnavailableError(message, code=PROGRAM_STUCK, hint=hint)
        running = self._overdue[name] = [process for process in self._overdue.get(name, ()) if process.poll() is None]
        if running:
            raise UnavailableError(f"an earlier {name} process is still making changes", code=PROGRAM_STUCK, hint=hint)
        return program

    def _spawn_detached(self, program: str, argv: tuple[str, ...], stdout: int, stderr: int) -> "subprocess.Popen[bytes]":
        """Start a program that runs to completion. Unlike an asyncio subprocess, it is not killed when the event loop closes."""
        try:
            return subprocess.Popen(
                [program, *argv[1:]],
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                env=_environment(self.search),
                start_new_session=True,
            )
        except OSError as error:
            raise UnavailableError(f"{program}: {error.strerror}", code=PROGRAM_FAILED) from None

    async def _terminate(self, name: str, process: asyncio.subprocess.Process, reading: "asyncio.Future[tuple[str, str]]") -> None:
        """Kill the process group, and wait briefly for the process. It counts as stuck from then until it exits."""
        waiting = _abandon(process, reading)
        try:
            await asyncio.wait([waiting], timeout=KILL_WAIT_SECONDS)
        finally:
            self._stuck[waiting] = name


async def _logged(argv: Sequence[str], running: Awaitable[ProgramOutput]) -> ProgramOutput:
    """Await a program, and log its name and its first argument. A further argument could be a secret."""
    with logged_call("program", " ".join(argv[:2])) as call:
        output = await running
        call.status = output.status
    return output


async def _read(process: asyncio.subprocess.Process) -> tuple[str, str]:
    assert process.stdout is not None and process.stderr is not None
    stdout, stderr = await asyncio.gather(_read_bounded(process.stdout), _read_bounded(process.stderr))
    return stdout, stderr


async def _read_bounded(stream: asyncio.StreamReader) -> str:
    """Return the beginning of a stream. The rest is read and discarded, so that the writer never blocks."""
    max_bytes, chunks, size = limit("program_output_bytes"), [], 0
    while chunk := await stream.read(65536):
        if size < max_bytes:
            chunks.append(chunk[: max_bytes - size])
        size += len(chunk)
    return b"".join(chunks).decode("utf-8", "replace")


def _is_running(process: "subprocess.Popen[bytes] | asyncio.subprocess.Process") -> bool:
    return (process.poll() if isinstance(process, subprocess.Popen) else process.returncode) is None


async def _wait_for_exit(process: "subprocess.Popen[bytes]", seconds: float) -> None:
    """Wait up to `seconds` for the process to exit. A cancellation shortens the wait and is raised afterwards."""
    loop = asyncio.get_running_loop()
    deadline, cancelled = loop.time() + seconds, None
    while process.poll() is None and loop.time() < deadline:
        try:
            await asyncio.sleep(_POLL_SECONDS)
        except asyncio.CancelledError as error:
            if cancelled is None:
                deadline, cancelled = min(deadline, loop.time() + CANCEL_GRACE_SECONDS), error
    if cancelled is not None:
        raise cancelled


def _memory_file() -> BinaryIO:
    """Return an anonymous in-memory file, which a program can keep writing to after the agent has exited."""
    try:
        return os.fdopen(_memfd_create("output"), "w+b")
    except OSError as error:
        raise UnavailableError(f"cannot allocate memory for a program's output: {error.strerror}", code=PROGRAM_FAILED) from None


def _memfd_create(name: str) -> int:
    """Call memfd_create(2). The Python of the standalone builds lacks the function, because it was compiled for an older glibc."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    import ctypes

    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def _read_head(file: BinaryIO) -> str:
    file.seek(0)
    return file.read(limit("program_output_bytes")).decode("utf-8", "replace")


def _abandon(process: asyncio.subprocess.Process, reading: "asyncio.Future[tuple[str, str]]") -> "asyncio.Task[object]":
    """Kill the process and stop reading its output. Return a task that completes when the process has exited."""
    _kill(process)
    reading.cancel()
    return asyncio.ensure_future(process.wait())


def _kill(process: asyncio.subprocess.Process) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)


def _environment(search: str, directory: Path | None = None) -> Mapping[str, str]:
    """Return a fixed environment that inherits nothing: the C locale for messages, and no LVM warnings about open descriptors."""
    temporary = {} if directory is None else {"TMPDIR": str(directory)}
    return {"PATH": search, "LC_ALL": "C", "LVM_SUPPRESS_FD_WARNINGS": "1", **temporary}


_PACKAGES: Mapping[str, str] = {
    "lvm": "lvm2",
    "iscsiadm": "open-iscsi",
    "udevadm": "udev",
    "dmsetup": "dmsetup",
    "wipefs": "util-linux",
    "blockdev": "util-linux",
    "blkid": "util-linux",
    "partx": "util-linux",
    "dd": "coreutils",
}


def _install_hint(name: str) -> str:
    return install_hint(_PACKAGES[name]) if name in _PACKAGES else ""
