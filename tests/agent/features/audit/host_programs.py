"""This machine's programs, for a host made of files.

Each reading of a host starts grep several times, and most tests leave its input as it is on the sound host. So grep runs only once for
the same arguments and the same files.
"""

import stat
from collections.abc import Iterator
from pathlib import Path

from apply.host.run_command import HostProgramRunner, ProgramOutput

_ROOT = "\ue000"
"""The placeholder for a host's root directory. It is a character for private use, which no file has."""
_grep_outputs: dict[object, ProgramOutput] = {}


class _SpecialFile(Exception):
    """A link or a device, whose content may be anywhere."""


async def run_program(root: Path, *argv: str, seconds: float) -> ProgramOutput:
    """Return the output of a program that reads files below `root`."""
    key = _grep_input(str(root), argv) if argv[0] == "grep" else None
    if key is None:
        return await HostProgramRunner().run(*argv, seconds=seconds)
    if key not in _grep_outputs:
        _grep_outputs[key] = _replaced(await HostProgramRunner().run(*argv, seconds=seconds), str(root), _ROOT)
    return _replaced(_grep_outputs[key], _ROOT, str(root))


def _grep_input(root: str, argv: tuple[str, ...]) -> object:
    """Return all that the output depends on, or None if that is not known."""
    try:
        files = [(name.replace(root, _ROOT), content) for word in argv if word.startswith("/") for name, content in _contents(word)]
    except (OSError, _SpecialFile):
        return None
    return (*(word.replace(root, _ROOT) for word in argv), *files)


def _contents(name: str) -> Iterator[tuple[str, bytes | None]]:
    """Yield a file or a directory with everything below it, in the order in which grep finds them. An absent path yields nothing."""
    path = Path(name)
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if stat.S_ISREG(mode):
        yield name, path.read_bytes()
    elif stat.S_ISDIR(mode):
        yield name, None
        for entry in path.iterdir():
            yield from _contents(str(entry))
    else:
        raise _SpecialFile(name)


def _replaced(output: ProgramOutput, old: str, new: str) -> ProgramOutput:
    return ProgramOutput(output.status, output.stdout.replace(old, new), output.stderr.replace(old, new))
