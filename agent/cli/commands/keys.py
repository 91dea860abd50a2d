"""The `pathmesh key` commands, which show and rotate this node's keys, and accept another node's new keys."""

from collections.abc import Mapping
from typing import Any

import click

from agent.cli.base import CommandGroup
from agent.cli.commands.member_recovery import print_revocations, wait_for_new_keys, warn_backups_obsolete
from agent.cli.console import Console
from agent.cli.output import format_value
from agent.cli.writes import WriteOptions, checked_client, read_document, write_options
from store.errors import abbreviate_list
from store.section_config import free_text_start


@click.group(cls=CommandGroup)
def key() -> None:
    """Show this node's keys, and change them."""


@key.command("show")
@click.pass_obj
def show(console: Console) -> None:
    """Show the public halves of this node's keys."""
    body = console.get("/v1/keys")
    if console.output == "json":
        console.json(body)
    else:
        console.table(("KEY", "PUBLIC"), [[name, body[f"{name}_key"]] for name in ("mesh", "join", "signing")])


@key.command("status")
@click.pass_obj
def status(console: Console) -> None:
    """Show how far the last change of keys is."""
    _print_key_status(console, console.get("/v1/keys"))


@key.command("rotate")
@click.option("--leaked", is_flag=True, help="The old keys may be in other hands: print a request that another admin has to sign.")
@write_options
@click.pass_obj
def rotate(console: Console, leaked: bool, write: WriteOptions) -> None:
    """Give this node new keys. Its host is not touched; its join tokens and web sessions end.

    Older backups of this node become obsolete. Make a new one afterwards.

    \b
    Examples:
      pathmesh key rotate
      ssh root@n3 pathmesh key rotate --leaked | pathmesh key accept -
    """
    answer = write.send(checked_client(console, write), "POST", "/v1/keys/rotate", leaked=leaked)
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
    """Sign the new keys of another member after a leak. Its old keys are evicted immediately: see `member evict`.

    Anyone can create such a request. Accept it only from that node's own `key rotate --leaked` or `key status`.
    """
    text = read_document(source, free_text_start)
    answer = write.send(checked_client(console, write), "POST", "/v1/keys/accept", text=text)
    if console.output == "json":
        console.json(answer)
        return
    print_revocations(console, answer)
    console.info(f"{answer['node']} ({answer['role']}) {'would have' if write.dry_run else 'has'} the signing key {answer['signing_key']}")


def _print_key_status(console: Console, body: Mapping[str, Any]) -> None:
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        names = ("node", "state", "waiting_for", "request")
        console.table(names, [[format_value(body[name]) for name in names]])
    elif body["request"]:
        console.lines([body["request"]])
        console.info(f"{body['node']} is isolated until you pass this to `pathmesh key accept -` on another admin node")
    elif body["waiting_for"]:
        console.lines([f"{body['node']} uses new keys; the old one is kept to show them to {abbreviate_list(body['waiting_for'], 10)}"])
    else:
        console.lines(
            [f"the keys of {body['node']} are {'changing' if body['state'] == 'changing' else 'settled: no change is under way'}"]
        )
