"""The `pathmesh config` commands, which handle the whole configuration as one SectionConfig text."""

import os
from pathlib import Path
from typing import TYPE_CHECKING

import click

from agent.cli.base import CommandGroup, exit_with
from agent.cli.client import OVERRIDES_ROUTE, TEXT, AgentClient
from agent.cli.commands.history import history, revert, rollout
from agent.cli.commands.trials import finish_change, trial_options
from agent.cli.errors import EXIT_USAGE, ApiError, exit_status
from agent.cli.result_file import file_option, results_to
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import printable_line
from agent.cli.terminal.problems import problem_text
from agent.cli.writes import (
    WriteOptions,
    digest_for,
    digest_option,
    errors_with_filename,
    is_dev_null,
    is_interactive,
    locate_in_file,
    preview_and_write,
    print_affected_luns,
    read_bytes,
    read_document,
    resolve_digest,
    source_name,
    write_options,
)
from store.errors import PathmeshError, UsageError
from store.section_config import to_display_text
from store.text_decoding import read_text

if TYPE_CHECKING:
    from agent.responses.config import ConfigJson
    from agent.responses.writes import ImportJson, WriteJson

CONFIG_ROUTE = "/v1/config"
EXIT_DIFFERS = 1


@click.group(cls=CommandGroup)
def config() -> None:
    """Edit, import or export the configuration, and undo changes."""


config.add_command(history)
config.add_command(revert)
config.add_command(rollout)


@config.command("show")
@click.option("--raw", is_flag=True, help="Show only the stored text, without comments about problems and conflicts.")
@click.pass_obj
def show(console: Console, raw: bool) -> None:
    """Show the configuration.

    Problems and open conflicts are included as comments.
    """
    if console.output == "json":
        console.json(console.get(CONFIG_ROUTE))
        return
    if console.output == "tsv":
        body: ConfigJson = console.get(CONFIG_ROUTE)
        rows = [
            (section["type"], section["id"], name, value)
            for section in body["sections"]
            for name, value in sorted(section["options"].items()) or [("", "")]
        ]
        console.table(("type", "id", "option", "value"), rows)
        return
    text = _fetch_text(console.client())[0]
    if raw:
        console.text(text)
        return
    console.text(console.pastable(_problem_comments(console.get(CONFIG_ROUTE))) + text)
    if not text:
        console.info("the configuration is empty")


@config.command("export")
@file_option
@click.pass_obj
def export(console: Console, file: Path | None) -> None:
    """Write the configuration to standard output or a file.

    You can keep the output in version control and load it again with `pathmesh config apply`.

    The overrides are not included. If there are any, a note on standard error says so. Save them with `pathmesh overrides show`.

    \b
    Example:
      pathmesh config export --file san.cfg
    """
    has_overrides = bool(console.get(OVERRIDES_ROUTE)["text"])
    with results_to(file):
        if console.output == "json":
            console.json(console.get(CONFIG_ROUTE))
        else:
            console.text(_fetch_text(console.client())[0])
    if has_overrides:
        console.info("The export does not include the overrides. Save the output of `pathmesh overrides show` too.")


@config.command("apply")
@click.argument("source", metavar="FILE|-")
@write_options
@trial_options
@click.pass_obj
def apply(console: Console, source: str, write: WriteOptions) -> None:
    """Replace the whole configuration with a file.

    Use `-` to read standard input. The change is atomic: if any part is rejected, nothing changes.

    The command first lists the LUNs that will be removed or changed. On a terminal, it asks for confirmation before it removes a LUN.

    A file without any section is rejected. To empty the configuration, specify /dev/null as FILE.

    The nodes apply the change to their hosts automatically. `pathmesh apply` shows whether this node has done so.

    \b
    Examples:
      pathmesh config apply san.cfg --dry-run
      pathmesh config apply san.cfg --digest $(cat san.digest) --reason "release 12"
      pathmesh config apply /dev/null --reason "the array is sold"
    """
    _replace(console, source, read_document(source), write)


@config.command("diff")
@click.argument("source", metavar="FILE|-")
@click.option("--exit-code", is_flag=True, help="Set the exit status as diff does: 0 no differences, 1 differences, 2 or higher an error.")
@digest_option
@click.pass_obj
def diff(console: Console, source: str, exit_code: bool, digest: str | None) -> None:
    """Compare a file with the configuration.

    The command shows what `pathmesh config apply` would change or reject. It changes nothing.
    """
    if exit_code:
        console.lost_output_status = EXIT_USAGE
    try:
        answer = _replace(console, source, read_document(source), WriteOptions(digest, None, True))
    except PathmeshError as error:
        if not exit_code:
            raise
        console.error(error)
        exit_with(max(exit_status(error), EXIT_USAGE))
    if exit_code and answer["changed"]:
        exit_with(EXIT_DIFFERS)


