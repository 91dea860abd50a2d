"""The `pathmesh demo` commands."""

import sys
from pathlib import Path

import click

from agent.cli.base import CliUsageError, CommandGroup
from agent.cli.running_demo import DIRECTORY_VARIABLE, find_demo
from agent.cli.terminal.console import Console
from store.errors import PathmeshError
from store.shell import shell_command

_DIRECTORY = click.Path(path_type=Path)


@click.group(cls=CommandGroup, invoke_without_command=True)
@click.option("--san", "setup", default="", metavar="NAME", help="Simulate a specific array, such as me5-iscsi or ibm-fc.")
@click.option("--nodes", default=3, show_default=True, metavar="N", help="The number of nodes.")
@click.option(
    "--dir", "chosen", type=_DIRECTORY, metavar="DIR", envvar=DIRECTORY_VARIABLE, help="An empty directory. Default: a temporary one."
)
@click.option("--keep", is_flag=True, help="Keep the files when the demo ends.")
@click.pass_context
def demo(ctx: click.Context, setup: str, nodes: int, chosen: Path | None, keep: bool) -> None:
    """Try Pathmesh on a simulated SAN.

    The demo runs until you press Ctrl-C. It needs no root, and does not touch this host's storage or agent.

    Use `pathmesh --demo COMMAND` to query it. If several demos are running, set PATHMESH_DEMO_DIR to the directory of one.

    \b
    Example:
      pathmesh demo
    """
    if ctx.invoked_subcommand is not None:
        return
    from subprocess import TimeoutExpired

    from agent.demo.directory import demo_directory
    from agent.demo.nodes import NotReached
    from agent.demo.run import invalid_option, run_demo
    from agent.demo.stop_signals import record_stop_signals

    if message := invalid_option(setup, nodes):
        raise CliUsageError(message, ctx)
    # The nodes start as this process did. The program in PATH may belong to another installation.
    program = (sys.executable, *sys.orig_argv[1 : len(sys.orig_argv) - len(sys.argv) + 1])
    record_stop_signals()
    try:
        with demo_directory(chosen, nodes, keep=keep) as directory:
            run_demo(directory, nodes, setup, program)
    except (NotReached, OSError, TimeoutExpired) as error:
        raise PathmeshError(f"the demo cannot start: {error}") from None


def _add_action(action: str, summary: str, metavar: str, example: str) -> None:
    """Add a command that changes the SAN. `metavar` describes its arguments, which are optional if they are in brackets."""

    @demo.command(action, help=f"{summary}\n\n\b\nExample:\n  {shell_command('pathmesh', 'demo', action, *example.split())}")
    @click.option("--dir", "chosen", type=_DIRECTORY, metavar="DIR", help="The demo's directory, if several are running.")
    @click.pass_context
    def command(ctx: click.Context, chosen: Path | None, targets: tuple[str, ...] = ()) -> None:
        from agent.demo.changes import change_san

        assert ctx.parent is not None
        console = ctx.ensure_object(Console)
        lines = change_san(find_demo(chosen or ctx.parent.params["chosen"]), action, targets)
        if console.output == "json":
            console.json({"messages": lines})
        else:
            console.lines(lines)

    if metavar:
        command.params.append(click.Argument(["targets"], nargs=-1, required=not metavar.startswith("["), metavar=metavar))


_add_action("fail", "Fail a port, controller, fabric or LUN.", "PART...", "CT0.FC0")
_add_action("remove", "Remove a part's paths, as after dev_loss_tmo.", "PART...", "n2+CT0")
_add_action("slow", "Make the paths through a part slow.", "PART...", "CT1.FC1")
_add_action("restore", "Undo fail, remove, slow and unmap for the given parts, or for all.", "[PART]...", "")
_add_action("export", "Create a LUN on the array.", "", "")
_add_action("grow", "Double the size of a LUN on the array.", "LUN...", "vm-01")
_add_action("unmap", "Remove a LUN on the array.", "LUN...", "vm-01")
