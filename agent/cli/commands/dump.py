"""The commands that collect material for a bug report: `pathmesh dump` (the agent's state) and `record` (a protocol trace)."""

import os
from pathlib import Path

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.errors import ApiError
from agent.cli.result_file import file_option, results_to
from agent.cli.terminal.console import Console
from store.errors import UsageError
from store.shell import shell_command

DUMP_TIMEOUT_SECONDS = 120.0


@click.command(cls=Command)
@click.option("--section", "sections", multiple=True, metavar="S", help="Include only this top-level JSON key. Can be repeated.")
@file_option
@click.pass_obj
def dump(console: Console, sections: tuple[str, ...], file: Path | None) -> None:
    """Print the agent's complete state as JSON.

    Use the output in scripts or attach it to a support request. It contains the status, problems, audit, incidents, configuration, maps,
    storages, events, history, rollout state, connectivity and versions. It contains no keys, tokens or passwords.

    \b
    Examples:
      pathmesh dump --file support.json
      pathmesh dump --section status --section members
    """
    with results_to(file):
        _print_dump(console, sections)


def _print_dump(console: Console, sections: tuple[str, ...]) -> None:
    query = {"sections": ",".join(sections) if sections else "all"}
    try:
        response = console.client(DUMP_TIMEOUT_SECONDS).request("GET", "/v1/dump", query=query)
    except ApiError as error:
        if error.code == "not-found":
            raise CliUsageError(error.message) from None
        raise
    if not sections:
        console.json_bytes(response)
        return
    body = response.json()
    unknown = [section for section in sections if section not in body]
    if unknown:
        raise CliUsageError(f"no section {unknown[0]!r} in the dump (available: {', '.join(sorted(body))})")
    console.json({section: body[section] for section in (*sections, "unavailable") if section in body})


@click.command(cls=Command)
@click.argument("file", type=click.Path(path_type=Path))
@click.pass_obj
def record(console: Console, file: Path) -> None:
    """Save a protocol trace for a bug report.

    FILE must not exist yet. The trace contains the agent's recent input, including the whole configuration and this node's health data. It
    contains no keys.

    Developers can replay the trace with `./scripts/simulate --replay FILE` in the source tree.

    \b
    Example:
      pathmesh record /root/n1.recording
    """
    _check_absent(file)
    data = console.client().request("GET", "/v1/recording", accept="application/octet-stream").body
    _write(file, data)
    if console.output == "json":
        console.json({"file": str(file), "bytes": len(data)})
    command = shell_command("./scripts/simulate", "--replay", file)
    console.info(f"Saved the trace to {file} ({len(data):,} bytes). To replay it, run `{command}`.")


def _check_absent(file: Path) -> None:
    if os.path.lexists(file):
        raise UsageError(f"{file} already exists", code="file-exists", hint="Specify a different file name")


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
    return UsageError(f"cannot write {file}: {error.strerror}", code="file-unwritable", hint="Choose a different location")
