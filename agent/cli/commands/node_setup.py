"""The commands that work on this node's local files: `init`, `join`, `agent` and `settings check`."""

import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command, CommandGroup, exit_with
from agent.cli.errors import EXIT_FAILED
from agent.cli.process import large_import
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_value

if TYPE_CHECKING:
    from agent.base.settings.schema import Settings
    from store.codes.finding import Finding

_name_option = click.option("--name", metavar="N", help="The name of this node. Default: the setting node.name, or else the host name.")
_address_option = click.option(
    "--address",
    metavar="IP",
    help="The address at which other nodes reach this host. It is saved in the settings file. "
    "If the host has several addresses, you are asked on a terminal.",
)
_mode_option = click.option(
    "--monitor/--manage",
    default=None,
    help="With --monitor, the node checks all maps but never changes this host. This is saved in the settings file. "
    "Default: --manage if Pathmesh has managed this host before, or if multipathd reports no maps and Proxmox VE does not manage it.",
)
_start_option = click.option(
    "--start/--no-start",
    default=None,
    help="Whether to run `systemctl enable --now pathmesh`. Default: ask on a terminal, otherwise do not start.",
)


@click.command(cls=Command)
@_name_option
@click.option("--cluster", metavar="NAME", default="pathmesh", show_default=True, help="The name of the new cluster.")
@_address_option
@_mode_option
@_start_option
@click.option("--print-unit", is_flag=True, help="Only print the systemd unit for this installation.")
@click.pass_obj
def init(
    console: Console, name: str | None, cluster: str, address: str | None, monitor: bool | None, start: bool | None, print_unit: bool
) -> None:
    """Create a new cluster with this node as its first admin.

    The command creates this node's keys and database. To add more nodes, use `pathmesh token create` and `pathmesh join`.

    \b
    Example:
      pathmesh init --name n1 --cluster san --start
    """
    if print_unit:
        _print_unit(console)
        return
    settings = console.settings()
    from agent.base.statedir.bootstrap import init_cluster
    from agent.cli.setup.steps import set_up_node

    node_name = name or settings.node.name

    def make(settings: "Settings") -> str:
        init_cluster(settings, node_name, cluster)
        return f"{node_name} is the first node of cluster {cluster}"

    set_up_node(console, settings, make, token=None, address=address, start=start, monitor=monitor)


@click.command(cls=Command)
@click.argument("token", nargs=-1, required=True, metavar="TOKEN")
@_name_option
@_address_option
@_mode_option
@_start_option
@click.pass_obj
def join(console: Console, token: tuple[str, ...], name: str | None, address: str | None, monitor: bool | None, start: bool | None) -> None:
    """Join this node to an existing cluster.

    First run `pathmesh token create` on an admin node of the cluster. Then run this command on the new node. It creates the node's keys.
    Spaces, line breaks and quotes in the token are ignored.

    Specify `-` as TOKEN to read the token from standard input, or to be prompted for it on a terminal. This is safer, because every user of
    this host can see command-line arguments in the process list.

    \b
    Example:
      ssh root@n1 pathmesh token create | pathmesh join - --name n2 --start
    """
    settings = console.settings()
    from agent.base.statedir.bootstrap import join_cluster
    from agent.cli.setup.steps import set_up_node

    node_name = name or settings.node.name
    text = _read_token() if token == ("-",) else " ".join(token)  # a mail client may have inserted spaces

    def make(settings: "Settings") -> str:
        reply = join_cluster(settings, text, node_name)
        return f"{node_name} has joined the cluster {reply.cluster_name} as {reply.role}, admitted by {reply.sponsor}"

    set_up_node(console, settings, make, token=text, address=address, start=start, monitor=monitor)


def _print_unit(console: Console) -> None:
    from agent.cli.setup.unit import own_program, unit_text

    program = own_program()
    if any(path.stat().st_uid != 0 for path in (program, *program.parents)):
        console.warn(f"the unit runs {program} as root, but another user can replace it. Install Pathmesh as root instead")
    console.text(unit_text(program))


