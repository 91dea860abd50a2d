"""The `pathmesh node`, `token`, `leave` and `cluster` commands, which manage membership, join tokens and the feature level."""

from typing import TYPE_CHECKING

import click

from agent.cli.base import Command, CommandGroup
from agent.cli.client import percent_encode
from agent.cli.commands.member_recovery import force_new
from agent.cli.param_types import Duration
from agent.cli.selection import node_option
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import ColouredCell, FormattedValue, TableCell, format_age, format_value, short_digest, state_cell
from agent.cli.writes import WriteOptions, checked_client, succeed_if_exists, write_options
from store.errors import PathmeshError, format_author
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.membership import (
        LeaveJson,
        LevelJson,
        MembersJson,
        NewTokenJson,
        RaisedLevelJson,
        ReachJson,
        SettingChangeJson,
        TokensJson,
    )

TOKENS_ROUTE = "/v1/members/tokens"
LEVEL_ROUTE = "/v1/cluster/level"
_NODE_COLUMN = FormattedValue("NODE", "member")
LEAVE_WAIT_SECONDS = 20
"""How long `leave` waits for another member, unless --timeout is given."""
RESPONSE_MARGIN_SECONDS = 10
PURGE_MARGIN_SECONDS = 120
"""Extra time for the response to `leave`, without and with --purge. A purge runs host tools, which may be slow."""
MAX_REACH_COLUMNS = 12
"""The largest cluster for which `node reach` shows the full matrix."""


