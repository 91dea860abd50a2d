"""The `pathmesh lun` commands, which manage the allow-list and each LUN's options, and show the LUNs that nodes see."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import click

from agent.cli.base import CliUsageError, CommandGroup
from agent.cli.client import EDITS_ROUTE, LUNS_ROUTE, WWIDS_ROUTE, AgentClient, percent_encode, section_path
from agent.cli.commands.lun_accept import accept, accept_adapter, accept_size, confirm_disk
from agent.cli.commands.lun_users import show_users
from agent.cli.commands.trials import finish_change, trial_options
from agent.cli.errors import ApiError
from agent.cli.screens.filters import LUN_STATES, StatusFilter
from agent.cli.screens.layout import fitted_table
from agent.cli.screens.lun import show_lun
from agent.cli.screens.missing_disks import no_map_lines, port_gap_lines
from agent.cli.screens.nvme import nvme_list_lines
from agent.cli.screens.sort_order import last_path_nodes, lun_rank
from agent.cli.screens.state_labels import StateLabels
from agent.cli.screens.subsystem import show_subsystem
from agent.cli.screens.watch import show_list, watch_options
from agent.cli.selection import lun_ids, lun_option
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import (
    LUN_SEVERITY,
    MISSING,
    ColouredCell,
    FormattedValue,
    TableCell,
    format_array,
    format_size,
    format_value,
)
from agent.cli.writes import (
    WriteOptions,
    canonical_option_name,
    digest_for,
    hint_if_exists,
    parse_assignments,
    preview_and_write,
    resolve_digest,
    write_options,
)
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL
from store.codes.hints import fill_if_unique
from store.errors import PathmeshError, abbreviate_list

if TYPE_CHECKING:
    from agent.responses.config import LunConfigJson, LunConfigsJson
    from agent.responses.luns import ScanJson
    from agent.responses.status import ClusterStatusJson, LunDetailsJson, SubsystemDetailsJson
    from agent.responses.writes import WriteJson

_MIN_VENDOR_WWID_CHARS = 16
"""A WWID that consists of vendor text contains the vendor, the model and a serial number."""
_TASK_COMMANDS = {name: f"{__package__}.tasks.operations:{name}" for name in ("rescan", "resize", "retire")}
_alias_option = click.option("--alias", metavar="A", help="Name the map /dev/mapper/A.")
_set_option = click.option("--set", "more", multiple=True, metavar="OPTION=VALUE", help="Set an option of the LUN. Can be repeated.")


@click.group(cls=CommandGroup, import_paths=_TASK_COMMANDS)
def lun() -> None:
    """Add, change, remove and inspect LUNs.

    Each configured LUN gets a multipath map on the nodes that see it.
    """


@lun.command("ls")
@click.option(
    "--state",
    type=click.Choice([*LUN_STATES, "disabled"]),
    metavar="S",
    help="Show only LUNs that are in this state, overall or on any node.",
)
@click.option("--node", metavar="N", help="Show only the LUNs of node N, with their status on that node.")
@lun_option("Show only this LUN or NVMe subsystem, even if it is not configured.")
@click.option("--all", "show_all", is_flag=True, help="Include the LUNs that are not configured in JSON and TSV too.")
@watch_options
@click.pass_obj
def list_luns(console: Console, state: str | None, node: str | None, lun: str | None, show_all: bool, watch: bool, interval: float) -> None:
    """List the LUNs and their health.

    The table includes LUNs that are monitored but not configured. JSON and TSV include them only with --all.

    The LUNs with the fewest usable paths are listed first. Columns that do not fit the terminal are left out. Use -v to show all columns.

    Native NVMe subsystems and their namespaces follow in a second table, or under `subsystems` in JSON. TSV output contains only the LUNs.

    \b
    Example:
      pathmesh lun ls --state degraded --node n3
    """
    selection = StatusFilter(state, node, lun_ids(console, lun))
    if console.output == "json" and not (selection.is_active or watch or show_all):
        console.json(console.get(WWIDS_ROUTE) | _subsystems(selection, console.get("/v1/status")))
        return
    header = ("WWID", "ALIAS", "STATE", "SIZE", "ARRAY", "EXPECTED ON", "COMMENT")
    empty = (
        "no LUN matches the filter"
        if selection.is_active
        else "No LUNs are configured. Run `pathmesh lun scan` to find LUNs, then `pathmesh lun add WWID`."
    )
    show_list(
        console,
        interval if watch else None,
        lambda: _fetch_selected(console, selection, show_all=show_all or lun is not None or console.output == "table"),
        header,
        _list_rows,
        empty=empty,
        screen=lambda body: _list_screen(console, body),
    )


def _subsystems(selection: StatusFilter, status: "ClusterStatusJson") -> dict[str, object]:
    """Return the JSON field that lists the selected NVMe subsystems. It is absent in a cluster that has none."""
    return {"subsystems": selection.filter_subsystems(status)} if status["subsystems"] else {}


def _fetch_selected(console: Console, selection: StatusFilter, *, show_all: bool) -> dict[str, Any]:
    """Fetch the configured LUNs, or all LUNs, keep the selected ones, and add the health fields that the list shows."""
    body: LunConfigsJson = console.get(WWIDS_ROUTE)
    status = console.get("/v1/status")
    selection.require_known_node(status["nodes"])
    health_by_wwid = {entry["wwid"]: entry for entry in status["luns"]}
    luns: list[dict[str, Any]] = []
    ranks = {}
    states = StateLabels(status["findings"], selection.node)
    sections: Sequence[Mapping[str, Any]] = _with_unconfigured(body, health_by_wwid) if show_all else body["wwids"]
    for section in sections:
        health = health_by_wwid.get(section["wwid"], {"wwid": section["wwid"], "state": "unknown", "nodes": {}})
        state = health["state"] if selection.node is None else health["nodes"].get(selection.node, {}).get("state", "absent")
        if _is_disabled(section["options"]):
            health["state"] = state = "disabled"
        if selection.matches_lun(health):
            facts = {name: health.get(name) for name in ("size_bytes", "vendor", "product", "expected_nodes")}
            if console.output == "table":
                filtered = selection.filter_cells(health)
                ranks[section["wwid"]] = lun_rank(filtered | {"state": state if state in LUN_SEVERITY or state == "missing" else "unused"})
                facts["last_path"] = last_path_nodes(filtered)
                facts["problem"] = states.problem_of(filtered | {"state": state})
            luns.append({**section, "state": state, **facts})
    if ranks:
        luns.sort(key=lambda entry: ranks[entry["wwid"]])
    for_screen = {"states": states} if console.output == "table" else {}
    return {**body, "wwids": luns, **_subsystems(selection, status), **for_screen}


def _with_unconfigured(body: "LunConfigsJson", health_by_wwid: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the sections of the configured LUNs, and an empty one for each LUN that is only monitored."""
    sections: dict[str, dict[str, Any]] = {section["wwid"]: {**section, "configured": True} for section in body["wwids"]}
    for wwid, health in health_by_wwid.items():
        sections.setdefault(wwid, {"wwid": wwid, "options": {}, "configured": False, "map_name": health["alias"]})
    return list(sections.values())


