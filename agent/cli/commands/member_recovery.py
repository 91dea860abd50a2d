"""The `pathmesh node` and `cluster` commands for emergencies: eviction, revoked edits, a lost admin, moved members, split brain."""

import contextlib
import time
from typing import TYPE_CHECKING

import click

from agent.cli.base import Command
from agent.cli.client import percent_encode
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import FormattedValue, format_edit
from agent.cli.writes import (
    WriteOptions,
    checked_client,
    errors_with_filename,
    is_dev_null,
    is_interactive,
    read_document,
    resolve_digest,
    succeed_if_exists,
    write_options,
)
from store.errors import PathmeshError, abbreviate_list
from store.section_config import format_document, parse, to_display_text, to_document
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.recovery import (
        AddressJson,
        EvictedNodeJson,
        EvictionJson,
        KeysJson,
        PromotionJson,
        RevokedEditJson,
        RevokedJson,
        SplitJson,
        VoteJson,
    )
    from agent.responses.writes import RecordedJson

REVOKED_EDITS_ROUTE = "/v1/cluster/fallen"
FIND_TIMEOUT_SECONDS = 30
KEY_SWITCH_TIMEOUT_SECONDS = 60


def print_revocations(console: Console, answer: "EvictionJson") -> None:
    """Print what an eviction revokes and what it leaves in effect."""
    revoked, retained = answer.get("falls", {}), answer.get("stays", {})
    for edit in revoked.get("edits") or ():
        console.info(f"revoked: change {format_edit(edit['edit'])} by {edit['author']}: {abbreviate_list(edit['keys'], 5)}")
    for names, label in ((revoked.get("luns"), "LUNs"), (revoked.get("members"), "nodes")):
        if names:
            console.info(f"revoked: changes to the {label} {abbreviate_list(names, 20)}")
    if not revoked.get("edits"):
        console.info("revoked: none of the changes that this node has received")
    if retained.get("sections"):
        console.info(f"kept: the node's changes to {abbreviate_list(retained['sections'], 10)} (see `pathmesh config history`)")
    if retained.get("members"):
        console.info(f"kept: the nodes that joined through it: {abbreviate_list(retained['members'], 20)}")
    for warning in answer.get("warnings") or ():
        console.warn(warning)


@click.command("evict", cls=Command)
@click.argument("name")
@write_options
@click.pass_obj
def evict(console: Console, name: str, write: WriteOptions) -> None:
    """Remove a node that you no longer trust.

    Changes from the evicted node that this node has not received are revoked. Any nodes that joined through those changes are revoked too.

    The command first lists what is revoked and what is kept. The eviction does not change any host's multipath setup. Run `pathmesh node
    revoked` afterwards to review and confirm the revoked changes.

    \b
    Example:
      pathmesh node evict n3 --reason "stolen"
    """
    client, path = checked_client(console, write), f"/v1/members/{percent_encode(name)}"
    with succeed_if_exists(console, lambda: {"retired": name, "dry_run": write.dry_run}):
        answer: EvictedNodeJson = client.request("DELETE", path, query={"evict": "true", "dry_run": "true"}).json()
    if console.output != "json":
        print_revocations(console, answer)
    if not write.dry_run:
        answer = client.request("DELETE", path, query={"reason": write.reason, "evict": "true"}).json()
    if console.output == "json":
        console.json(answer)
        return
    for token in answer["tokens"]:
        console.info(
            f"A join token of this node (role {token['role']}) is valid until {token['expires']}. "
            f"To revoke it, run `{shell_command('pathmesh', 'token', 'revoke', token['id'])}`."
        )
    if answer["other_admins"]:
        console.info(
            f"Other admin nodes may have valid tokens too. Run `pathmesh token ls` on {abbreviate_list(answer['other_admins'], 20)}."
        )
    console.info(f"dry run: {name} would be removed, nothing was written" if write.dry_run else f"{name} was removed from the cluster")


