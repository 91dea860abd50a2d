"""The `pathmesh lun confirm-disk` and `accept-size` commands, which clear a "data at risk" error."""

from collections.abc import Callable
from typing import Any

import click

from agent.cli.base import Command
from agent.cli.client import percent_encode
from agent.cli.console import Console
from agent.cli.output import format_size, format_value
from agent.cli.writes import WriteOptions, check_digest, is_interactive, write_options

_ResponseBody = dict[str, Any]


@click.command("confirm-disk", cls=Command)
@click.argument("wwid")
@write_options
@click.pass_obj
def confirm_disk(console: Console, wwid: str, write: WriteOptions) -> None:
    """Confirm that a LUN is one disk although its paths report different serial numbers or product names.

    Some arrays report one serial number per controller. Verify on the array that only one LUN has this WWID before you confirm.
    The command shows the values and asks at a terminal. It applies to all nodes, and only to this LUN and the values shown:
    a new serial number raises the error again.

    \b
    Example:
      pathmesh lun confirm-disk vmpool-a --reason "one serial number per controller"
    """

    def show(answer: _ResponseBody) -> None:
        rows = [[node, *(format_value(disk[key]) for key in ("vendors", "products", "serials"))] for node, disk in answer["nodes"].items()]
        console.table(("NODE", "VENDOR", "PRODUCT", "SERIAL NUMBERS"), rows)

    question = "If these are different disks, using the LUN corrupts data. Confirm that they are one disk?"
    if answer := _preview_and_write(console, f"{percent_encode(wwid)}/confirm-disk", write, show, question, "shown"):
        console.info(f"Confirmed that {answer['wwid']} is one disk.")


@click.command("accept-size", cls=Command)
@click.argument("wwid")
@write_options
@click.pass_obj
def accept_size(console: Console, wwid: str, write: WriteOptions) -> None:
    """Accept the smaller size of a LUN that was shrunk on purpose.

    The command shows the size and asks at a terminal. It applies to all nodes, and it resizes no map: a node reports the error until
    its map has the new size.

    \b
    Example:
      pathmesh lun accept-size vmpool-a --reason "recreated with 40 GiB"
    """

    def show(answer: _ResponseBody) -> None:
        rows = [[node, format_size(size), format_size(answer["size_bytes"])] for node, size in answer["map_sizes"].items()]
        console.table(("NODE", "MAP SIZE", "NEW SIZE"), rows)

    question = "Any data beyond the new size is lost. Accept the new size?"
    if answer := _preview_and_write(console, f"{percent_encode(wwid)}/accept-size", write, show, question, "size_bytes"):
        console.info(f"Accepted {format_size(answer['size_bytes'])} as the size of {answer['wwid']}.")
        if larger := [node for node, size in answer["map_sizes"].items() if size > answer["size_bytes"]]:
            console.info(
                f"The map still has the former size on {', '.join(larger)}. Rescan its paths there and resize it; `pathmesh status` shows"
                " the command. Until then the error remains, and configuration changes may wait on these nodes."
            )


def _preview_and_write(
    console: Console, route: str, write: WriteOptions, show: Callable[[_ResponseBody], None], question: str, guard: str
) -> _ResponseBody:
    """Show a dry run, ask for confirmation, and write. Return the response, or an empty one after a dry run.

    The field `guard` of the dry run's response is sent back with the write, so that the agent accepts only what was shown.
    """
    client, path = console.client(), f"/v1/luns/{route}"
    check_digest(client, write)
    answer: _ResponseBody = client.request("POST", path, query={"dry_run": "true"}, body=write.body()).json()
    if console.output != "json":
        show(answer)
    if write.dry_run:
        console.info("dry run: nothing was written")
    else:
        if console.output != "json" and is_interactive():
            click.confirm(question, abort=True, err=True)
        answer = client.request("POST", path, body=write.body(**{guard: answer[guard]})).json()
    if console.output == "json":
        console.json(answer)
    return {} if write.dry_run else answer