def _list_state(entry: Mapping[str, Any]) -> ColouredCell:
    state = entry["state"]
    problem: ColouredCell | None = entry.get("problem")
    if problem is not None and (problem.role == "failed" or not entry.get("last_path")):
        return problem
    if entry.get("last_path"):
        return ColouredCell(f"{state}, {LAST_PATH_LABEL} on {abbreviate_list(entry['last_path'], 1)}", "single")
    return ColouredCell(state, "dim" if state == "disabled" else state)


def _list_screen(console: Console, body: Mapping[str, Any]) -> list[str]:
    """Return the table of LUNs, followed by the table of NVMe subsystems."""
    rows: list[list[TableCell]] = [
        [wwid if alias is MISSING else alias, state, size, MISSING if alias is MISSING else wwid, *rest]
        for wwid, alias, state, size, *rest in _list_rows(body)
    ]
    header = ["LUN", "STATE", "SIZE", "WWID", "ARRAY", "EXPECTED ON", "COMMENT"]
    if not all(entry["configured"] for entry in body["wwids"]):
        header.insert(2, "CONFIGURED")
        for row, entry in zip(rows, body["wwids"], strict=True):
            row.insert(2, "yes" if entry["configured"] else "no")
    luns = fitted_table(console, header, rows, optional=("SIZE", "WWID", "COMMENT", "ARRAY", "EXPECTED ON")) if rows else []
    subsystems = nvme_list_lines(console, body.get("subsystems") or (), body["states"])
    return [*luns, *([""] if luns and subsystems else []), *subsystems]


