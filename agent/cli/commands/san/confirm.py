"""The `pathmesh san confirm` commands, which store what an admin has checked on the array."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command, CommandGroup
from agent.cli.terminal.console import Console
from agent.cli.writes import WriteOptions, checked_client, write_options

if TYPE_CHECKING:
    from agent.responses.san import ConfirmationChangeJson


@click.group(cls=CommandGroup)
def confirm() -> None:
    """Confirm facts that the hosts cannot see.

    `pathmesh san ok-to-stop` asks for a confirmation when it needs one, and `pathmesh san ls` lists them.

    Warning: A wrong confirmation can lead to a wrong "yes". Check the fact on the array first.
    """


@confirm.command("independent", cls=Command)
@click.argument("parts", nargs=-1, required=True, metavar="PART...")
@write_options
@click.pass_obj
def independent(console: Console, parts: tuple[str, ...], write: WriteOptions) -> None:
    """State that parts do not depend on each other.

    Controllers are independent if their array serves all LUNs while they are down together. Virtual ports are independent if they are
    on different physical ports. A group address is independent of a fabric if it has a physical port in the other fabric too.
    For a group address, first label the host ports with their fabrics.

    The confirmation ends when a port joins or leaves one of the parts. For a group address, it ends when you rename the fabric, or give
    the address a fabric label. The option --reason is required.

    \b
    Example:
      pathmesh san confirm independent node0 node2 --reason "different node pairs"
    """
    _send(console, write, "independent", parts)


@confirm.command("labels", cls=Command)
@click.argument("array")
@write_options
@click.pass_obj
def labels(console: Console, array: str, write: WriteOptions) -> None:
    """State that labels which contradict the hosts are right.

    Labels contradict the hosts if they split one ALUA port group or one identified controller between controllers. They also do if they
    split ports that share LUNs and a target name between arrays.

    The confirmation ends when these labels change. The option --reason is required.

    \b
    Example:
      pathmesh san confirm labels array@10.0.1.1 --reason "one port group per site"
    """
    _send(console, write, "labels", [array])


@confirm.command("revoke", cls=Command)
@click.argument("ids", nargs=-1, required=True, metavar="ID...")
@write_options
@click.pass_obj
def revoke(console: Console, ids: tuple[str, ...], write: WriteOptions) -> None:
    """Remove confirmations.

    ID is shown by `pathmesh san ls`.
    """
    _send(console, write, "revoke", ids)


def _send(console: Console, write: WriteOptions, action: str, names: Sequence[str]) -> None:
    if action != "revoke" and not (write.reason or "").strip():
        raise CliUsageError("specify how you have checked this, with --reason TEXT")
    answer: ConfirmationChangeJson = write.send(
        checked_client(console, write), "POST", "/v1/san/confirmations", action=action, names=list(names)
    )
    if console.output == "json":
        console.json(answer)
        return
    rows = [[entry["id"], entry["message"]] for entry in answer["confirmations"]]
    console.table(("ID", "REVOKED" if action == "revoke" else "CONFIRMED"), rows, empty="nothing to change")
    if write.dry_run:
        console.info("dry run: nothing was written")