def _read_token() -> str:
    """Read a token from standard input: all of a pipe or file, or from a terminal until the token is complete or a line is empty."""
    from agent.cli.writes import is_interactive
    from gossip.join.token_text import READ_CHARS, is_truncated_token
    from store.text_decoding import decode_text

    try:
        if not is_interactive():
            return decode_text(sys.stdin.buffer.read(2 * READ_CHARS))  # UTF-16 needs twice the space
        click.echo("token: ", nl=False, err=True)
        text = ""
        while (line := sys.stdin.readline(READ_CHARS - len(text))).strip():
            text += line
            if not is_truncated_token(text):
                break
    except OSError as error:
        raise CliUsageError(f"standard input: {error.strerror}") from None
    return text


@click.command(cls=Command)
@click.pass_obj
def agent(console: Console) -> None:
    """Run the agent in the foreground.

    The systemd unit runs this command.
    """
    settings = console.settings()
    with large_import():
        from agent.main import run_daemon

    exit_with(run_daemon(settings))


@click.group(cls=CommandGroup)
def settings() -> None:
    """Check this node's settings file and CHAP credentials."""


@settings.command("check")
@click.pass_obj
def check(console: Console) -> None:
    """Check the settings file and list all errors.

    Use --verbose to show the effective values. Warnings, for example about a setting that has no effect, do not change the exit status.

    The CHAP credentials file and the file in `alerts.notify` are checked too, if you may read them. Their contents are never shown.
    """
    from agent.base.settings.file import DEFAULT_PATH, check_settings
    from agent.base.settings.schema import effective_settings
    from agent.base.settings.warnings import settings_warnings

    path = Path(console.config) if console.config else None
    loaded, errors = check_settings(path)
    file = str(path or DEFAULT_PATH)
    values = effective_settings(loaded)
    warnings = [] if errors else [_issue_json(warning) for warning in settings_warnings(loaded)]
    credentials = _check_chap_file(console, loaded.multipath.chap_file) + _check_notify_file(console, loaded.alerts.notify)
    if console.output == "json":
        problems = [*map(_issue_json, errors), *credentials]
        console.json({"file": file, "problems": problems, "warnings": warnings, "settings": None if errors else values})
    elif console.output == "tsv" or (console.verbose and not errors):
        rows = [(f"{table}.{name}", format_value(value)) for table, row in values.items() for name, value in row.items()]
        console.table(("SETTING", "VALUE"), rows)
    for error in errors:
        console.problem({"key": error.key, "message": f"{error.message} ({file})", "hint": error.hint})
    for problem in credentials:
        console.problem(problem)
    for warning in warnings:
        console.problem({**warning, "severity": "warning", "message": f"{warning['message']} ({file})"})
    if errors or credentials:
        exit_with(EXIT_FAILED)
    console.info(f"{file} is valid" if loaded.source else f"{file} does not exist, so all settings have their default values")


def _issue_json(issue: "Finding") -> dict[str, str]:
    return {"key": issue.key, "message": issue.message, "hint": issue.hint}


def _check_notify_file(console: Console, file: Path | None) -> list[dict[str, str]]:
    """Return the problems of `alerts.notify`. If this user may not read the file, only check that Apprise is installed."""
    if file is None:
        return []
    import asyncio

    from agent.base.settings.notify_file import apprise_issues
    from agent.features.alerts.notify.client import check_notify_file

    if os.access(file, os.F_OK) and not os.access(file, os.R_OK):
        console.info(f"{file} was not checked, because you do not have permission to read it")
        return [_issue_json(issue) for issue in apprise_issues()]
    return [_issue_json(issue) for issue in asyncio.run(check_notify_file(file))]


def _check_chap_file(console: Console, file: Path) -> list[dict[str, str]]:
    """Return the problems of the CHAP credentials file. If this user may not read it, which is normal, say so and skip the check."""
    from apply.volumes.chap_file import read_chap_file

    if os.access(file, os.F_OK) and not os.access(file, os.R_OK):
        console.info(f"{file} was not checked, because you do not have permission to read it")
        return []
    return [{"key": "multipath.chap_file", "message": f"{error} ({file})", "hint": ""} for error in read_chap_file(file).errors]
