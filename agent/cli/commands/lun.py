"""The `pathmesh lun` commands, which manage the allow-list and each LUN's options, and show the LUNs that nodes see."""

from collections.abc import Mapping, Sequence
from typing import Any

import click

from agent.cli.base import CliUsageError, CommandGroup
from agent.cli.client import EDITS_ROUTE, WWIDS_ROUTE, AgentClient, percent_encode, section_path
from agent.cli.commands.lun_disk import accept_size, confirm_disk
from agent.cli.console import Console
from agent.cli.errors import ApiError
from agent.cli.output import LUN_SEVERITY, MISSING, ColouredCell, FormattedValue, TableCell, format_size, format_value
from agent.cli.screens.filters import LUN_STATES, StatusFilter
from agent.cli.screens.lun import show_lun
from agent.cli.screens.nvme import nvme_list_lines, show_subsystem
from agent.cli.screens.sort_order import last_path_nodes, lun_rank
from agent.cli.screens.watch import show_list, watch_options
from agent.cli.writes import (
    Duration,
    WriteOptions,
    canonical_option_name,
    check_digest,
    digest_for,
    hint_if_exists,
    is_interactive,
    parse_assignments,
    preview_and_write,
    print_write_result,
    resolve_digest,
    write_options,
)
from agent.diagnosis.rank import LAST_PATH_LABEL
from store.errors import PathmeshError, abbreviate_list

LUNS_ROUTE = "/v1/luns"
ACCEPT_ADAPTER_ROUTE = "/v1/adapters/accept"


@click.group(cls=CommandGroup)
def lun() -> None:
    """Say which LUNs get a multipath map on the nodes (the allow-list), and with which options."""


@lun.command("ls")
@click.option(
    "--state", type=click.Choice([*LUN_STATES, "disabled"]), metavar="S", help="Only LUNs in this state, as a whole or on a node."
)
@click.option("--node", metavar="N", help="Only the LUNs of this node, with their state there.")
@watch_options
@click.pass_obj
def list_luns(console: Console, state: str | None, node: str | None, watch: bool, interval: float) -> None:
    """List the allow-listed LUNs with their health; the table has the fewest usable paths first.

    Native NVMe subsystems and their namespaces follow in a second table, and under `subsystems` in JSON. TSV lists only the LUNs.

    \b
    Example:
      pathmesh lun ls --state degraded --node n3
    """
    selection = StatusFilter(state, node)
    if console.output == "json" and not (selection.is_active or watch):
        console.json(console.get(WWIDS_ROUTE) | _subsystems(selection, console.get("/v1/status")))
        return
    header = ("WWID", "ALIAS", "STATE", "SIZE", "ARRAY", "EXPECTED ON", "COMMENT")
    empty = "no such LUN" if selection.is_active else "no LUN is allow-listed: see `pathmesh lun scan`, then `pathmesh lun add WWID`"
    show_list(
        console,
        interval if watch else None,
        lambda: _fetch_selected(console, selection),
        header,
        _list_rows,
        empty=empty,
        below=lambda body: nvme_list_lines(console, body.get("subsystems") or ()),
    )


def _subsystems(selection: StatusFilter, status: Mapping[str, Any]) -> dict[str, Any]:
    """Return the JSON field that lists the selected NVMe subsystems. It is absent in a cluster that has none."""
    return {"subsystems": selection.filter_subsystems(status)} if status.get("subsystems") else {}


def _fetch_selected(console: Console, selection: StatusFilter) -> dict[str, Any]:
    """Fetch the allow-list, keep the selected LUNs, and add the health fields that the list shows."""
    body, status = console.get(WWIDS_ROUTE), console.get("/v1/status")
    selection.require_known_node(status["nodes"])
    health_by_wwid = {entry["wwid"]: entry for entry in status["luns"]}
    luns, ranks = [], {}
    for section in body["wwids"]:
        health = health_by_wwid.get(section["wwid"], {"state": "unknown", "nodes": {}})
        state = health["state"] if selection.node is None else health["nodes"].get(selection.node, {}).get("state", "absent")
        if _is_disabled(section["options"]):
            health["state"] = state = "disabled"
        if selection.matches_lun(health):
            facts = {name: health.get(name) for name in ("size_bytes", "vendor", "product", "expected_nodes")}
            if console.output == "table":
                filtered = selection.filter_cells(health)
                ranks[section["wwid"]] = lun_rank(filtered | {"state": state if state in LUN_SEVERITY or state == "missing" else "unused"})
                facts["last_path"] = last_path_nodes(filtered)
            luns.append({**section, "state": state, **facts})
    if ranks:
        luns.sort(key=lambda entry: ranks[entry["wwid"]])
    return {**body, "wwids": luns, **_subsystems(selection, status)}


