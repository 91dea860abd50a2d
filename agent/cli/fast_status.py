"""Fast path that runs a plain `pathmesh status` or `pathmesh agent` without importing click.

Importing click would take a third of the run time of `status`, and click would stay in the agent's memory. Every other command line
is left to click.
"""

from collections.abc import Mapping, Sequence

from agent.cli.console import Console
from agent.cli.process import run_command


def parse_plain_status(arguments: Sequence[str], environment: Mapping[str, str]) -> Console | None:
    """Parse `[--socket PATH | --config FILE] status [--json]` as click would. Return None for any other command line."""
    console, words = _parse_global_options(arguments, environment)
    if words not in (["status"], ["status", "--json"]):
        return None
    if "--json" in words:
        console.output = "json"
    return console


def parse_plain_agent(arguments: Sequence[str], environment: Mapping[str, str]) -> Console | None:
    """Parse `[--socket PATH | --config FILE] agent` as click would. Return None for any other command line."""
    console, words = _parse_global_options(arguments, environment)
    return console if words == ["agent"] else None


def _parse_global_options(arguments: Sequence[str], environment: Mapping[str, str]) -> tuple[Console, list[str]]:
    """Return the console and the remaining arguments. No arguments are returned during shell completion."""
    console = Console()
    console.socket = environment.get("PATHMESH_SOCKET") or None
    console.config = environment.get("PATHMESH_CONFIG") or None
    words = list(arguments)
    if len(words) > 2 and words[0] in ("--socket", "--config"):
        option, value, *words = words
        setattr(console, option.removeprefix("--"), value)
    return console, [] if "_PATHMESH_COMPLETE" in environment else words


def run_status(console: Console) -> int:
    """Show the status and return the exit status."""
    from agent.cli.screens.status import show_status

    return run_command(console, lambda: show_status(console))


def run_agent(console: Console) -> int:
    """Run the agent until it is stopped, and return the exit status."""
    return run_command(console, lambda: load_and_run_agent(console))


def load_and_run_agent(console: Console) -> int:
    """Import and run the agent. Raises `PathmeshError` if the agent cannot start or fails while running."""
    from agent.cli.lazy_imports import defer_unused

    settings = console.settings()
    defer_unused()
    from agent.main import run_daemon

    return run_daemon(settings)