def _list_rows(body: Mapping[str, Any]) -> list[list[TableCell]]:
    return [
        [
            entry["wwid"],
            entry["options"].get("alias") or entry.get("map_name") or MISSING,
            _list_state(entry),
            format_size(entry["size_bytes"]),
            format_array(entry) or MISSING,
            format_value(entry["expected_nodes"]),
            format_value(entry["options"].get("comment")),
        ]
        for entry in body["wwids"]
    ]


@lun.command("show")
@click.argument("wwid")
@click.option("--users", is_flag=True, help="Ask every node for the active volumes, mounts and processes on the LUN. Needs write access.")
@click.pass_obj
def show(console: Console, wwid: str, users: bool) -> None:
    """Show a LUN's options and its status on each node.

    You can specify the LUN by its alias, by its WWID in any notation (0x…, naa.…, a link in /dev/disk/by-id), or by a device name on this
    node (sdb, /dev/mapper/mpatha). All commands that expect a LUN accept these forms.

    The table has the value in effect and its source for each option that Pathmesh or a host's file sets, and always for no-path-retry.
    The value is `unknown` on a node that has not applied the current configuration, or has no current report.

    Each problem of the LUN is shown once, with its next step. Add -v for all options, paths, guests and symptoms, and the further steps.

    If a node has no map for the LUN, or does not see it although other nodes do, the output says why. The exit status is 1 until
    the LUN is configured or has a map.

    With --users, each node is `in-use`, `no-users` or `unknown`, and the exit status is 0 for all three. A node is `unknown` if its answer
    is incomplete or takes more than 30 seconds, and always for a native NVMe namespace. The option needs write access and feature
    level 6.

    To show a native NVMe subsystem with its controllers and namespaces, specify its NQN, or a namespace's WWID or device (nvme0n1).
    """
    if users:
        show_users(console, wwid)
        return
    found: LunDetailsJson | SubsystemDetailsJson | ScanJson | None
    section: LunConfigJson | None
    found, health_error = _get_or_not_found(console, f"{LUNS_ROUTE}/{percent_encode(wwid)}")
    if found is not None and "nqn" in found:
        show_subsystem(console, found, found["namespace"] or wwid)
        return
    # `/v1/luns/scan` is a different endpoint, but `scan` may still be an alias.
    health = found if found is not None and "wwid" in found else None
    wwid = health["wwid"] if health is not None else wwid
    section, section_error = _get_or_not_found(console, section_path(WWIDS_ROUTE, wwid))
    if section is not None and section["wwid"] != wwid:
        wwid = section["wwid"]
        found, _ = _get_or_not_found(console, f"{LUNS_ROUTE}/{percent_encode(wwid)}")
        health = found if found is not None and "consumers" in found else None  # not an NVMe subsystem
    error = health_error or section_error
    if health is None and section is None and error is not None:
        if console.output not in ("json", "tsv"):
            _explain_missing_map(console, wwid)
        raise error
    show_lun(console, wwid, section, health)


def _explain_missing_map(console: Console, name: str) -> None:
    """Show a LUN that has only paths. The command still fails, because scripts use that to find the LUNs that they must add."""
    try:
        health: LunDetailsJson = console.get(f"{LUNS_ROUTE}/{percent_encode(name)}?unmapped")
    except ApiError:  # no node sees the LUN
        return
    if "wwid" in health:  # `/v1/luns/scan` is a different endpoint
        show_lun(console, health["wwid"], None, health)