def _list_state(entry: Mapping[str, Any]) -> ColouredCell:
    state = entry["state"]
    if entry.get("last_path"):
        return ColouredCell(f"{state}, {LAST_PATH_LABEL} on {abbreviate_list(entry['last_path'], 1)}", "single")
    return ColouredCell(state, "dim" if state == "disabled" else state)


def _list_rows(body: Mapping[str, Any]) -> list[list[TableCell]]:
    return [
        [
            entry["wwid"],
            entry["options"].get("alias", MISSING),
            _list_state(entry),
            format_size(entry["size_bytes"]),
            " ".join(str(entry[name]).strip() for name in ("vendor", "product") if entry[name]) or MISSING,
            format_value(entry["expected_nodes"]),
            format_value(entry["options"].get("comment")),
        ]
        for entry in body["wwids"]
    ]


@lun.command("show")
@click.argument("wwid")
@click.pass_obj
def show(console: Console, wwid: str) -> None:
    """Show the options of one LUN and its health on every node.

    A LUN is named by its WWID in any notation (0x…, naa.…, a link in /dev/disk/by-id), by its alias, or as this node's host calls it: sdb,
    /dev/mapper/mpatha. So it is wherever a command takes a LUN.

    To show a native NVMe subsystem with its controllers and namespaces, give its NQN or the WWID of one of its namespaces.
    """
    health, health_error = _get_or_not_found(console, f"{LUNS_ROUTE}/{percent_encode(wwid)}")
    if health is not None and "nqn" in health:
        show_subsystem(console, health)
        return
    if health is not None and "wwid" not in health:
        health = None  # `/v1/luns/scan` is a different endpoint, but `scan` may still be an alias
    wwid = health["wwid"] if health is not None else wwid
    section, section_error = _get_or_not_found(console, section_path(WWIDS_ROUTE, wwid))
    if section is not None and section.get("wwid", wwid) != wwid:
        wwid = section["wwid"]
        health, _ = _get_or_not_found(console, f"{LUNS_ROUTE}/{percent_encode(wwid)}")
    error = health_error or section_error
    if health is None and section is None and error is not None:
        raise error
    show_lun(console, wwid, section, health)


@lun.command("add")
@click.argument("wwid")
@click.argument("options", nargs=-1, metavar="[OPTION=VALUE]...")
@click.option("--alias", metavar="A", help="The name of the map, /dev/mapper/A.")
@click.option("--set", "more", multiple=True, metavar="OPTION=VALUE", help="An option of the LUN; may be repeated.")
@write_options
@click.pass_obj
def add(console: Console, wwid: str, options: tuple[str, ...], alias: str | None, more: tuple[str, ...], write: WriteOptions) -> None:
    """Put a LUN on the allow-list: every node that sees it makes a multipath map of it.

    `pathmesh lun scan` lists the LUNs that could be added.

    \b
    Examples:
      pathmesh lun add 3624a9370e92ace0b12e941bf000cb4d5 --alias vmpool-a
      pathmesh lun add 3624a9370e92ace0b12e941bf000cb4d5 no-path-retry=18 expected-paths=8 --reason "ticket 4711"
    """
    values = parse_assignments(more + options)
    if alias is not None:
        if "alias" in values:
            raise CliUsageError("the alias is given twice")
        values["alias"] = alias
    client = console.client()
    body = write.body(wwid=wwid, options=values)
    digest = digest_for(client, write)
    with hint_if_exists("pathmesh lun set"):
        response = client.request("POST", WWIDS_ROUTE, query=write.dry_run_query, body=body, if_match=digest)
    print_write_result(console, response.json())


@lun.command("set")
@click.argument("wwid")
@click.argument("options", nargs=-1, required=True, metavar="OPTION=VALUE...")
@write_options
@click.pass_obj
def set_options(console: Console, wwid: str, options: tuple[str, ...], write: WriteOptions) -> None:
    """Set options of a LUN, named by WWID or alias; those not named stay.

    \b
    Example:
      pathmesh lun set 3624a9370e92ace0b12e941bf000cb4d5 no-path-retry=18 comment="VM pool A"
    """
    _patch_lun(console, wwid, write, write.body(set=parse_assignments(options), delete=[]))


