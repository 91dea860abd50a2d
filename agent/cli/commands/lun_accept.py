"""The `pathmesh lun` commands that accept a change as intended: lost paths, a replaced adapter, serial numbers and a smaller size."""

from typing import TYPE_CHECKING, Any

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.client import LUNS_ROUTE, percent_encode
from agent.cli.param_types import Duration
from agent.cli.screens.path_lists import path_list
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import FormattedValue, format_size, format_value
from agent.cli.writes import WriteOptions, checked_client, is_interactive, write_options
from store.errors import abbreviate_list

if TYPE_CHECKING:
    from agent.responses.luns import AcceptedAdapterJson, AcceptedPathsJson, AcceptedSizeJson, ConfirmedDiskJson

ACCEPT_ADAPTER_ROUTE = "/v1/adapters/accept"


@click.command("accept", cls=Command)
@click.argument("wwids", nargs=-1, metavar="WWID")
@click.option("--node", "nodes", multiple=True, metavar="N", help="Accept the paths only on node N. Can be repeated.")
@click.option("--expires", type=Duration(), metavar="D", help="Expect the lost paths again after this time, for example 7d.")
@write_options
@click.pass_obj
def accept(console: Console, wwids: tuple[str, ...], nodes: tuple[str, ...], expires: int | None, write: WriteOptions) -> None:
    """Accept a LUN's current paths as the expected paths.

    Use this command after you have removed paths on purpose. Pathmesh then stops expecting the lost paths. A failed path that is still
    present remains expected. The change is permanent unless you specify --expires. If you have replaced an adapter, use `pathmesh lun
    accept-adapter`, which handles all LUNs of a node.

    The acceptance also clears `no-optimized`, for example at the far site of a stretched array. A number in `expected-paths` stays in
    effect. An iSCSI portal that you configure later is not reported as missing until the node has learned another path.

    The command is rejected for a node whose current state is unknown, and for a node that has paths but no usable path. Without --node, it
    skips nodes whose state is unknown and nodes that have no path at all. To accept that a node has lost the whole LUN, specify that node
    with --node.

    The LUN does not have to be configured. Specify such a LUN by its map name or WWID. If its map has vanished, the command accepts that.

    For a native NVMe subsystem, specify its NQN as shown by `pathmesh lun ls`. The paths of a subsystem are its controllers. Lost
    namespaces are accepted too. To accept the loss of only one namespace, specify the WWID of that namespace.

    \b
    Examples:
      pathmesh lun accept 3624a9370e92ace0b12e941bf000cb4d5 --node n3 --reason "switch B was removed"
      pathmesh lun accept nqn.2010-06.com.purestorage:flasharray.1 --expires 7d --reason "port 2 is being replaced"
    """
    if len(wwids) != 1:
        where = abbreviate_list(nodes, 3) if nodes else "the affected node"
        raise CliUsageError(
            f"specify exactly one LUN. To accept all LUNs after replacing an adapter, run `pathmesh lun accept-adapter` on {where}"
        )
    path = f"{LUNS_ROUTE}/{percent_encode(wwids[0])}/accept"
    answer: AcceptedPathsJson = write.send(checked_client(console, write), "POST", path, nodes=list(nodes) or None, expires_seconds=expires)
    if console.output == "json":
        console.json(answer)
        return
    rows = [
        [
            entry["node"],
            str(len(entry["paths"])),
            path_list(console, answer, entry["paths"]),
            path_list(console, answer, entry["given_up"]),
        ]
        for entry in answer["accepted"]
    ]
    namespaces = answer.get("namespaces") or ()
    console.table(("NODE", "PATHS", "EXPECTED NOW", "NO LONGER EXPECTED"), rows, empty="" if namespaces else "nothing to accept")
    for lost in namespaces:
        for name in lost["given_up"]:
            console.info(f"{lost['node']}: no longer expected: namespace {name.replace(' ', ' through ', 1)}")
        if lost["remaining"]:
            console.info(f"{lost['node']} has lost {lost['remaining']} more namespaces. Run the command again to accept them.")
    for entry in answer["accepted"]:
        if entry.get("warning"):
            console.warn(f"{entry['node']}: {entry['warning']}")
        if entry.get("still_expected"):
            console.info(f"The LUN is still expected on {entry['node']}, so it is still reported as missing. {entry.get('hint')}")
    for skipped in answer["left_out"]:
        console.info(f"{skipped['node']}: skipped ({skipped['code']})")
    if write.dry_run:
        console.info("dry run: nothing was written")
    elif answer["edit"] is None:
        console.info("nothing to change")