@lun.command("add")
@click.argument("wwid", metavar="WWID...")
@click.argument("options", nargs=-1, metavar="[OPTION=VALUE]...")
@_alias_option
@_set_option
@write_options
@trial_options
@click.pass_obj
def add(console: Console, wwid: str, options: tuple[str, ...], alias: str | None, more: tuple[str, ...], write: WriteOptions) -> None:
    """Add LUNs to the configuration.

    Every node that sees the LUN creates a multipath map for it. Run `pathmesh lun scan` to list the LUNs that you can add.

    Several LUNs are added in one change and get the same options. If one LUN is rejected, none is added. To give each LUN an alias, import
    a table with `pathmesh config import`.

    \b
    Examples:
      pathmesh lun add 3624a9370e92ace0b12e941bf000cb4d5 --alias vmpool-a
      pathmesh lun add 3624a9370e92ace0b12e941bf000cb4d5 no-path-retry=18 expected-paths=8 --reason "ticket 4711"
      pathmesh lun add 3624a9370e92ace0b12e941bf000cb4d5 3624a9370e92ace0b12e941bf000cb4d6
    """
    others = _further_luns(console, options)
    values = _option_values(more + tuple(word for word in options if word not in others), alias)
    if others and "alias" in values:
        raise CliUsageError("an alias can name only one LUN. Add the LUNs one at a time, or import a table with `pathmesh config import`")
    client, luns = console.client(), {"more_wwids": others} if others else {}
    with hint_if_exists("pathmesh lun set"):
        answer = write.send(client, "POST", WWIDS_ROUTE, digest_for(client, write), wwid=wwid, options=values, **luns)
    finish_change(console, answer)


def _option_values(assignments: tuple[str, ...], alias: str | None, unset_command: tuple[str, ...] = ()) -> dict[str, str]:
    values = parse_assignments(assignments, unset_command)
    if alias is not None:
        if "alias" in values:
            raise CliUsageError("the alias is specified twice")
        values["alias"] = alias
    return values


def _further_luns(console: Console, words: Sequence[str]) -> list[str]:
    """Return the arguments that are LUNs. Almost any word is a valid WWID, but a stray alias or option must not become a LUN."""
    from apply.options.wwid import is_device_name
    from apply.options.wwid_notations import resembles_wwid

    bare = [word for word in words if "=" not in word]
    unclear = {word for word in bare if not (resembles_wwid(word) or is_device_name(word))}
    if any(len(word) >= _MIN_VENDOR_WWID_CHARS for word in unclear):
        unclear -= {entry["wwid"] for entry in (*console.get(f"{LUNS_ROUTE}/scan")["luns"], *console.get(WWIDS_ROUTE)["wwids"])}
    for word in bare:
        if word in unclear:
            raise CliUsageError(f"{word!r} is not in the form OPTION=VALUE, and is not a WWID")
    return bare


@lun.command("set")
@click.argument("wwid")
@click.argument("options", nargs=-1, metavar="[OPTION=VALUE]...")
@_alias_option
@_set_option
@write_options
@trial_options
@click.pass_obj
def set_options(
    console: Console, wwid: str, options: tuple[str, ...], alias: str | None, more: tuple[str, ...], write: WriteOptions
) -> None:
    """Set options of a LUN.

    Specify the LUN by its WWID or alias. Options that you do not specify are kept.

    \b
    Example:
      pathmesh lun set 3624a9370e92ace0b12e941bf000cb4d5 no-path-retry=18 comment="VM pool A"
    """
    values = _option_values(more + options, alias, ("lun", "unset", wwid))
    if not values:
        raise CliUsageError("nothing to do: specify OPTION=VALUE or --alias")
    _patch_lun(console, wwid, write, values, [])


@lun.command("unset")
@click.argument("wwid")
@click.argument("options", nargs=-1, required=True, metavar="OPTION...")
@write_options
@trial_options
@click.pass_obj
def unset_options(console: Console, wwid: str, options: tuple[str, ...], write: WriteOptions) -> None:
    """Remove options from a LUN.

    Specify the LUN by its WWID or alias. The default values of the removed options apply again.
    """
    _patch_lun(console, wwid, write, {}, [canonical_option_name(name) for name in options])


@lun.command("rm")
@click.argument("wwids", nargs=-1, required=True, metavar="WWID...")
@write_options
@trial_options
@click.pass_obj
def remove(console: Console, wwids: tuple[str, ...], write: WriteOptions) -> None:
    """Remove LUNs from the configuration.

    Specify each LUN by its WWID or alias. If one LUN cannot be removed, none is removed.

    If a map is in use on a node, its removal is postponed until it is no longer in use.
    """
    client = console.client()
    resolved, digest = _resolve_aliases(client, write, wwids)
    changes = [{"key": f"wwid/{wwid}", "remove": True} for wwid in dict.fromkeys(resolved)]
    answer: WriteJson = preview_and_write(
        console, write, lambda write: write.send(client, "POST", EDITS_ROUTE, digest, changes=changes), ask=False
    )
    finish_change(console, answer)


