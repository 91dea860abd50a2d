"""Execution of the host's programs (lvm, wipefs, dmsetup, iscsiadm) with timeouts.

A program that reads from a device without paths hangs in the kernel, where signals cannot reach it. A program is therefore killed
when its timeout expires, and is not waited for indefinitely. Until it has died, the same program is not started again, so that hung
processes do not pile up.

A program that modifies something is never killed, because that would leave its work half done. After the timeout it continues
unattended. It runs in its own session and writes to a memory file instead of a pipe, so that it also survives the agent's exit.

The lookup and the start of a program hang if its own disk does, so they run in a thread. The one exception is the start of a modifying
program: a thread could complete it long after the caller has given up, and a kill would come too late. That start stays on the event
loop, and happens only if a thread has just read the program's headers in time.
"""

import asyncio
import contextlib
import os
import shutil
import subprocess
import time
from collections.abc import Awaitable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import BinaryIO, Protocol

from apply.host.call_log import logged_call
from apply.host.child_process import ChildProcess, end_oom_protection, read_headers
from apply.host.distribution import install_hint
from store.codes.host import PROGRAM_FAILED, PROGRAM_MISSING, PROGRAM_STUCK, PROGRAM_TIMEOUT
from store.errors import MonitorModeError, UnavailableError
from store.limits import limit
from store.threads import run_in_own_thread

PROGRAM_SEARCH_PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"
"""The search path for programs. A service's own PATH may not include the sbin directories.

System directories come first because on some hosts a group, such as Debian's `staff`, can write below /usr/local.
"""
KILL_WAIT_SECONDS = 2.0
"""How long a killed program may take to exit. One that takes longer is considered hung in the kernel."""
CANCEL_GRACE_SECONDS = 3.0
"""How long a modifying program is still awaited after a cancellation. It is short because the agent must stop in time."""
LOOKUP_SECONDS = 5.0
"""How long the lookup of a program may take. After a longer wait, the checks that permit a change would be stale."""
_POLL_SECONDS = 0.05
_MFD_CLOEXEC = 1
_TIMEOUT_HINT = "A device may not be responding. Run `pathmesh matrix` to check the paths"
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

    async def has(self, name: str) -> bool:
        """Return whether the program is installed. If that is unknown, return True, so that the caller skips no check."""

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
    _stuck: dict[ChildProcess, str] = field(default_factory=dict)
    """The killed processes, each with the name of its program."""
    _lookups: dict[str, "asyncio.Future[str]"] = field(default_factory=dict)
    """The lookups that have timed out, by program."""
    _overdue: dict[str, list["subprocess.Popen[bytes]"]] = field(default_factory=dict)
    """Modifying programs that are still running after their timeout."""
    _device_readers: list[tuple["subprocess.Popen[bytes] | ChildProcess", float]] = field(default_factory=list)
    """Programs that may have devices open, each with its deadline in monotonic seconds. Siblings share this list."""

    def sibling(self) -> "HostProgramRunner":
        """Return a runner that shares the record of device readers with this one, but is not blocked by this one's hung programs."""
        return HostProgramRunner(self.search, self.read_only, _device_readers=self._device_readers)

    async def has(self, name: str) -> bool:
        try:
            await self._look_up(name)
        except UnavailableError as error:
            return error.code != PROGRAM_MISSING
        return True

    async def run(self, *argv: str, seconds: float, directory: Path | None = None, launcher: Sequence[str] = ()) -> ProgramOutput:
        """See `ProgramRunner`. A `launcher` is a command that gets the program's path and arguments, and replaces itself with it."""
        return await _logged(argv, self._run(argv, None, seconds, directory, launcher))

    async def run_with_input(self, program: str, data: bytes, *arguments: str, seconds: float) -> ProgramOutput:
        """Like `run`, with `data` on the program's standard input. This delivers alerts, so the log does not name the program."""
        with _memory_file() as stdin:
            stdin.write(data)
            stdin.flush()
            stdin.seek(0)
            try:
                return await _logged(["alert delivery"], self._run((program, *arguments), stdin, seconds))
            finally:
                stdin.truncate(0)  # a program that starts late must not find the outdated input

    async def _run(
        self, argv: tuple[str, ...], stdin: BinaryIO | None, seconds: float, directory: Path | None = None, launcher: Sequence[str] = ()
    ) -> ProgramOutput:
        name = argv[0]
        self._require_none_hangs(name)
        with _start_errors(name):
            # The thread may outlive the caller's descriptor.
            own_stdin = os.fdopen(os.open(os.devnull, os.O_RDONLY) if stdin is None else os.dup(stdin.fileno()), "rb")
            process = ChildProcess(partial(self._spawn_piped, argv, own_stdin, directory, launcher), limit("program_output_bytes"))
        self._device_readers += [(process, time.monotonic() + seconds)] if name in _DEVICE_READERS else []
        try:
            await process.wait(seconds)
            if process.has_ended:
                return ProgramOutput(*process.result())
        except asyncio.CancelledError:
            process.kill()
            self._stuck[process] = name  # the program is not started again until this process has exited
            raise
        await self._terminate(name, process)
        raise UnavailableError(f"{' '.join(argv[:2])} did not finish within {seconds:g} s", code=PROGRAM_TIMEOUT, hint=_TIMEOUT_HINT)

    async def run_modifying(self, *argv: str, seconds: float) -> ProgramOutput:
        return await _logged(argv, self._run_modifying(argv, seconds))

    async def _run_modifying(self, argv: tuple[str, ...], seconds: float) -> ProgramOutput:
        if self.read_only:
            raise MonitorModeError(f"run `{' '.join(argv[:2])}`")
        program = await self._look_up(argv[0])
        self._require_none_hangs(argv[0])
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
                return frozenset(process.pid for process, _ in self._device_readers if process.pid is not None)
            await asyncio.sleep(_POLL_SECONDS)

    def _resolve(self, name: str) -> str:
        """Return the path of a program, or raise UnavailableError if it is missing. This call blocks."""
        program = shutil.which(name, path=self.search)
        if program is None:
            raise UnavailableError(f"{name} is not installed on this host", code=PROGRAM_MISSING, hint=_install_hint(name))
        read_headers(program)
        return program

    async def _look_up(self, name: str) -> str:
        """Return the path of a program. Raise UnavailableError if it is missing, or if its disk does not respond."""
        if name not in self._lookups or self._lookups[name].done():
            with _start_errors(name):
                lookup = run_in_own_thread(self._resolve, name)
            lookup.add_done_callback(lambda _: lookup.exception())  # no caller asks for a late result
            await asyncio.wait([lookup], timeout=LOOKUP_SECONDS)
            if lookup.done():
                return lookup.result()
            self._lookups[name] = lookup
        raise UnavailableError(f"{name} was not started, because its disk does not respond", code=PROGRAM_STUCK, hint=_TIMEOUT_HINT)

    def _require_none_hangs(self, name: str) -> None:
        """Raise UnavailableError if an earlier instance of the program still hangs."""
        hint = "Run `pathmesh matrix` and look for a map that has no usable paths and queues I/O"
        self._stuck = {process: stuck for process, stuck in self._stuck.items() if not process.has_ended}
        if name in self._stuck.values():
            message = f"an earlier {name} process is blocked in the kernel, waiting for a device that does not respond"
            raise UnavailableError(message, code=PROGRAM_STUCK, hint=hint)
        running = self._overdue[name] = [process for process in self._overdue.get(name, ()) if process.poll() is None]
        if running:
            raise UnavailableError(f"an earlier {name} process is still making changes", code=PROGRAM_STUCK, hint=hint)

    def _spawn_piped(
        self, argv: tuple[str, ...], stdin: BinaryIO, directory: Path | None, launcher: Sequence[str]
    ) -> "subprocess.Popen[bytes]":
        """Look up and start a program, and close `stdin`. This call blocks."""
        with stdin:
            program = self._resolve(argv[0])
            if launcher:
                read_headers(launcher[0])
            with _start_errors(program):
                process = subprocess.Popen(
                    [*launcher, program, *argv[1:]],
                    stdin=stdin,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.PIPE,
                    env=_environment(self.search, directory),
                    start_new_session=True,
                )
        end_oom_protection(process.pid)
        return process

    def _spawn_detached(self, program: str, argv: tuple[str, ...], stdout: int, stderr: int) -> "subprocess.Popen[bytes]":
        """Start a program that runs to completion. It keeps the agent's protection from the OOM killer."""
        with _start_errors(program):
            return subprocess.Popen(
                [program, *argv[1:]],
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                env=_environment(self.search),
                start_new_session=True,
            )

    async def _terminate(self, name: str, process: ChildProcess) -> None:
        """Kill the process group, and wait briefly for the process. It counts as stuck from then until it exits."""
        process.kill()
        try:
            await process.wait(KILL_WAIT_SECONDS)
        finally:
            self._stuck[process] = name


