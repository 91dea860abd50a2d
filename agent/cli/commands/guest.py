"""The `pathmesh guest` commands, which show the storage of virtual machines and containers."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import click

from agent.base.shared_texts import SharedText
from agent.cli.base import CliUsageError, CommandGroup
from agent.cli.client import percent_encode
from agent.cli.commands.incidents.options import selection_query
from agent.cli.commands.incidents.text import print_incidents
from agent.cli.screens.layout import wrap_lines
from agent.cli.screens.status_problems import brief_problem_lines
from agent.cli.selection import lun_option, node_option, select
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import MISSING, ColouredCell, FormattedValue, TableCell, format_value, printable_line, state_cell
from agent.cluster.diagnosis.impact.text import guest_label
from store.errors import abbreviate_list
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.guests import GuestDetailsJson, GuestDiskJson, GuestListJson, GuestSummaryJson
    from agent.responses.incidents import IncidentsJson

GUESTS_ROUTE = "/v1/guests"
_RECENT = "7d"
_MAX_INCIDENTS, _MAX_PERIODS = 5, 3
_ANSWERS = {"yes": ColouredCell("yes", "healthy"), "no": ColouredCell("no", "failed")}
_CANNOT_TELL = ColouredCell("cannot tell", "unknown")


@click.group(cls=CommandGroup)
def guest() -> None:
    """Show the LUNs of virtual machines and containers."""


@guest.command("ls")
@node_option("Show only the guests on node N.")
@lun_option("Show only the guests that use this LUN.")
@click.pass_obj
def list_guests(console: Console, node: str | None, lun: str | None) -> None:
    """List the running guests that use a LUN.

    HEALTHY ELSEWHERE lists the other nodes on which all LUNs of the guest are known to be healthy.
    """
    body: GuestListJson = console.get(GUESTS_ROUTE)
    selection = select(console, node, lun)
    body["guests"] = [entry for entry in body["guests"] if selection.includes([entry["node"]], entry["luns"])]
    if console.output == "json":
        console.json(body)
        return
    header = ("ID", "NAME", "TYPE", "NODE", "STATE", "LUNS", FormattedValue("HEALTHY ELSEWHERE", "HEALTHY ON"))
    empty = SharedText.NO_GUEST_MATCHES if selection.is_active else SharedText.NO_GUEST
    console.table(header, [_guest_row(entry) for entry in body["guests"]], empty=empty)
    for gap in body["gaps"]:
        console.warn(f"the list may be incomplete: {gap['message']}")


@guest.command("show")
@click.argument("guest")
@click.option("--node", metavar="N", help="Select the guest on node N, if several have this ID or name.")
@click.pass_obj
def show(console: Console, guest: str, node: str | None) -> None:
    """Show a guest's LUNs, paths, problems and incidents of the last week.

    Specify the guest by its ID or name. Before a migration, check on which other nodes its LUNs are healthy.

    The answer is yes if the guest's LUNs, the rest of their volume groups, and all LUNs whose guests are not fully known are healthy there.
    It is no if a LUN of the guest or of its groups has a problem there, or the node is in maintenance. Otherwise, Pathmesh cannot tell.

    Each problem is shown once, with its next step. Add -v for the symptoms and the further steps.

    \b
    Example:
      pathmesh guest show 102
    """
    if not guest.strip() or "/" in guest:
        raise CliUsageError(f"{guest!r} is not the ID or name of a guest")
    body: GuestDetailsJson = console.get(f"{GUESTS_ROUTE}/{percent_encode(guest)}", {"node": node})
    name = str(body["id"] or body["name"])
    selection = {"guest": name, "since": _RECENT}
    recent: IncidentsJson = console.get("/v1/incidents", {**selection_query(selection), "limit": str(_MAX_INCIDENTS)})
    if console.output == "json":
        console.json({**body, "recent": recent})
        return
    if console.output == "tsv":
        console.table(("kind", "name", "state", "detail"), list(_records(body, recent)))
    else:
        console.lines([*_guest_lines(console, body), ""])
        print_incidents(console, recent, _MAX_PERIODS)
    if recent["omitted"]:
        command = shell_command("pathmesh", "incidents", "--guest", name)
        console.info(f"earlier incidents are not shown ({recent['omitted']}): run `{command}`")
    for gap in body["gaps"]:
        console.warn(f"{SharedText.FURTHER_LUNS} {gap['message']}")


def _guest_row(entry: "GuestSummaryJson") -> list[TableCell]:
    return [
        format_value(entry["id"]),
        format_value(entry["name"]),
        entry["type"],
        entry["node"],
        state_cell(entry["state"]),
        FormattedValue(abbreviate_list(entry["lun_names"], 3), ",".join(entry["luns"])),
        FormattedValue(abbreviate_list(entry["healthy_on"], 4) or MISSING, ",".join(entry["healthy_on"])),
    ]


def _records(body: "GuestDetailsJson", recent: "IncidentsJson") -> Iterator[tuple[str, str, str, str]]:
    yield "guest", str(body["id"] or body["name"]), body["state"], body["node"]
    for disk in body["disks"]:
        yield "lun", disk["wwid"], disk["state"], disk["name"]
        for path in disk["paths"]:
            yield "path", path["id"], path["state"], disk["wwid"]
    for volume in body["volumes"]:
        yield "volume", volume, "active", ""
    for finding in body["findings"]:
        yield "problem", finding["code"], finding["severity"], finding["message"]
    for target in body["targets"]:
        yield "target", target["node"], target["answer"], "; ".join(target["reasons"])
    for incident in recent["incidents"]:
        yield "incident", incident["id"], incident["severity"], incident["what"]
    for period in recent["unobserved"]:
        yield "unobserved", f"{period['start'] or ''}/{period['end'] or ''}", period["reason"], period["message"]


def _guest_lines(console: Console, body: "GuestDetailsJson") -> Iterator[str]:
    title = printable_line(f"{guest_label(body)} {'on' if body['current'] else 'last seen on'} {body['node']}")
    yield f"{console.paint(title, 'bold')}  {console.paint(body['state'], body['state'])}"
    yield ""
    rows = [row for disk in body["disks"] for row in _disk_rows(disk)]
    yield from console.table_lines(("LUN", "STATE", "PATHS", "DISK ON", "STORAGE"), rows)
    if body["volumes"]:
        yield from wrap_lines(console, ["", printable_line(f"volumes: {', '.join(body['volumes'])}")])
    if body["problems"] and not console.verbose:
        yield from ("", *brief_problem_lines(console, body["problems"]))
    elif body["findings"]:  # the status lists no problems for a node in maintenance
        yield from ("", *wrap_lines(console, console.finding_lines(body["findings"])))
    if body["targets"]:
        rows = [
            [item["node"], _ANSWERS.get(item["answer"], _CANNOT_TELL), "; ".join(item["reasons"]) or MISSING] for item in body["targets"]
        ]
        yield ""
        yield from wrap_lines(console, [*console.table_lines(("OTHER NODE", "LUNS HEALTHY", "REASON"), rows), body["scope"]])


def _disk_rows(disk: "GuestDiskJson") -> Iterator[list[TableCell]]:
    """Yield the row of a LUN, and an indented row for each of its paths."""
    layers = [f"volume group {name}" for name in disk["volume_groups"]]
    if disk["device"]:
        layers.append(f"{disk['device']} without multipath")
    counts = "/".join(str(count) for count in (disk["usable_paths"], disk["expected_paths"]) if count is not None)
    yield [disk["name"], state_cell(disk["state"]), counts or MISSING, ", ".join(layers) or "the map", format_value(disk["storages"])]
    for path in disk["paths"]:
        yield [f"  {path['name']}", state_cell(path["state"]), "", "", ""]
