"""The `pathmesh backup` and `restore` commands, which save and restore this node's database and keys as one file."""

from pathlib import Path

import click
import msgspec

from agent.cli.base import CliUsageError, Command
from agent.cli.console import Console


def _parse_backup_path(_: click.Context, __: click.Parameter, text: str) -> Path:
    if text in ("-", ""):
        raise CliUsageError(f"FILE cannot be {text!r}: a backup is a file, not a pipe; name one")
    return Path(text)


@click.command(cls=Command)
@click.argument("file", type=click.Path(readable=False), callback=_parse_backup_path)
@click.pass_obj
def backup(console: Console, file: Path) -> None:
    """Save this node's database and keys to a new FILE, even while the agent runs.

    Who has the file can act as this node: it gets mode 0600, and is not encrypted. The settings file and CHAP credentials are not in it.

    \b
    Example:
      pathmesh backup /root/n1.backup
    """
    from agent.statedir.backup import create_backup

    label = create_backup(console.settings(), file)
    size = file.stat().st_size
    if console.output == "json":
        console.json({"file": str(file), "bytes": size, **msgspec.structs.asdict(label)})
    console.info(f"{file}: {size:,} bytes, {label.node} of cluster {label.cluster}; it holds the node's keys: keep it secret")


@click.command(cls=Command)
@click.argument("file", type=click.Path(readable=False), callback=_parse_backup_path)
@click.pass_obj
def restore(console: Console, file: Path) -> None:
    """Bring this node's database and keys back from a backup; stop the agent first.

    The current files are kept in the state directory as `before-restore-N`. The node fetches newer edits from its peers. Host settings that
    are not in the configuration stay until you run `pathmesh apply --now`.

    \b
    Example:
      systemctl stop pathmesh && pathmesh restore /root/n1.backup && systemctl start pathmesh
    """
    from agent.statedir.restore import restore_node

    label, previous = restore_node(console.settings(), file)
    if console.output == "json":
        console.json({"file": str(file), "kept": str(previous) if previous else None, **msgspec.structs.asdict(label)})
    if previous:
        console.info(f"what was here is kept in {previous}")
    console.info(f"{label.node} of cluster {label.cluster} is back as of {label.made}; unless it runs elsewhere: systemctl start pathmesh")