@click.command("members", cls=Command)
@node_option("Show only node N.")
@click.pass_obj
def list_members(console: Console, node: str | None) -> None:
    """List the nodes with their roles and addresses.

    The output includes each node's membership state, and whether the node is online as seen from this node.
    """
    body: MembersJson = console.get("/v1/members")
    if node is not None:
        body["members"] = [entry for entry in body["members"] if entry["name"] == node]
        if not body["members"]:
            raise PathmeshError(f"no node named {node!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
    if console.output == "json":
        console.json(body)
        return
    rows: list[list[TableCell]] = []
    for entry in body["members"]:
        state, liveness = entry["state"], format_value(entry["liveness"])
        window = entry["maintenance"]
        by = f" by {format_author(author, window['person'])}" if window and (author := window["author"]) else ""
        label = FormattedValue(f"{state} (maintenance{by})", state) if window else state
        actor, age = entry["actor"], entry["age_seconds"]
        rows.append(
            [
                entry["name"],
                format_value(entry["role"]),
                ColouredCell(label, state),
                state_cell(liveness),
                short_digest(actor, 8),
                format_age(age),
                format_value(entry["endpoints"]),
            ]
        )
    header = (_NODE_COLUMN, "ROLE", "STATE", "LIVENESS", FormattedValue("ID", "actor"), "AGE", "ENDPOINTS")
    console.table(header, rows, empty="no nodes")


@click.command("retire", cls=Command)
@click.argument("name")
@write_options
@click.pass_obj
def retire(console: Console, name: str, write: WriteOptions) -> None:
    """Remove a node from the cluster permanently.

    The changes that the node made are kept. To return, the node must join the cluster again. If you no longer trust the node, use `pathmesh
    node evict` instead.
    """
    client = checked_client(console, write)
    if write.dry_run:  # look the member up here, so that no removal request is sent at all
        listing: MembersJson = client.get("/v1/members")
        target = next((entry for entry in listing["members"] if entry["name"] == name), None)
        if target is None:
            raise PathmeshError(f"no node named {name!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
        if console.output == "json":
            console.json({"retired": name, "evicted": False, "dry_run": True})
        console.info(f"dry run: {name} ({target['role']}, {target['state']}) would be removed, nothing was written")
        return
    query = {"reason": write.reason}
    with succeed_if_exists(console, lambda: {"retired": name, "evicted": False, "dry_run": False}):
        response = client.request("DELETE", f"/v1/members/{percent_encode(name)}", query=query)
    if console.output == "json":
        console.json_bytes(response)
    else:
        console.info(f"{name} was removed from the cluster")


_REACH_ROLES = {"ok": "healthy", "self": "dim", "unheard": "degraded", "unreached": "degraded", "cut": "failed", "offline": "offline"}


@click.command("reach", cls=Command)
@click.pass_obj
def reach(console: Console) -> None:
    """Show the connectivity between the nodes.

    Each row shows how one node sees the others. `unheard` means that no messages arrive from the other node, or that the connection
    repeatedly falls silent. `unreached` means that there is no connection to the other node. `cut` means both.

    Nodes report only connection problems, and only after they have detected a problem twice. Below the table, this node gives
    the reason and the next step for each of its own failed connections.
    """
    body: ReachJson = console.get("/v1/members/reach")
    if console.output == "json":
        console.json(body)
        return
    names = [entry["node"] for entry in body["nodes"]]
    if console.output == "tsv":
        pairs = [(entry["node"], other, str(link)) for entry in body["nodes"] for other, link in entry["sees"].items()]
        console.table(("node", "other", "sees"), pairs)
        return
    rows: list[list[TableCell]] = []
    for entry in body["nodes"]:
        sees = {name: str(entry["sees"].get(name, "unknown")) for name in names}
        if console.verbose or len(names) <= MAX_REACH_COLUMNS or any(link not in ("ok", "self") for link in sees.values()):
            columns = names if len(names) <= MAX_REACH_COLUMNS else []
            cells: list[TableCell] = [
                ColouredCell("-" if sees[name] == "self" else sees[name], _REACH_ROLES.get(sees[name], "unknown")) for name in columns
            ]
            rows.append([entry["node"], *cells, *([] if columns else [_broken_links(sees)])])
    header = ("NODE", *names) if len(names) <= MAX_REACH_COLUMNS else ("NODE", "DOES NOT SEE")
    console.table(header, rows, empty="all nodes see each other")
    for line in body["problems"]:
        console.info(str(line))
    for failure in body["failures"]:
        console.info(f"{failure['message']}. {failure['hint']}.")


def _broken_links(sees: dict[str, str]) -> str:
    return ", ".join(f"{name} ({link})" for name, link in sees.items() if link not in ("ok", "self")) or "-"


@click.command(cls=Command)
@click.option(
    "--purge",
    is_flag=True,
    help="First remove the multipath setup that Pathmesh wrote on this host. Removal is postponed for devices in use.",
)
@write_options
@click.pass_obj
def leave(console: Console, purge: bool, write: WriteOptions) -> None:
    """Remove this node from the cluster.

    The command waits until another node has received the change. After that, the cluster ignores this node's reports.

    Warning: You cannot undo this. To return, the node must join again with new keys and an empty state directory.
    """
    wait = max(1, int(console.timeout or LEAVE_WAIT_SECONDS))
    client = checked_client(console, write)
    client.timeout = wait + (PURGE_MARGIN_SECONDS if purge else RESPONSE_MARGIN_SECONDS)
    answer: LeaveJson = write.send(client, "POST", "/v1/leave", purge=purge, wait_seconds=min(wait, 600))
    if console.output == "json":
        console.json(answer)
        return
    for warning in answer["warnings"]:
        console.warn(warning)
    if write.dry_run:
        console.info(f"dry run: {answer['left']} would leave, nothing was written")
        return
    purged = answer["purged"]
    for error in purged["errors"] if purged else ():
        console.problem({"severity": "warning", **error})
    known_by = answer["known_by"]
    step = "Stop its agent now"
    if purged and (purged["errors"] or purged["state"] in ("pending", "teardown")):
        step = "Keep its agent running until `pathmesh apply` reports no postponed removal, and stop it then"
    console.info(f"{answer['left']} has left the cluster{f' (received by {format_value(known_by[:3])})' if known_by else ''}. {step}.")


@click.group(cls=CommandGroup)
def cluster() -> None:
    """Manage the feature level, or force a new cluster."""


cluster.add_command(force_new)


@cluster.command("level")
@click.option("--raise", "wanted", type=click.IntRange(min=1), metavar="N", help="Raise the feature level to N. You cannot undo this.")
@write_options
@click.pass_obj
def level(console: Console, wanted: int | None, write: WriteOptions) -> None:
    """Show or raise the cluster's feature level.

    The output includes the highest level that each node supports. Raise the level after you have upgraded all nodes.

    With --raise, the command first lists the LUNs whose options would change, with their old and new values.
    """
    if wanted is None:
        body: LevelJson = console.get(LEVEL_ROUTE)
    else:
        client = checked_client(console, write)
        with succeed_if_exists(console, lambda: {**client.get(LEVEL_ROUTE), "dry_run": write.dry_run}):
            if not write.dry_run and console.output != "json":
                _print_level_changes(console, write.as_dry_run().send(client, "PUT", LEVEL_ROUTE, level=wanted))
            raised: RaisedLevelJson = write.send(client, "PUT", LEVEL_ROUTE, level=wanted)
        if write.dry_run and console.output != "json":
            _print_level_changes(console, raised)
        body = raised
    if console.output == "json":
        console.json(body)
        return
    console.table(
        (_NODE_COLUMN, FormattedValue("HIGHEST LEVEL", "speaks")),
        [[entry["name"], format_value(entry["level"])] for entry in body["members"]],
    )
    if wanted is not None:
        console.info(
            f"dry run: the feature level would be {wanted}, nothing was written" if write.dry_run else f"the feature level is now {wanted}"
        )
    else:
        console.info(f"the cluster is at feature level {body['level']}, and all nodes support level {body['highest']}")
        if body["highest"] > body["level"]:
            command = shell_command("pathmesh", "cluster", "level", "--raise", body["highest"], "--dry-run")
            console.info(f"To preview the effects of raising the level, run: {command}")


def _print_level_changes(console: Console, body: "RaisedLevelJson") -> None:
    """Print the changes that a feature level causes, one line per LUN."""
    changes = body["changes"]
    for lun in changes["luns"]:
        console.info(f"{lun['alias'] or lun['wwid']}: {', '.join(map(_describe_change, lun['settings']))}")
    if changes["more_luns"]:
        console.info(f"and {changes['more_luns']} more LUNs")
    for section in changes["sections"]:
        console.info(f"{section} has a conflict in which the value takes precedence over the removal")
    for problem in changes["warnings"]:
        console.problem(problem)


def _describe_change(setting: "SettingChangeJson") -> str:
    now = setting["now"]
    return f"{setting['option']} {setting['then']}" + ("" if now is None else f" instead of {now or 'none'}")


@click.group(cls=CommandGroup)
def token() -> None:
    """Manage the tokens that let new nodes join."""


@token.command("create")
@click.option("--ttl", type=Duration(), default="1h", show_default=True, metavar="D", help="How long the token is valid, up to 30 days.")
@click.option(
    "--uses", type=click.IntRange(min=1), default=1, show_default=True, metavar="N", help="How many nodes can join with the token."
)
@click.option(
    "--role",
    type=click.Choice(["observer", "editor", "admin"]),
    default="editor",
    show_default=True,
    help="The role of the nodes that join with the token.",
)
@click.pass_obj
def create(console: Console, ttl: int, uses: int, role: str) -> None:
    """Create a join token.

    The token is shown only once. This node must be reachable while other nodes join with the token.

    \b
    Example:
      pathmesh token create | ssh root@n2 pathmesh join -
    """
    answer: NewTokenJson = console.client().request("POST", TOKENS_ROUTE, body={"ttl_seconds": ttl, "uses": uses, "role": role}).json()
    if warning := answer.get("warning"):
        console.warn(warning)
    if console.output == "json":
        console.json(answer)
    elif console.output == "tsv":
        console.records(("id", "expires", "token"), [answer])
    else:
        console.lines([answer["token"]])
        command = shell_command("pathmesh", "token", "revoke", answer["id"])
        console.info(f"The token is valid until {answer['expires']}. To revoke it, run: {command}")


@token.command("ls")
@click.pass_obj
def list_tokens(console: Console) -> None:
    """List the tokens created on this node.

    The secret part of each token is not shown.
    """
    body: TokensJson = console.get(TOKENS_ROUTE)
    if console.output == "json":
        console.json(body)
        return
    names = ("id", "role", "uses_left", "expires", "state")
    rows = [[format_value(entry.get(name)) for name in names] for entry in body["tokens"]]
    console.table(("ID", "ROLE", "USES LEFT", "EXPIRES", "STATE"), rows, empty="no tokens")


@token.command("revoke")
@click.argument("token_id", metavar="ID")
@click.pass_obj
def revoke(console: Console, token_id: str) -> None:
    """Revoke a join token.

    Specify the ID shown by `pathmesh token ls`, or the token itself.
    """
    if "pmj" in token_id:  # a whole token (no ID contains these letters): send only its ID, not its secret
        from gossip.join.tokens import JoinToken

        token_id = JoinToken.parse(token_id).id
    response = console.client().request("DELETE", f"{TOKENS_ROUTE}/{percent_encode(token_id)}")
    if console.output == "json" and response.body:
        console.json_bytes(response)
    else:
        console.info(f"token {token_id} is revoked")
