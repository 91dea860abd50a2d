"""The `pathmesh backup` and `restore` commands, which save and restore this node's database and keys as one file."""

from pathlib import Path

import click
import msgspec

from agent.cli.base import CliUsageError, Command
from agent.cli.terminal.console import Console
from store.errors import UsageError
from store.shell import shell_command


def _parse_backup_path(_: click.Context, __: click.Parameter, text: str) -> Path:
    if text in ("-", ""):
        raise CliUsageError(f"FILE cannot be {text!r}: specify a file name, because backups do not support pipes")
    return Path(text)


@click.command(cls=Command)
@click.argument("file", type=click.Path(readable=False), callback=_parse_backup_path)
@click.pass_obj
def backup(console: Console, file: Path) -> None:
    """Back up this node's database and keys.

    FILE must not exist yet. You can run this command while the agent is running. The backup does not contain the settings file, the CHAP
    credentials, the initiator's name, the iSCSI records, or the host's own multipath.conf and lvm.conf.

    Warning: Anyone who has the file can act as this node. The file is created with mode 0600 and is not encrypted. If the command is
    killed, delete any .pathmesh-backup-*.tmp in the same directory.

    \b
    Example:
      pathmesh backup /root/n1.backup
    """
    from agent.base.statedir.backup import create_backup
    from store.codes.node_lifecycle import NOT_A_MEMBER

    try:
        label = create_backup(console.settings(), file)
    except UsageError as error:
        if error.code == NOT_A_MEMBER and console.socket and not console.config:
            error.hint = (
                "This command reads the node's files, so it ignores --socket and PATHMESH_SOCKET. "
                f"Specify the settings file of that agent: `pathmesh --config SETTINGS backup {shell_command(file.absolute())}`"
            )
        raise
    size = file.stat().st_size
    if console.output == "json":
        console.json({"file": str(file), "bytes": size, **msgspec.structs.asdict(label)})
    console.info(f"Backed up node {label.node} of cluster {label.cluster} to {file} ({size:,} bytes).")
    console.info("Keep the file secret, because it contains the node's keys.")


@click.command(cls=Command)
@click.argument("file", type=click.Path(readable=False), callback=_parse_backup_path)
@click.option(
    "--monitor/--manage",
    default=None,
    help="The node's mode. Default: the one that the settings, the backup or this host's files show. If none does, this is required.",
)
@click.pass_obj
def restore(console: Console, file: Path, monitor: bool | None) -> None:
    """Restore this node's database and keys from a backup.

    Stop the agent first. The current files are kept in the state directory as `before-restore-N`. When you start the agent again, it
    fetches newer changes from the other nodes.

    Host settings that are not in the restored configuration are kept until you run `pathmesh apply --now --allow-removals`.

    If the command is interrupted, run it again. It refuses a damaged or newer file, and a host that is another node. Join tokens are not
    restored. The node's history lacks the later changes that the other nodes have compacted, so list or revert those on another node.

    \b
    Example:
      systemctl stop pathmesh && pathmesh restore /root/n1.backup && systemctl enable --now pathmesh
    """
    from agent.base.statedir.restore import restore_node
    from agent.cli.setup.mode import HOW_TO_MANAGE, requested_mode, was_managed
    from agent.cli.setup.service import ENABLE_COMMAND, missing_unit_hint

    settings = console.settings()
    settings = settings.with_mode(requested_mode(settings, monitor))
    label, previous, mode = restore_node(settings, file, was_managed=was_managed(settings))
    console.has_made_change = True
    if console.output == "json":
        console.json({"file": str(file), "kept": str(previous) if previous else None, "mode": mode, **msgspec.structs.asdict(label)})
    if previous:
        console.info(f"The previous files are kept in {previous}")
    console.info(f"Restored node {label.node} of cluster {label.cluster} from the backup of {label.made}.")
    console.info(f"The node is in monitor mode. {HOW_TO_MANAGE}." if mode == "monitor" else "The node manages this host.")
    console.info(f"Make sure that {label.node} is not running on another host, then run `{ENABLE_COMMAND}`.")
    if hint := missing_unit_hint():
        console.info(f"{hint}.")
