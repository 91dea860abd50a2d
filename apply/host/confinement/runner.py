"""The runner of all programs that the audit asks. Some of them write even for a query, such as the ifupdown2 of Proxmox VE.

Root starts each program through `launcher.py`, which confines it. Two kinds of process need no launcher: the agent under its unit,
whose mounts are read-only and which may create no namespace, and an ordinary user, who cannot write to the host's files.
"""

import os
import shutil
import sys
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from apply.host.run_command import HostProgramRunner, ProgramOutput
from apply.host.sandbox import is_under_unit
from store.codes.host import PROGRAM_FAILED
from store.errors import MonitorModeError, UnavailableError
from store.threads import run_in_thread

LAUNCHER = (sys.executable, "-I", "-S", "-B", str(Path(__file__).with_name("launcher.py")))
# The launcher's words are repeated here, because importing it would load ctypes into the agent.
_STARTED, _FAILED = "pathmesh-launcher: started\n", "pathmesh-launcher: failed: "
_DIRECTORY_PREFIX = "pathmesh-"
_IN_MEMORY = "/dev/shm"


class ConfinedRunner:
    """A `ProgramRunner` whose programs can write only to a temporary directory of their own."""

    def __init__(self, programs: HostProgramRunner) -> None:
        self._programs = programs

    def sibling(self) -> "ConfinedRunner":
        """Return a runner that is not blocked by this one's hung programs."""
        return ConfinedRunner(self._programs.sibling())

    async def has(self, name: str) -> bool:
        return await self._programs.has(name)

    async def run(self, *argv: str, seconds: float, directory: Path | None = None) -> ProgramOutput:
        """Run a program that may write to `directory`, or by default to a new one. See `ProgramRunner`."""
        if directory is None:
            async with temporary_directory(argv[0]) as own:
                return await self.run(*argv, seconds=seconds, directory=own)
        if not await run_in_thread(needs_launcher):
            return await self._programs.run(*argv, seconds=seconds, directory=directory)
        output = await self._programs.run(*argv, seconds=seconds, directory=directory, launcher=(*LAUNCHER, str(directory)))
        return _program_output(argv[0], output)

    async def run_modifying(self, *argv: str, seconds: float) -> ProgramOutput:
        raise MonitorModeError(f"run `{' '.join(argv[:2])}`")

    async def wait_for_readers(self, seconds: float) -> frozenset[int]:
        return await self._programs.wait_for_readers(seconds)


def needs_launcher() -> bool:
    """Return whether the programs of this process could write to the host's files. This call blocks."""
    return os.geteuid() == 0 and not is_under_unit()


@asynccontextmanager
async def temporary_directory(program: str) -> AsyncIterator[Path]:
    """Provide a private directory for a program, in memory if possible, and remove it afterwards. Raises UnavailableError."""
    try:
        directory = await run_in_thread(_create_directory)
    except OSError as error:
        raise UnavailableError(f"there is no temporary directory for {program}: {error.strerror}", code=PROGRAM_FAILED) from None
    try:
        yield directory
    finally:
        await run_in_thread(partial(shutil.rmtree, directory, ignore_errors=True))


def remove_leftover_directories(runtime_directory: Path) -> None:
    """Remove the temporary directories of an agent that was killed. Its runtime directory outlives it, and is in memory."""
    for directory in runtime_directory.glob(_DIRECTORY_PREFIX + "?" * 8):  # the length of mkdtemp's random part
        shutil.rmtree(directory, ignore_errors=True)


def _create_directory() -> Path:
    parent = os.environ.get("RUNTIME_DIRECTORY") or _IN_MEMORY  # under the agent's unit, /tmp is read-only
    return Path(tempfile.mkdtemp(prefix=_DIRECTORY_PREFIX, dir=parent if os.access(parent, os.W_OK) else None))


def _program_output(name: str, output: ProgramOutput) -> ProgramOutput:
    """Return the output without the launcher's. A failure of the launcher must not look like an answer, such as grep's "no match"."""
    before, started, stderr = output.stderr.partition(_STARTED)
    if started and not stderr.startswith(_FAILED):
        return replace(output, stderr=stderr)
    reason = (stderr or before).partition(_FAILED)[2] or f"Pathmesh's launcher has failed with the status {output.status}"
    raise UnavailableError(f"{name} was not started: {reason}", code=PROGRAM_FAILED)