@click.command("revoked", cls=Command)
@click.option(
    "--confirm",
    is_flag=True,
    help="Let the hosts apply the configuration without the revoked changes. Here, --digest is the version of this list.",
)
@write_options
@click.pass_obj
def list_revoked(console: Console, confirm: bool, write: WriteOptions) -> None:
    """List or confirm changes revoked by an eviction.

    Each host keeps its current settings for the affected sections until an admin runs this command with --confirm, or changes those
    sections again.
    """
    body: RevokedJson = console.get(REVOKED_EDITS_ROUTE)
    if console.output != "json":
        console.table(
            (FormattedValue("CHANGE", "edit"), "SIGNED BY", FormattedValue("SECTIONS", "keys"), "REASON"),
            [_revoked_row(edit) for edit in body["edits"]],
            empty="no changes were revoked",
        )
        if body["more_edits"]:
            console.info(f"and {body['more_edits']} more changes")
        for pending in body["held"]:
            options = ", ".join(f"{name}={value[:60]}" for name, value in (pending["then"] or {}).items())
            outcome = "is removed" if pending["then"] is None else f"has {options or 'no options'}"
            console.info(f"once confirmed, {pending['key']} {outcome}")
    confirmation: RecordedJson | None = None
    if confirm:
        confirmation = write.send(console.client(), "POST", REVOKED_EDITS_ROUTE, digest=resolve_digest(write, lambda: body["digest"]))
    if console.output == "json":
        console.json({**body, **(confirmation or {})})
    elif confirmation is not None:
        console.info(
            "dry run: nothing was written"
            if write.dry_run
            else "confirmed: the hosts now apply the configuration without the revoked changes"
            if confirmation["edit"]
            else "nothing to confirm"
        )
    elif body["held"]:
        command = shell_command("pathmesh", "node", "revoked", "--confirm", "--digest", body["digest"][:12])
        console.info(f"To confirm, run on an admin node: {command}")


def _revoked_row(edit: "RevokedEditJson") -> list[str]:
    keys = FormattedValue(abbreviate_list(edit["keys"], 5), ",".join(edit["keys"]))
    return [FormattedValue(format_edit(edit["edit"]), edit["edit"]), edit["author"], keys, edit["reason"]]


@click.command("vote", cls=Command)
@click.argument("name")
@click.pass_obj
def vote(console: Console, name: str) -> None:
    """Vote to make a node an admin.

    Use this command if no admin node is reachable. Run it as root. It prints this node's vote for the node NAME. Pass the vote to `pathmesh
    node promote` on that node.
    """
    answer: VoteJson = console.client().request("POST", f"/v1/members/{percent_encode(name)}/vote").json()
    if console.output == "json":
        console.json(answer)
    else:
        console.lines([answer["vote"]])


@click.command("promote", cls=Command)
@click.argument("source", metavar="FILE|-")
@write_options
@click.pass_obj
def promote(console: Console, source: str, write: WriteOptions) -> None:
    """Make this node an admin if no admin node is left.

    The command reads the output of `pathmesh node vote` from FILE, or from standard input if you specify `-`. It requires votes from a
    majority of the nodes, in a cluster of at least three nodes. This node's own vote is counted automatically.

    This node gets new keys.

    \b
    Example:
      ssh root@n3 pathmesh node vote n2 | pathmesh node promote -
    """
    text = read_document(source)
    answer: PromotionJson = write.send(checked_client(console, write), "POST", "/v1/cluster/admin", text=text)
    if not write.dry_run:
        wait_for_new_keys(console)
    if console.output == "json":
        console.json(answer)
    else:
        console.info(
            f"{answer['admin']} {'would be' if write.dry_run else 'is'} an admin, by the votes of {abbreviate_list(answer['voters'], 10)}"
        )
    if not write.dry_run:
        warn_backups_obsolete(console, answer["admin"])


def warn_backups_obsolete(console: Console, name: str) -> None:
    """Advise the admin to make a new backup after this node's keys have changed."""
    command = f"pathmesh backup ~/{shell_command(name)}-$(date +%F-%H%M%S).backup"
    console.info(f"Older backups of {name} are obsolete, because they contain the replaced keys. Run `{command}` on {name}.")


def wait_for_new_keys(console: Console) -> "KeysJson":
    """Wait until the agent has switched to its new keys, and return their status."""
    deadline = time.monotonic() + (console.timeout or KEY_SWITCH_TIMEOUT_SECONDS)
    while time.monotonic() < deadline:
        with contextlib.suppress(PathmeshError):
            keys: KeysJson = console.get("/v1/keys")
            if keys["state"] != "changing":
                return keys
        time.sleep(0.1)
    raise PathmeshError(
        "the new keys were created, but the agent has not switched to them",
        code="keys-changing",
        hint="Check the agent's log with `journalctl -u pathmesh`",
    )


@click.command("find", cls=Command)
@click.argument("name")
@click.argument("address")
@click.pass_obj
def find(console: Console, name: str, address: str) -> None:
    """Connect to a node at its new address.

    If the addresses of all nodes have changed at the same time, choose one node. Then run this command on each of the other nodes, with the
    name and the new address of the chosen node.

    \b
    Example:
      pathmesh node find n1 10.1.0.11:7946
    """
    endpoint, seconds = address if "://" in address else f"tcp://{address}", console.timeout or FIND_TIMEOUT_SECONDS
    deadline = time.monotonic() + seconds
    console.info(f"looking for {name} at {endpoint}")
    path = f"/v1/members/{percent_encode(name)}/address"
    answer: AddressJson
    while not (answer := console.client().request("PUT", path, body={"endpoint": endpoint}).json())["connected"]:
        if time.monotonic() > deadline:
            hint = (
                f"Check that the agent of {name} listens there and can reach this node. If {name} changed its keys while this node was "
                f"away, run this command on {name} instead, with this node's name and address. `pathmesh doctor` on {name} may show more."
            )
            raise PathmeshError(f"{name} did not respond at {endpoint} within {seconds:g} s", code="not-connected", hint=hint)
        time.sleep(0.3)
    if console.output == "json":
        console.json(answer)
    else:
        console.info(f"{name} is connected")