@click.command("accept-adapter", cls=Command)
@write_options
@click.pass_obj
def accept_adapter(console: Console, write: WriteOptions) -> None:
    """Accept the new paths after replacing an adapter.

    Run this command on the node whose adapter you replaced. Pathmesh permanently stops expecting paths through ports that the node no
    longer has. The command first lists the paths of each LUN. On a terminal, it asks for confirmation.

    A LUN is skipped if it has fewer new, usable paths than the paths that they replace, or if the change would hide another problem.
    A new path must use a new port, and have appeared after the loss. Paths that are lost or failed for another reason remain expected.
    That includes paths through a port that only has no link.

    \b
    Example:
      pathmesh lun accept-adapter --reason "new HBA in slot 2"
    """
    answer: AcceptedAdapterJson = preview_write(console, ACCEPT_ADAPTER_ROUTE, write)
    if console.output != "json":
        rows = [
            [
                entry["wwid"],
                format_value(entry["alias"]),
                path_list(console, answer, entry["given_up"]),
                path_list(console, answer, entry["new"]),
            ]
            for entry in answer["accepted"]
        ]
        console.table(("WWID", "ALIAS", "NO LONGER EXPECTED", FormattedValue("REPLACED BY", "in_their_place")), rows)
        for entry in answer["left_out"]:
            console.warn(f"{entry['alias'] or entry['wwid']} is skipped: {entry['message']}")
    question = f"Permanently stop expecting these paths of {answer['node']}?"
    if not answer["accepted"]:
        console.info(
            "nothing to change" + ("" if answer["left_out"] else f": {answer['node']} still has the ports of all its expected paths")
        )
    elif written := confirm_and_write(console, ACCEPT_ADAPTER_ROUTE, write, question, shown=answer["shown"]):
        answer = written
        console.info(f"{answer['node']} no longer expects these paths")
    if console.output == "json":
        console.json({**answer, "dry_run": write.dry_run})


@click.command("confirm-disk", cls=Command)
@click.argument("wwid")
@write_options
@click.pass_obj
def confirm_disk(console: Console, wwid: str, write: WriteOptions) -> None:
    """Confirm that a LUN's paths lead to the same disk.

    Use this command if the paths of a LUN report different serial numbers or product names. For example, some arrays report one serial
    number per controller.

    Warning: Before you confirm, verify on the array that only one LUN has this WWID.

    The command first shows the reported values. On a terminal, it asks for confirmation. The confirmation applies on all nodes, but only to
    this LUN and these values. A new serial number raises the error again.

    \b
    Example:
      pathmesh lun confirm-disk vmpool-a --reason "one serial number per controller"
    """
    path = f"{LUNS_ROUTE}/{percent_encode(wwid)}/confirm-disk"
    answer: ConfirmedDiskJson = preview_write(console, path, write)
    if console.output != "json":
        rows = [[node, *(format_value(disk[key]) for key in ("vendors", "products", "serials"))] for node, disk in answer["nodes"].items()]
        console.table(("NODE", "VENDOR", "PRODUCT", "SERIAL NUMBERS"), rows)
    question = "If these are different disks, using the LUN corrupts data. Confirm that they are one disk?"
    if written := confirm_and_write(console, path, write, question, shown=answer["shown"]):
        answer = written
        console.info(f"Confirmed that {answer['alias'] or answer['wwid']} is one disk.")
    if console.output == "json":
        console.json(answer)


@click.command("accept-size", cls=Command)
@click.argument("wwid")
@write_options
@click.pass_obj
def accept_size(console: Console, wwid: str, write: WriteOptions) -> None:
    """Accept the size of a LUN that you have shrunk.

    The command first shows the new size. On a terminal, it asks for confirmation.

    The change applies on all nodes, but does not resize any map. Each node reports the error until its map has the new size.

    \b
    Example:
      pathmesh lun accept-size vmpool-a --reason "recreated with 40 GiB"
    """
    path = f"{LUNS_ROUTE}/{percent_encode(wwid)}/accept-size"
    answer: AcceptedSizeJson = preview_write(console, path, write)
    if console.output != "json":
        rows = [[node, format_size(size), format_size(answer["size_bytes"])] for node, size in answer["map_sizes"].items()]
        console.table(("NODE", "MAP SIZE", "NEW SIZE"), rows)
    question = "Any data beyond the new size is lost. Accept the new size?"
    if written := confirm_and_write(console, path, write, question, size_bytes=answer["size_bytes"]):
        answer = written
        console.info(f"Accepted {format_size(answer['size_bytes'])} as the size of {answer['alias'] or answer['wwid']}.")
        if larger := [node for node, size in answer["map_sizes"].items() if size > answer["size_bytes"]]:
            console.info(
                f"The map still has the former size on {', '.join(larger)}. Rescan its paths there and resize it; `pathmesh status` shows"
                " the command. Until then the error remains, and configuration changes may wait on these nodes."
            )
    if console.output == "json":
        console.json(answer)


def preview_write(console: Console, path: str, write: WriteOptions, **content: object) -> Any:
    """Send a dry run of a write, and return the response."""
    return write.as_dry_run().send(checked_client(console, write), "POST", path, **content)


def confirm_and_write(console: Console, path: str, write: WriteOptions, question: str, **shown: object) -> Any:
    """Ask for confirmation on a terminal, and write. Return the response, or None in a dry run.

    `shown` is a field of the preview. It is sent back with the write, so that the agent accepts only what the user has seen.
    """
    if write.dry_run:
        console.info("dry run: nothing was written")
        return None
    if console.output != "json" and is_interactive():
        click.confirm(question, abort=True, err=True)
    return write.send(console.client(), "POST", path, **shown)