@lun.command("unset")
@click.argument("wwid")
@click.argument("options", nargs=-1, required=True, metavar="OPTION...")
@write_options
@click.pass_obj
def unset_options(console: Console, wwid: str, options: tuple[str, ...], write: WriteOptions) -> None:
    """Remove options of a LUN, named by WWID or alias, so that their defaults hold again."""
    _patch_lun(console, wwid, write, write.body(set={}, delete=[canonical_option_name(name) for name in options]))


@lun.command("rm")
@click.argument("wwids", nargs=-1, required=True, metavar="WWID...")
@write_options
@click.pass_obj
def remove(console: Console, wwids: tuple[str, ...], write: WriteOptions) -> None:
    """Take LUNs, named by WWID or alias, off the allow-list, all of them or none. A map that is in use stays until it is free."""
    client = console.client()
    resolved, digest = _resolve_aliases(client, write, wwids)
    body = write.body(changes=[{"key": f"wwid/{wwid}", "remove": True} for wwid in dict.fromkeys(resolved)])

    def send(write: WriteOptions) -> dict[str, Any]:
        answer: dict[str, Any] = client.request("POST", EDITS_ROUTE, query=write.dry_run_query, body=body, if_match=digest).json()
        return answer

    print_write_result(console, preview_and_write(console, write, send, ask=False))


@lun.command("scan")
@click.pass_obj
def scan(console: Console) -> None:
    """List the LUNs that nodes see and that are not allow-listed.

    A disk inside a host is marked `local`: disks of several hosts may have one name, and are no shared LUN even so.
    """
    body = console.get(f"{LUNS_ROUTE}/scan")
    if console.output == "json":
        console.json(body)
        return
    rows: list[list[TableCell]] = []
    for entry in body["luns"]:
        nodes = entry.get("nodes") or {}
        paths = [f"{name}:{(report or {}).get('paths', '?')}" for name, report in sorted(nodes.items())]
        rows.append(
            [
                str(entry["wwid"]),
                format_value(str(entry.get("vendor") or "").strip()),
                format_value(str(entry.get("product") or "").strip()),
                format_size(entry.get("size_bytes")),
                FormattedValue(", ".join(paths), ",".join(paths)),
                "local" if entry.get("local") else "",
            ]
        )
    console.table(("WWID", "VENDOR", "PRODUCT", "SIZE", "PATHS PER NODE", "DISK"), rows, empty="every LUN seen is allow-listed")


@lun.command("accept")
@click.argument("wwids", nargs=-1, metavar="WWID")
@click.option("--node", "nodes", multiple=True, metavar="N", help="Only on this node; may be repeated.")
@click.option("--expires", type=Duration(), metavar="D", help="Ask again after this time, for example 7d.")
@write_options
@click.pass_obj
def accept(console: Console, wwids: tuple[str, ...], nodes: tuple[str, ...], expires: int | None, write: WriteOptions) -> None:
    """Take the paths that a LUN has now as the expected ones.

    Only paths that are gone are given up: one that is there and fails stays expected. Without --expires it holds for good.
    After an adapter was replaced, `pathmesh lun accept-adapter` does it for all LUNs of a node.
    A native NVMe subsystem is named by its NQN, as `pathmesh lun ls` shows it. Its paths are its controllers, and its lost namespaces
    are accepted with them. To accept the loss of one namespace only, give the WWID of that namespace.
    It is refused for a node whose state is not known now, and for one that sees paths and can use none of them. Without --node,
    nodes that are not known, or see no path at all, are left out: that a LUN is gone is accepted only of nodes that are named.

    \b
    Examples:
      pathmesh lun accept 3624a9370e92ace0b12e941bf000cb4d5 --node n3 --reason "switch B is gone for good"
      pathmesh lun accept nqn.2010-06.com.purestorage:flasharray.1 --expires 7d --reason "port 2 is being replaced"
    """
    if len(wwids) != 1:
        where = abbreviate_list(nodes, 3) if nodes else "its node"
        raise CliUsageError(
            f"name one LUN; after an adapter was replaced, run `pathmesh lun accept-adapter` on {where}: it does all LUNs at once"
        )
    client = console.client()
    check_digest(client, write)
    body = write.body(nodes=list(nodes) or None, expires_seconds=expires)
    answer = client.request("POST", f"{LUNS_ROUTE}/{percent_encode(wwids[0])}/accept", query=write.dry_run_query, body=body).json()
    if console.output == "json":
        console.json(answer)
        return
    rows = [
        [str(entry["node"]), str(len(entry["paths"])), format_value(entry["paths"]), format_value(entry.get("given_up"))]
        for entry in answer.get("accepted") or ()
    ]
    namespaces = answer.get("namespaces") or ()
    console.table(("NODE", "PATHS", "EXPECTED NOW", "NO LONGER EXPECTED"), rows, empty="" if namespaces else "nothing to accept")
    for entry in namespaces:
        for name in entry["given_up"]:
            console.info(f"{entry['node']}: no longer expected: namespace {name.replace(' ', ' through ', 1)}")
        if entry["remaining"]:
            console.info(f"{entry['node']} has lost {entry['remaining']} more namespaces. Run the command again to accept them.")
    for entry in answer.get("accepted") or ():
        if entry.get("warning"):
            console.warn(f"{entry['node']}: {entry['warning']}")
        if entry.get("still_expected"):
            console.info(f"{entry['node']} should still have it, so it stays missing there; {entry.get('hint')}")
    for entry in answer.get("left_out") or ():
        console.info(f"{entry['node']}: left out ({entry['code']})")
    if write.dry_run:
        console.info("dry run: nothing was written")
    elif answer.get("edit") is None:
        console.info("nothing to change")