async def _logged(argv: Sequence[str], running: Awaitable[ProgramOutput]) -> ProgramOutput:
    """Await a program, and log its name and its first argument. A further argument could be a secret."""
    with logged_call("program", " ".join(argv[:2])) as call:
        output = await running
        call.status = output.status
    return output


@contextlib.contextmanager
def _start_errors(program: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise UnavailableError(f"{program}: {error.strerror}", code=PROGRAM_FAILED) from None
    except RuntimeError as error:  # the process may start no more threads
        raise UnavailableError(f"{program}: {error}", code=PROGRAM_FAILED) from None


def _is_running(process: "subprocess.Popen[bytes] | ChildProcess") -> bool:
    return process.poll() is None if isinstance(process, subprocess.Popen) else not process.has_ended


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


def _environment(search: str, directory: Path | None = None) -> Mapping[str, str]:
    """Return a fixed environment that inherits nothing: the C locale for messages, and no LVM warnings about open descriptors."""
    temporary = {} if directory is None else {"TMPDIR": str(directory)}
    return {"PATH": search, "LC_ALL": "C", "LVM_SUPPRESS_FD_WARNINGS": "1", **temporary}


_PACKAGES: Mapping[str, str] = {
    "lvm": "lvm2",
    "iscsiadm": "open-iscsi",
    "nvme": "nvme-cli",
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
