"""A plain `pathmesh status` without click, which takes a third of its time to load. Whatever is not plain is left to click."""

from collections.abc import Mapping, Sequence

from agent.cli.console import Console
from agent.cli.process import run_command


def plain_status(arguments: Sequence[str], environment: Mapping[str, str]) -> Console | None:
    """The console that click would make of `[--socket PATH | --config FILE] status [--json]`; None for any other command line."""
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
    """Show the status; returns the exit status."""
    from agent.cli.status_screen import show_status

    return run_command(console, lambda: show_status(console))