@lun.command("scan")
@click.pass_obj
def scan(console: Console) -> None:
    """List the unconfigured LUNs that the nodes already see.

    This command only lists the LUNs that the hosts already see. To scan the SAN for new LUNs, run `pathmesh lun rescan`.

    A host's internal disks are marked `local`. Such disks can have the same WWID on several hosts, although they are not shared.
    A LUN is marked `retired` if a scan has found it again after `pathmesh lun retire`.

    For each LUN with several paths and no map, the reason and the next step follow. That includes blacklisted LUNs.
    For a node that sees no SAN LUN, the output says how far each port gets: link, target, login or LUN.
    """
    body: ScanJson = console.get(f"{LUNS_ROUTE}/scan")
    if console.output == "json":
        console.json(body)
        return
    rows: list[list[TableCell]] = []
    for entry in body["luns"]:
        nodes = entry["nodes"]
        paths = [f"{name}:{report['paths']}" for name, report in sorted(nodes.items())]
        rows.append(
            [
                entry["wwid"],
                format_value(str(entry["vendor"] or "").strip()),
                format_value(str(entry["product"] or "").strip()),
                format_size(entry["size_bytes"]),
                FormattedValue(", ".join(paths), ",".join(paths)),
                "retired" if entry.get("retired") else "local" if entry.get("local") else "",
            ]
        )
    no_map = [entry for entry in body.get("no_map", ()) if entry["causes"] != ["retired"]]
    empty = "multipathd lists no LUN that is not configured" if no_map else "no node reports a LUN that is not configured"
    if any("blacklist" in entry["causes"] for entry in no_map):
        empty = "the blacklist hides LUNs from multipathd, which are listed under NO MAP"
    gaps = body.get("without_luns", [])
    console.table(("WWID", "VENDOR", "PRODUCT", "SIZE", "PATHS PER NODE", "DISK"), rows, empty=empty)
    if console.output != "tsv":
        console.lines([*no_map_lines(console, no_map, with_wwids=True), *port_gap_lines(console, gaps)])
    retired = [entry["wwid"] for entry in body["luns"] if entry.get("retired")]
    if console.output != "tsv" and retired:
        hint = "A retired LUN is back. Run `pathmesh lun retire WWID` again, and follow its advice on unmapping."
        console.info(fill_if_unique(hint, "WWID", retired))


lun.add_command(accept)
lun.add_command(accept_adapter)
lun.add_command(accept_size)
lun.add_command(confirm_disk)


def _get_or_not_found(console: Console, path: str) -> tuple[Any, ApiError | None]:
    """Send a GET request. Return the body and None, or None and the error if the status is 404."""
    try:
        return console.get(path), None
    except ApiError as error:
        if error.status != 404:
            raise
        return None, error


def _patch_lun(console: Console, wwid: str, write: WriteOptions, to_set: dict[str, str], to_delete: list[str]) -> None:
    client = console.client()
    (resolved,), digest = _resolve_aliases(client, write, [wwid])
    finish_change(console, write.send(client, "PATCH", section_path(WWIDS_ROUTE, resolved), digest, set=to_set, delete=to_delete))


def _resolve_aliases(client: AgentClient, write: WriteOptions, names: Sequence[str]) -> tuple[list[str], str]:
    """Resolve aliases to WWIDs. Return the WWIDs and the digest for the write: the given one, or else that of the state just read.

    Any other name is passed through for the agent to resolve or reject. Raises `PathmeshError` if several LUNs have the alias.
    """
    body: LunConfigsJson = client.get(WWIDS_ROUTE)
    allow_listed = {entry["wwid"] for entry in body["wwids"]}
    wwids = []
    for name in names:
        matches = [name] if name in allow_listed else [e["wwid"] for e in body["wwids"] if e["options"].get("alias") == name]
        if len(matches) > 1:
            raise PathmeshError(
                f"{name} is the alias of {' and '.join(matches)}", code="ambiguous-alias", hint="Specify the LUN by its WWID"
            )
        wwids.append(matches[0] if matches else name)
    return wwids, resolve_digest(write, lambda: body["digest"])


def _is_disabled(options: Mapping[str, str]) -> bool:
    return options.get("disable", "0").lower() not in ("0", "no", "false", "off")
