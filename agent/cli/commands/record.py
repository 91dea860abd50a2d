"""The `pathmesh record` command, which saves a trace of the agent's recent protocol events for replay or a bug report."""

import os
from pathlib import Path

import click

from agent.cli.base import Command
from agent.cli.console import Console
from store.errors import UsageError


@click.command(cls=Command)
@click.argument("file", type=click.Path(path_type=Path))
@click.pass_obj
def record(console: Console, file: Path) -> None:
    """Save what this node's agent was told lately to a new FILE, to find a fault in pathmesh.

    The file holds the whole configuration and this node's health, and no key. It is for whoever looks for a fault in pathmesh: in the
    source tree, `./scripts/simulate --replay FILE` repeats the run.

    \b
    Example:
      pathmesh record /root/n1.recording
    """
    _check_absent(file)
    data = console.client().request("GET", "/v1/recording", accept="application/octet-stream").body
    _write(file, data)
    if console.output == "json":
        console.json({"file": str(file), "bytes": len(data)})
    console.info(f"{file}: {len(data):,} bytes; repeat the run with: ./scripts/simulate --replay {file}")


def _check_absent(file: Path) -> None:
    if os.path.lexists(file):
        raise UsageError(f"{file}: exists; nothing was written", code="file-exists", hint="name another file")


def _write(file: Path, data: bytes) -> None:
    """Write a new file that only its owner can read. If writing fails, the file is removed."""
    try:
        descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    except FileExistsError:
        _check_absent(file)
        raise
    except OSError as error:
        raise _write_error(file, error) from None
    try:
        with os.fdopen(descriptor, "wb") as stream:
            stream.write(data)
    except OSError as error:
        file.unlink(missing_ok=True)
        raise _write_error(file, error) from None


def _write_error(file: Path, error: OSError) -> UsageError:
    return UsageError(f"{file}: cannot be written: {error.strerror}", code="file-unwritable", hint="choose another place for it")
