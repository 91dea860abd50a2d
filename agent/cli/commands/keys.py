"""The `pathmesh key` commands, which show and rotate this node's keys, and accept another node's new keys."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import CommandGroup
from agent.cli.commands.member_recovery import print_revocations, wait_for_new_keys, warn_backups_obsolete
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_value
from agent.cli.writes import WriteOptions, checked_client, read_document, write_options
from store.errors import abbreviate_list

if TYPE_CHECKING:
    from agent.responses.recovery import AcceptedKeysJson, KeysJson, RotationJson


@click.group(cls=CommandGroup)
def key() -> None:
    """Show and rotate this node's keys."""


@key.command("show")
@click.pass_obj
def show(console: Console) -> None:
    """Show this node's public keys."""
    body: KeysJson = console.get("/v1/keys")
    if console.output == "json":
        console.json(body)
    else:
        console.table(("KEY", "PUBLIC"), [["mesh", body["mesh_key"]], ["join", body["join_key"]], ["signing", body["signing_key"]]])


@key.command("status")
@click.pass_obj
def status(console: Console) -> None:
    """Show the progress of the last key rotation."""
    _print_key_status(console, console.get("/v1/keys"))


@key.command("rotate")
@click.option(
    "--leaked", is_flag=True, help="Use this if the old keys may be compromised. Prints a request that another admin node must accept."
)
@write_options
@click.pass_obj
def rotate(console: Console, leaked: bool, write: WriteOptions) -> None:
    """Replace this node's keys with new ones.

    The host's multipath setup is not affected. This node's join tokens and web sessions become invalid.

    Older backups of this node become obsolete. Create a new backup afterwards.

    \b
    Examples:
      pathmesh key rotate
      ssh root@n3 pathmesh key rotate --leaked | pathmesh key accept -
    """
    answer: RotationJson = write.send(checked_client(console, write), "POST", "/v1/keys/rotate", leaked=leaked)
    if write.dry_run and console.output != "json":
        console.info(f"dry run: {answer['node']} would get new keys, nothing was written")
    else:
        _print_key_status(console, answer if write.dry_run else answer | wait_for_new_keys(console))
    if not write.dry_run:
        warn_backups_obsolete(console, answer["node"])


@key.command("accept")
@click.argument("source", metavar="FILE|-")
@write_options
@click.pass_obj
def accept(console: Console, source: str, write: WriteOptions) -> None:
    """Accept another node's new keys after a leak.

    The command signs the new keys and immediately evicts the old ones (see `pathmesh node evict`). Use `-` to read the request from
    standard input.

    Warning: Anyone can create such a request. Accept only the output of `pathmesh key rotate --leaked` or `pathmesh key status` from the
    node itself.
    """
    text = read_document(source)
    answer: AcceptedKeysJson = write.send(checked_client(console, write), "POST", "/v1/keys/accept", text=text)
    if console.output == "json":
        console.json(answer)
        return
    print_revocations(console, answer)
    console.info(f"{answer['node']} ({answer['role']}) {'would have' if write.dry_run else 'has'} the signing key {answer['signing_key']}")


def _print_key_status(console: Console, body: "KeysJson") -> None:
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        names = ("node", "state", "waiting_for", "request")
        console.table(names, [[format_value(body.get(name)) for name in names]])
    elif body["request"]:
        console.lines([body["request"]])
        console.info(f"{body['node']} is isolated until you pass this request to `pathmesh key accept -` on another admin node")
    elif body["waiting_for"]:
        console.lines(
            [f"{body['node']} uses new keys and keeps its old key to announce them to {abbreviate_list(body['waiting_for'], 10)}"]
        )
    else:
        console.lines([f"{'a' if body['state'] == 'changing' else 'no'} key rotation is in progress on {body['node']}"])
