"""The questions that the audit asks the tools of a host. Their output can contain secrets, so callers publish only their verdicts.

A tool is asked again only on request, or when its files or the devices have changed. The guards therefore read fstab with `entries.py`:
they must not use a cached answer, and they also need the `noauto` lines.
"""

import os
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from apply.host.confinement.runner import ConfinedRunner
from apply.host.run_command import ProgramOutput, ProgramRunner
from apply.volumes.boot.host_names import HOSTNAME
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.limits import limit
from store.threads import run_in_thread

ASK_SECONDS = 15.0
LVM_FILES = ("/etc/lvm/lvm.conf", "/etc/lvm/lvmlocal.conf", "/etc/lvm/devices/system.devices", "/usr/sbin/lvm", HOSTNAME)
"""The files on which LVM's answers depend."""
_Answer = TypeVar("_Answer")


class _Asked(NamedTuple):
    inputs: object
    answer: Any
    error: UnavailableError | None


class Tools:
    """The last answer to each question. A question is asked again only on request, or when its inputs have changed.

    That also applies after a failure, so an idle host starts no program. A program that hangs is abandoned after its time limit,
    and blocks only later runs of the same tool (see `apply.host.run_command`).
    """

    def __init__(self, root: Path, programs: ConfinedRunner) -> None:
        self._root = root
        self._programs = programs
        self._runners: dict[str, ProgramRunner] = {}
        self._current: dict[object, _Asked] = {}
        self._previous: dict[object, _Asked] = {}

    def begin(self, *, requested: bool) -> None:
        """Start a reading. This drops the answers that the last reading did not need, or all if an admin has `requested` it."""
        self._previous, self._current = {} if requested else self._current, {}

    async def ask(
        self,
        tool: str,
        question: Callable[[ProgramRunner], Awaitable[_Answer]],
        *,
        key: object = None,
        files: Iterable[str] = (),
        state: object = None,
    ) -> _Answer:
        """Return the answer to a question, which `tool` and `key` identify. Raises the question's UnavailableError.

        The inputs are the `files` and directories of the host with everything below them, and the `state` of what runs.
        """
        inputs = (await run_in_thread(self._fingerprint, list(files)), state)
        asked = self._current.get((tool, key)) or self._previous.get((tool, key))
        if asked is None or asked.inputs != inputs:
            if tool not in self._runners:
                self._runners[tool] = self._programs.sibling()
            try:
                asked = _Asked(inputs, await question(self._runners[tool]), None)
            except UnavailableError as error:
                asked = _Asked(inputs, None, error)
        self._current[tool, key] = asked
        if asked.error is not None:
            raise asked.error.with_traceback(None)
        answer: _Answer = asked.answer
        return answer

    async def output(self, *argv: str, files: Iterable[str] = (), state: object = None) -> ProgramOutput:
        """Return the output of one program, whatever its exit status. See `ask` and `run_tool`."""
        return await self.ask(argv[0], lambda programs: run_tool(programs, *argv), key=argv, files=files, state=state)

    def _fingerprint(self, files: Iterable[str]) -> int:
        return hash(tuple(times for file in files for times in change_times(self._root / file.lstrip("/"))))


async def run_tool(
    programs: ProgramRunner, *argv: str, environment: Mapping[str, str] | None = None, directory: Path | None = None
) -> ProgramOutput:
    """Run a program with the time limit. Raises UnavailableError, without the program's output, unless its answer is complete."""
    prefix = ("env", *(f"{name}={value}" for name, value in environment.items())) if environment else ()
    name = Path(argv[0]).name
    try:
        output = await programs.run(*prefix, *argv, seconds=ASK_SECONDS, directory=directory)
    except UnavailableError as error:
        if not prefix:
            raise
        raise UnavailableError(f"{name} cannot be run, or does not finish within {ASK_SECONDS:g} s", code=error.code) from None
    if output.status < 0 or len(output.stdout.encode()) >= limit("program_output_bytes"):
        raise UnavailableError(f"the answer of {name} is incomplete", code=PROGRAM_FAILED)
    return output


def host_path(root: Path, file: Path | str) -> str:
    """Return the path that a file below `root` has on the host."""
    return "/" + os.path.relpath(file, root)


def change_times(path: Path) -> Iterator[tuple[str, int]]:
    """Yield a file, or a directory and everything below it, each with its ctime in nanoseconds. This call blocks.

    A link counts as changed if its target has. Links to directories are followed only at the top. An absent path yields nothing.
    """
    names = [str(path)]
    for directory, directories, files in os.walk(path):
        names += sorted(f"{directory}/{name}" for name in (*directories, *files))
    for name in names:
        changed = 0
        for follow_links in (False, True):
            try:
                status = os.stat(name, follow_symlinks=follow_links)  # noqa: PTH116
            except OSError:
                break
            if not status.st_rdev:  # /dev/null is created at each boot
                changed = max(changed, status.st_ctime_ns)
        if changed:
            yield name, changed