@click.command("split", cls=Command)
@click.argument("source", metavar="[FILE|-]", required=False)
@click.pass_obj
def split(console: Console, source: str | None) -> None:
    """Export this side's changes after a cluster split.

    Use this command if two parts of the cluster have retired each other. It prints the sections that were changed on this side since the
    split. Load the output on the other side with `pathmesh config import`.

    An import does not remove sections or options. To transfer removals too, pass an export of the other side as FILE. The command then
    prints that export with all changes from this side. Load the result with `pathmesh config apply`.

    \b
    Example:
      ssh root@n1 pathmesh config export | pathmesh node split - > both.cfg
    """
    body: SplitJson = console.get("/v1/cluster/split")
    if not body["sides"]:
        raise PathmeshError(
            "this node has not detected a cluster split in which the other side retired it",
            code="not-found",
            hint="Restore the connection between the admin nodes of both sides, so that they can detect the split",
        )
    if source is not None:
        with errors_with_filename(source):
            other_side = to_document(parse(read_document(source)))
        if not other_side and not is_dev_null(source):
            raise PathmeshError(
                "the other side's export contains no section", code="no-section", hint="If that configuration is empty, specify /dev/null"
            )
        merged = other_side | to_document(parse(body["text"]))
        body["text"] = to_display_text(format_document({key: value for key, value in merged.items() if key not in body["removed"]}))
    if console.output == "json":
        console.json(body)
        return
    console.text(body["text"])
    if body["removed"]:
        console.info(f"removed on this side: {', '.join(body['removed'])}")
    if not body["removals_complete"]:
        console.info("older removals are not listed (see `pathmesh config history`)")
    if body["overrides"] is not None:
        console.info("the overrides were also changed on this side (see `pathmesh overrides show`)")


@click.command("take-over", cls=Command)
@click.pass_obj
def take_over(console: Console) -> None:
    """Replace the original node with this copy.

    A cloned or restored copy that has detected its original running stays read-only and disconnected until you run this command on the
    copy. Stop the agent first.

    Warning: The original must be permanently out of service. Never start it again.

    \b
    Example:
      systemctl stop pathmesh && pathmesh node take-over && systemctl start pathmesh
    """
    import asyncio

    from agent.features.membership.restored_copy import replace_original

    name, changed = asyncio.run(replace_original(console.settings()))
    if console.output == "json":
        console.json({"node": name, "changed": changed})
    elif changed:
        console.info(f"This host is now {name}. Run `systemctl start pathmesh` on it, and never start the original again.")
    else:
        console.info(f"{name} is not a read-only copy: nothing to change")


@click.command("force-new", cls=Command)
@click.option(
    "--as-it-is", is_flag=True, help="Proceed despite damaged, conflicting or revoked changes. This may change the host's multipath setup."
)
@click.option("--dry-run", is_flag=True, help="Show what would happen, without changing anything.")
@click.pass_obj
def force_new(console: Console, as_it_is: bool, dry_run: bool) -> None:
    """Create a new cluster from this node's configuration.

    Use this command if the old cluster has no admin node left. Stop the agent first. This node becomes the admin of the new cluster and
    keeps its configuration. The host's multipath setup does not change.

    Warning: This node leaves the old cluster permanently. The other nodes are not part of the new cluster, and the history is not copied.
    """
    import asyncio

    from agent.features.membership.force_new_cluster import force_new_cluster

    settings = console.settings()
    if not dry_run and is_interactive():
        click.confirm("This node will leave its cluster permanently. Continue?", abort=True, err=True)
    result = asyncio.run(force_new_cluster(settings, as_it_is=as_it_is, dry_run=dry_run))
    console.has_made_change = not dry_run
    if console.output == "json":
        console.json({**result._asdict(), "dry_run": dry_run})
        return
    outcome = f"the admin of a new cluster with {result.sections} configuration sections" + (
        f", without {abbreviate_list(result.left_behind, 10)}" if result.left_behind else ""
    )
    console.info(
        f"dry run: {result.node} would be {outcome}" if dry_run else f"{result.node} is {outcome}. Run `systemctl start pathmesh`."
    )
