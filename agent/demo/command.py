"""The `pathmesh demo` commands."""

import re
import sys
from collections.abc import Sequence
from pathlib import Path

import click

from agent.cli.base import CliUsageError, CommandGroup, RootGroup, exit_with
from agent.cli.root import COMMAND_SECTIONS
from agent.cli.running_demo import DIRECTORY_VARIABLE, SETUP_COMMANDS, find_demo, require_nodes, target_option
from agent.cli.terminal.console import Console
from store.errors import PathmeshError
from store.shell import shell_command

_DIRECTORY = click.Path(path_type=Path)
_directory_option = click.option("--dir", "chosen", type=_DIRECTORY, metavar="DIR", help="The demo's directory, if several are running.")


class _DemoGroup(CommandGroup):
    """The group `demo`. The usual suggestions for an unknown command, such as `pathmesh status`, would ask the real agent."""

    def resolve_command(self, ctx: click.Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        word = args[0]
        is_known = word in (*self.commands, "help") or word.startswith("-")
        if not is_known and not ctx.resilient_parsing:
            commands = ", ".join(self.list_commands(ctx))
            other = f"To run another command on one of its nodes, use `{_intended_command(args)}`"
            raise CliUsageError(f"no such command {word!r}; the demo has {commands}. {other}", ctx)
        return super().resolve_command(ctx, args)


def _intended_command(words: list[str]) -> str:
    """Return the `demo on` command for a command line that lacks the word `on`, and perhaps the node."""
    node = "n1"
    if re.fullmatch(r"n[0-9]+", words[0]):
        node, *words = words
    commands = {name for section in COMMAND_SECTIONS.values() for name in section} - SETUP_COMMANDS - {"demo"}
    if not words or words[0] not in commands:
        return "pathmesh demo on NODE COMMAND"
    return shell_command("pathmesh", "demo", "on", node, *words)


@click.group(cls=_DemoGroup, invoke_without_command=True)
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

    Use `pathmesh --demo COMMAND` to run a command on its first node, and `pathmesh demo on NODE COMMAND` for any node. If several demos
    are running, set PATHMESH_DEMO_DIR to the directory of one.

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


# The arguments are not called `node` and `nodes`, for which shell completion would ask the host's real agent.
@demo.command("on", context_settings={"allow_interspersed_args": False})
@_directory_option
@click.argument("target", metavar="NODE")
@click.argument("words", nargs=-1, required=True, type=click.UNPROCESSED, metavar="COMMAND...")
@click.pass_context
def run_on_node(ctx: click.Context, chosen: Path | None, target: str, words: tuple[str, ...]) -> None:
    """Run a Pathmesh command on one node of the demo.

    The output and the exit status are those of COMMAND. It uses the socket, the settings and the simulated host of NODE, and never those
    of this host. The commands that set up a node, such as `init` and `join`, are refused, and so are --socket and --config.

    \b
    Examples:
      pathmesh demo on n3 lun set vm-01 no-path-retry=18
      pathmesh demo on n2 audit --local
    """
    if option := target_option(ctx):
        raise CliUsageError(f"`pathmesh demo on` cannot be used with {option}", ctx)
    directory = _running_demo(ctx, chosen)
    require_nodes(directory, [target])
    console = ctx.ensure_object(Console)
    console.demo, console.demo_node = True, directory / target
    root = ctx.find_root()
    assert isinstance(root.command, RootGroup)
    arguments = words[1:] if words[0] == "pathmesh" else words  # a command that was pasted from the manual
    exit_with(root.command.run(arguments, prog_name=root.info_name, obj=console))


@demo.command("stop")
@_directory_option
@click.argument("targets", nargs=-1, required=True, metavar="NODE...")
@click.pass_context
def stop(ctx: click.Context, chosen: Path | None, targets: tuple[str, ...]) -> None:
    """Stop the agents of nodes.

    Their simulated hosts keep running. The command returns when the other nodes show these nodes as offline.

    \b
    Example:
      pathmesh demo stop n2 n3
    """
    from agent.demo.agents import stop_agents

    _print_result(ctx, stop_agents(_running_demo(ctx, chosen), targets))


@demo.command("start")
@_directory_option
@click.argument("targets", nargs=-1, required=True, metavar="NODE...")
@click.pass_context
def start(ctx: click.Context, chosen: Path | None, targets: tuple[str, ...]) -> None:
    """Start stopped agents again.

    The command returns when the running nodes have exchanged their changes.

    \b
    Example:
      pathmesh demo start n2 n3
    """
    from agent.demo.agents import start_agents

    _print_result(ctx, start_agents(_running_demo(ctx, chosen), targets))


def _running_demo(ctx: click.Context, chosen: Path | None) -> Path:
    """Return the directory of the demo that a subcommand acts on. --dir may stand before or after the subcommand."""
    assert ctx.parent is not None
    return find_demo(chosen or ctx.parent.params["chosen"])


def _print_result(ctx: click.Context, lines: Sequence[str]) -> None:
    console = ctx.ensure_object(Console)
    if console.output == "json":
        console.json({"messages": lines})
    else:
        console.lines(lines)


def _add_action(action: str, summary: str, metavar: str, example: str) -> None:
    """Add a command that changes the SAN. `metavar` describes its arguments, which are optional if they are in brackets."""

    @demo.command(action, help=f"{summary}\n\n\b\nExample:\n  {shell_command('pathmesh', 'demo', action, *example.split())}")
    @_directory_option
    @click.pass_context
    def command(ctx: click.Context, chosen: Path | None, targets: tuple[str, ...] = ()) -> None:
        from agent.demo.changes import change_san

        _print_result(ctx, change_san(_running_demo(ctx, chosen), action, targets))

    if metavar:
        command.params.append(click.Argument(["targets"], nargs=-1, required=not metavar.startswith("["), metavar=metavar))


_add_action("fail", "Fail a port, controller, fabric or LUN.", "PART...", "CT0.FC0")
_add_action("remove", "Remove a part's paths, as after dev_loss_tmo.", "PART...", "n2+CT0")
_add_action("slow", "Make the paths through a part slow.", "PART...", "CT1.FC1")
_add_action("restore", "Undo fail, remove, slow and unmap for the given parts, or for all.", "[PART]...", "")
_add_action("export", "Create a LUN on the array.", "", "")
_add_action("grow", "Double the size of a LUN on the array.", "LUN...", "vm-01")
_add_action("unmap", "Remove a LUN on the array.", "LUN...", "vm-01")