@lun.command("accept-adapter")
@write_options
@click.pass_obj
def accept_adapter(console: Console, write: WriteOptions) -> None:
    """After an adapter was replaced: give up, for good, the paths through ports that this node no longer has.

    Run it on that node. It shows the paths by LUN first, and asks at a terminal. A LUN is left out unless it has as many new, usable
    paths in their place. Paths that are lost or fail for another reason stay expected.

    \b
    Example:
      pathmesh lun accept-adapter --reason "new HBA in slot 2"
    """
    client = console.client()
    check_digest(client, write)
    answer = client.request("POST", ACCEPT_ADAPTER_ROUTE, query={"dry_run": "true"}, body=write.body()).json()
    if console.output != "json":
        rows = [
            [entry["wwid"], format_value(entry["alias"]), format_value(entry["given_up"]), format_value(entry["new"])]
            for entry in answer["accepted"]
        ]
        console.table(("WWID", "ALIAS", "NO LONGER EXPECTED", "IN THEIR PLACE"), rows)
        for entry in answer["left_out"]:
            console.warn(f"{entry['alias'] or entry['wwid']} is left out: {entry['message']}")
    if not answer["accepted"]:
        console.info("nothing to change" + ("" if answer["left_out"] else f": {answer['node']} has the ports of all its expected paths"))
    elif write.dry_run:
        console.info("dry run: nothing was written")
    else:
        if console.output != "json" and is_interactive():
            click.confirm(f"Give these paths of {answer['node']} up for good?", abort=True, err=True)
        answer = client.request("POST", ACCEPT_ADAPTER_ROUTE, body=write.body(shown=answer["shown"])).json()
        console.info(f"{answer['node']} no longer expects these paths")
    if console.output == "json":
        console.json({**answer, "dry_run": write.dry_run})


lun.add_command(accept_size)
lun.add_command(confirm_disk)


def _get_or_not_found(console: Console, path: str) -> tuple[dict[str, Any] | None, ApiError | None]:
    """Send a GET request. Return the body and None, or None and the error if the status is 404."""
    try:
        return console.get(path), None
    except ApiError as error:
        if error.status != 404:
            raise
        return None, error


def _patch_lun(console: Console, wwid: str, write: WriteOptions, body: Mapping[str, Any]) -> None:
    client = console.client()
    (resolved,), digest = _resolve_aliases(client, write, [wwid])
    response = client.request("PATCH", section_path(WWIDS_ROUTE, resolved), query=write.dry_run_query, body=body, if_match=digest)
    print_write_result(console, response.json())


def _resolve_aliases(client: AgentClient, write: WriteOptions, names: Sequence[str]) -> tuple[list[str], str]:
    """Resolve aliases to WWIDs. Return the WWIDs and the digest for the write: the given one, or else that of the state just read.

    Any other name is passed through for the agent to resolve or reject. Raises `PathmeshError` if several LUNs have the alias.
    """
    body = client.get(WWIDS_ROUTE)
    allow_listed = {entry["wwid"] for entry in body["wwids"]}
    wwids = []
    for name in names:
        matches = [name] if name in allow_listed else [e["wwid"] for e in body["wwids"] if e["options"].get("alias") == name]
        if len(matches) > 1:
            raise PathmeshError(f"{name} is the alias of {' and '.join(matches)}", code="ambiguous-alias", hint="name the LUN by its WWID")
        wwids.append(matches[0] if matches else name)
    return wwids, resolve_digest(write, lambda: str(body["digest"]))


def _is_disabled(options: Mapping[str, str]) -> bool:
    return options.get("disable", "0").lower() not in ("0", "no", "false", "off")