@config.command("import")
@click.argument("source", metavar="FILE|-")
@write_options
@trial_options
@click.pass_obj
def import_file(console: Console, source: str, write: WriteOptions) -> None:
    """Import multipath.conf, a LUN list or another file.

    The format is detected automatically. Options that the file does not mention are kept. Anything that is skipped is listed with its line
    number and the reason. To replace the whole configuration, use `pathmesh config apply`.

    \b
    Supported files:
    multipath.conf       The defaults and multipath sections become options.
                         Other sections are added to the overrides.
    SectionConfig, JSON  The output of `config export`, with or without --json.
                         Options are added or changed. Other options are kept.
    bindings             From /etc/multipath. The names become the aliases of
                         LUNs that have no alias yet.
    wwids                From /etc/multipath. LUNs that a node sees are added.
    LUN list             A column of WWIDs, or a CSV file or pasted table of
                         names and WWNs. The names become aliases.
    volume list          An array's table of serial numbers, or the output of
                         pvesm list. LUNs that a node sees are added.
    multipath -ll        The saved output. The maps' names become aliases.
    lsvdisk              From an IBM array. The volumes' names become aliases.
    multipath.cfg        From Proxmox VE. Its LUNs are added with their options.
    storage.cfg          From Proxmox VE. Volume groups and iSCSI targets
                         become storages.

    \b
    Examples:
      pathmesh config import /etc/multipath.conf --dry-run
      pathmesh config import /mnt/old/multipath.cfg --dry-run
    """
    client = console.client()
    data = read_bytes(source)
    digest = digest_for(client, write)
    with errors_with_filename(source):
        answer: ImportJson = preview_and_write(
            console, write, lambda write: write.send_text(client, "POST", f"{CONFIG_ROUTE}/import", digest, data)
        )
    if console.output != "json":
        for note in answer["notes"]:
            console.problem(locate_in_file(note, source) if note.get("line") else note)
        if "format_words" in answer:
            console.info(f"{source_name(source)} was read as {answer['format_words']}")
    finish_change(console, answer)


@config.command("edit")
@write_options
@trial_options
@click.pass_obj
def edit(console: Console, write: WriteOptions) -> None:
    """Edit the configuration in a text editor.

    The command opens $VISUAL or $EDITOR. It shows the differences before it saves them.
    """
    import tempfile

    client = console.client()
    before, current = _fetch_text(client)
    digest = resolve_digest(write, lambda: current)
    with tempfile.NamedTemporaryFile("w", prefix="pathmesh-", suffix=".cfg", delete=False, encoding="utf-8") as stream:
        stream.write(before)
    file = Path(stream.name)
    try:
        answer = _edit_until_valid(console, client, file, before, write, digest)
    except BaseException:
        if file.is_file():
            click.echo(f"Your text is saved in {file}", err=True)  # even with --quiet, or the user could not find the file
        raise
    file.unlink()
    if answer is not None:
        finish_change(console, answer)


def _edit_until_valid(
    console: Console, client: AgentClient, file: Path, before: str, write: WriteOptions, digest: str
) -> "WriteJson | None":
    """Let the user edit until the text is accepted. If the user cancels, raise the error of the last attempt."""
    while True:
        _run_editor(str(file))
        try:
            text = _read_edited(file)
            if text == before:
                console.info("nothing to change")
                return None
            preview = _put(client, text, write.as_dry_run(), digest)
        except (ApiError, UsageError) as error:
            if (isinstance(error, ApiError) and error.status not in (400, 422)) or not is_interactive():
                raise
            console.error(error)
            if not click.confirm("Edit again?", default=True, err=True):
                raise
            continue
        print_affected_luns(console, preview)
        if not write.dry_run:
            if console.output == "table":
                console.diff(preview["diff"])
            if is_interactive():
                click.confirm("Save this change?", default=True, abort=True, err=True)
        return preview if write.dry_run else _put(client, text, write, digest)


def _read_edited(file: Path) -> str:
    """Return the text that the editor saved. Raises `UsageError` if the file cannot be read."""
    try:
        return read_text(file.read_bytes())
    except OSError as error:
        raise UsageError(f"{file}: {error.strerror}") from None


def _run_editor(path: str) -> None:
    import shlex
    import subprocess

    command = os.environ.get("VISUAL") or os.environ.get("EDITOR") or "vi"
    try:
        status = subprocess.run([*shlex.split(command), path], check=False).returncode
    except (OSError, ValueError) as error:
        raise UsageError(f"cannot run the editor {command!r}: {error}", hint="Set VISUAL or EDITOR to an installed editor") from None
    if status != 0:
        raise UsageError(f"the editor {command!r} exited with status {status}, so the configuration was not changed")


def _fetch_text(client: AgentClient) -> tuple[str, str]:
    """Return the stored text, with comments in the form that users wrote them, and its digest."""
    response = client.request("GET", CONFIG_ROUTE, accept=TEXT)
    return to_display_text(response.text()), response.digest()


def _put(client: AgentClient, text: str, write: WriteOptions, digest: str, *, empty: bool = False) -> "WriteJson":
    """Replace the configuration with a text. With `empty`, clear it instead, since the agent refuses an empty text."""
    answer: WriteJson = (
        write.send(client, "PUT", CONFIG_ROUTE, digest, sections=[])
        if empty
        else write.send_text(client, "PUT", CONFIG_ROUTE, digest, text)
    )
    return answer


def _replace(console: Console, source: str, text: str, write: WriteOptions) -> "WriteJson":
    client = console.client()
    digest = digest_for(client, write)
    with errors_with_filename(source):
        answer = preview_and_write(console, write, lambda write: _put(client, text, write, digest, empty=is_dev_null(source)))
    finish_change(console, answer)
    return answer


def _problem_comments(body: "ConfigJson") -> str:
    """Format problems and open conflicts as comment lines, which the format allows anywhere."""
    lines = [f"# conflict: {printable_line(str(key))} (see `pathmesh conflicts`)" for key in body["conflicts"]]
    for problem in body["problems"]:
        head, hint = problem_text(problem)
        lines.append(f"# {problem['severity']}{head}{f' ({hint})' if hint else ''}")
    return "".join(f"{line}\n" for line in lines) + ("\n" if lines else "")
