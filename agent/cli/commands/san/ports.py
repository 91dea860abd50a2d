"""The `pathmesh san` commands that change what the cluster knows about ports: `label` and `forget`."""

from collections import defaultdict
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.commands.lun_accept import confirm_and_write, preview_write
from agent.cli.screens.path_lists import path_list
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_value
from agent.cli.writes import WriteOptions, checked_client, write_options
from store.errors import abbreviate_list
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.san import ForgottenPortsJson, LabelChangeJson, LabelsJson, PortLunJson

LABELS_ROUTE = "/v1/san/labels"
FORGET_ROUTE = "/v1/san/forget"
_FIELDS = ("name", "controller", "fabric", "array")


@click.command("label", cls=Command)
@click.argument("ports", nargs=-1, metavar="PORT...")
@click.option("--name", metavar="N", help="Show the port under this name.")
@click.option("--controller", metavar="C", help="Assign the array ports to this controller.")
@click.option("--fabric", metavar="F", help="Assign the ports to this fabric.")
@click.option("--array", metavar="NAME", help="Name the array of these ports. Ports with the same name are on one array.")
@click.option("--export", is_flag=True, help="Print all labels as commands that set them again.")
@write_options
@click.pass_obj
def label(console: Console, /, ports: tuple[str, ...], export: bool, write: WriteOptions, **options: str | None) -> None:
    """Name ports, controllers, fabrics and arrays.

    Specify each port by its WWPN, address or name, as shown by `pathmesh san ls`. Labels apply on all nodes and change no host. An empty
    value removes a label. Labels have a history, and you can revert a change. `pathmesh config apply` leaves them alone.

    If a rule has identified a controller, a label on one of its ports renames all of it. One labelled port also names its whole array. To
    split ports that share LUNs into two arrays, label all of them. To rename an array, specify its name as PORT. If two arrays have a
    controller with the same label, these are called NAME@ARRAY, and controller:NAME means both.

    Warning: `pathmesh san ok-to-stop` trusts the labels. Check each port's controller on the array before you label it.

    \b
    Examples:
      pathmesh san label 10.0.1.1 10.0.2.1 --controller ctrl-A
      pathmesh san label 52:4a:93:70:00:bb:02:00 --name ctrl-A/0 --fabric blue
      pathmesh san label 10.0.1.1 --array site-1
      pathmesh san label ctrl-A/0 --fabric ''
    """
    given = {field: text for field, text in options.items() if text is not None}
    if export:
        if ports or given:
            raise CliUsageError("--export prints all labels, and cannot be combined with ports or labels")
        _export(console)
        return
    if not ports or not given:
        raise CliUsageError("specify at least one port, and --name, --controller, --fabric or --array")
    answer: LabelChangeJson = write.send(checked_client(console, write), "POST", LABELS_ROUTE, ports=list(ports), **given)
    for warning in answer["warnings"]:
        console.warn(warning)
    if console.output == "json":
        console.json(answer)
        return
    fields = _FIELDS if "array" in given else _FIELDS[:-1]  # the TSV of the other options keeps its columns
    rows = [[entry["port"], *(format_value(entry.get(field)) for field in fields)] for entry in answer["labels"]]
    console.table(("PORT", *map(str.upper, fields)), rows, empty="nothing to change")
    if write.dry_run:
        console.info("dry run: nothing was written")


def _export(console: Console) -> None:
    answer: LabelsJson = console.client().get(LABELS_ROUTE)
    if console.output == "json":
        console.json(answer)
        return
    for entry in answer["labels"]:
        options = [word for field in _FIELDS if entry.get(field) for word in (f"--{field}", entry.get(field))]
        console.lines([shell_command("pathmesh", "san", "label", entry["port"], *options)])


@click.command("forget", cls=Command)
@click.argument("ports", nargs=-1, required=True, metavar="PORT...")
@write_options
@click.pass_obj
def forget(console: Console, ports: tuple[str, ...], write: WriteOptions) -> None:
    """Stop expecting the paths to a retired array port.

    The change is permanent. It applies to all LUNs on all nodes, including maps that are not configured. The command first lists the
    paths. On a terminal, it asks for confirmation.

    The command is rejected while a path to the port works. A node whose state is unknown is skipped. Paths that are lost for another
    reason remain expected.

    A LUN is skipped if it has no usable path, failed paths to the port, or a temporary acceptance. It is also skipped if the change would
    hide another problem, such as a single path or the lack of an optimized path. If its paths are correct, use `pathmesh lun accept`.

    \b
    Example:
      pathmesh san forget 52:4a:93:70:00:bb:02:01 --reason "port moved to replication"
    """
    answer: ForgottenPortsJson = preview_write(console, FORGET_ROUTE, write, ports=list(ports))
    names = abbreviate_list(answer["ports"], 4)
    if console.output != "json":
        _print_preview(console, answer)
    if not answer["accepted"]:
        is_complete = not answer["left_out"] and not answer["unknown_nodes"]
        console.info("nothing to change" + (f": no node expects a path to {names}" if is_complete else ""))
    elif written := confirm_and_write(
        console, FORGET_ROUTE, write, "Permanently stop expecting these paths?", ports=answer["ports"], shown=answer["shown"]
    ):
        answer = written
        console.info(f"The listed paths to {names} are no longer expected.")
    if console.output == "json":
        console.json({**answer, "dry_run": write.dry_run})


def _print_preview(console: Console, answer: "ForgottenPortsJson") -> None:
    """Print the changes, with one line for all LUNs of a node that have the same change."""
    rows = [
        [node, str(len(luns)), abbreviate_list(luns, 3), path_list(console, answer, given_up)]
        for (node, given_up), luns in _grouped(answer["accepted"], "given_up").items()
    ]
    console.table(("NODE", "LUNS", "NAMES", "NO LONGER EXPECTED"), rows)
    for (node, warning), luns in _grouped(answer["accepted"], "warning").items():
        console.warn(f"{abbreviate_list(luns, 3)} on {node}: {warning}")
    for (node, message), luns in _grouped(answer["left_out"], "message").items():
        console.warn(f"skipped {abbreviate_list(luns, 3)} on {node}: {message}")
    for node in answer["unknown_nodes"]:
        console.warn(f"skipped {node}: its current paths are unknown. Repeat the command when the node reports them again")


def _grouped(entries: "Iterable[PortLunJson]", field: str) -> dict[tuple[str, Any], list[str]]:
    """Return the names of the LUNs by node and by their value of `field`. Entries without a value are omitted."""
    groups: dict[tuple[str, Any], list[str]] = defaultdict(list)
    for entry in entries:
        if value := entry.get(field):
            groups[entry["node"], tuple(value) if isinstance(value, list) else value].append(entry["alias"] or entry["wwid"])
    return groups
