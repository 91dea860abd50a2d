"""Reads of pmxcfs, the file system of /etc/pve. While it replaces a file, a reader can find that the file does not exist."""

import asyncio

from apply.host.run_command import ProgramOutput, ProgramRunner

_ATTEMPTS = 3
_PAUSE_SECONDS = 0.05


def misses_file(output: ProgramOutput) -> bool:
    """Return whether a program has reported that a file does not exist."""
    return "No such file" in output.stderr


async def run_reader(programs: ProgramRunner, *argv: str, seconds: float) -> ProgramOutput:
    """Run a program that reads files, and repeat it a few times while one is missing. Raises UnavailableError."""
    for _ in range(_ATTEMPTS - 1):
        output = await programs.run(*argv, seconds=seconds)
        if not misses_file(output):
            return output
        await asyncio.sleep(_PAUSE_SECONDS)
    return await programs.run(*argv, seconds=seconds)
