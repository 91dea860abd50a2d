"""The `pathmesh overrides` commands, which manage the free-form part of multipath.conf. That document has its own digest."""

from functools import partial
from typing import TYPE_CHECKING, Any

import click

from agent.cli.base import CommandGroup, exit_with
from agent.cli.client import DEFAULTS_ROUTE, OVERRIDES_ROUTE, TEXT, AgentClient
from agent.cli.commands.trials import finish_change, trial_options
from agent.cli.errors import EXIT_FAILED, ApiError
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import short_digest
from agent.cli.writes import (
    WriteOptions,
    digest_for,
    errors_with_filename,
    is_dev_null,
    locate_in_file,
    read_document,
    write_options,
)
from store.errors import ConflictError

if TYPE_CHECKING:
    from agent.responses.config import OverridesCheckJson

_DIGEST_HELP = (
    "Proceed only if the overrides version is still D. Use `digest` from `overrides show -o json`, or its first 8 or more digits. "
    "The version in `status` does not cover the overrides."
)
_write_options = partial(write_options, digest_help=_DIGEST_HELP)


@click.group(cls=CommandGroup)
def overrides() -> None:
    """Manage raw multipath.conf sections, such as vendor settings."""


@overrides.command("show")
@click.pass_obj
def show(console: Console) -> None:
    """Show the overrides."""
    if console.output == "json":
        console.json(console.get(OVERRIDES_ROUTE))
        return
    text = console.client().request("GET", OVERRIDES_ROUTE, accept=TEXT).text()
    if console.output == "tsv":
        console.table(("line", "text"), [(str(n), line) for n, line in enumerate(text.splitlines(), start=1)])
        return
    console.text(text)
    if not text:
        console.info("there are no overrides")


@overrides.command("set")
@click.argument("source", metavar="FILE|-")
@_write_options
@trial_options
@click.pass_obj
def replace(console: Console, source: str, write: WriteOptions) -> None:
    """Replace the overrides with the contents of a file.

    Use `-` to read standard input.

    A file without any section cannot replace overrides that contain sections. To remove the overrides, use `pathmesh overrides clear`.

    \b
    Example:
      pathmesh overrides set netapp.conf --reason "vendor's device section"
    """
    text = read_document(source)
    with errors_with_filename(source):
        answer = _write(console.client(), write, None if is_dev_null(source) else text)
    finish_change(console, answer)


@overrides.command("check")
@click.argument("source", metavar="FILE|-")
@click.pass_obj
def check(console: Console, source: str) -> None:
    """Validate an overrides file without saving it.

    Errors are reported for text that would break multipathd, and for rules that hide configured LUNs. Warnings are reported for settings
    that multipathd would ignore or change, that are obsolete, or that the oldest multipath-tools version in the cluster does not support.
    If a keyword is set several times, a note shows which value applies.

    The exit status is 1 if the file would be rejected.
    """
    text = read_document(source)
    with errors_with_filename(source):
        body: OverridesCheckJson = console.client().request("POST", f"{OVERRIDES_ROUTE}/check", body=text).json()
    problems = body["problems"]
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.records(("severity", "line", "column", "code", "message", "hint"), problems)
    else:
        for problem in problems:
            console.problem(locate_in_file(problem, source))
    refused = any(problem["severity"] == "error" for problem in problems)
    if refused:
        exit_with(EXIT_FAILED)
    console.info("the overrides are valid (see the messages above)" if problems else "the overrides are valid")


@overrides.command("clear")
@_write_options
@trial_options
@click.pass_obj
def clear(console: Console, write: WriteOptions) -> None:
    """Remove all overrides."""
    finish_change(console, _write(console.client(), write, None))


def _write(client: AgentClient, write: WriteOptions, text: str | None) -> Any:
    """Replace the overrides, or remove them if `text` is None. Raises `ConflictError` or `ApiError` if --digest is not their version."""
    try:
        digest = digest_for(client, write, OVERRIDES_ROUTE)
        return write.send_text(client, "DELETE" if text is None else "PUT", OVERRIDES_ROUTE, digest, text)
    except (ApiError, ConflictError) as error:
        if error.code == "stale-digest" and write.digest:
            given, current = short_digest(write.digest), short_digest(client.get(OVERRIDES_ROUTE)["digest"])
            error.hint = "Run `pathmesh overrides show -o json` to review the overrides, and pass its `digest` to --digest"
            if client.get(DEFAULTS_ROUTE)["digest"].startswith(write.digest):
                error.message = f"{given} is the configuration version, but the overrides have their own version (now {current})"
            elif isinstance(error, ConflictError):
                error.message = f"the overrides changed in the meantime (from version {given} to {current})"
        raise
