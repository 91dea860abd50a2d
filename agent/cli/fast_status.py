"""Fast path that runs a plain `pathmesh status` without importing click.

Importing click would take a third of the command's run time. Every other command line, and shell completion, is left to click.
"""

from collections.abc import Mapping, Sequence

from agent.cli.process import run_command
from agent.cli.terminal.console import Console


def parse_plain_status(arguments: Sequence[str], environment: Mapping[str, str]) -> Console | None:
    """Parse `[--socket PATH | --config FILE] status [--json]` as click would. Return None for any other command line."""
    console = Console()
    console.socket = environment.get("PATHMESH_SOCKET") or None
    console.config = environment.get("PATHMESH_CONFIG") or None
    words = list(arguments)
    if len(words) > 2 and words[0] in ("--socket", "--config"):
        option, value, *words = words
        setattr(console, option.removeprefix("--"), value)
    if words not in (["status"], ["status", "--json"]) or "_PATHMESH_COMPLETE" in environment:
        return None
    if "--json" in words:
        console.output = "json"
    return console


def run_status(console: Console) -> int:
    """Show the status and return the exit status."""
    from agent.cli.screens.status import show_status

    return run_command(console, lambda: show_status(console))
