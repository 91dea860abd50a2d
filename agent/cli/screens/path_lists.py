"""Lists of paths in tables that are also printed as TSV."""

from collections.abc import Iterable, Mapping
from typing import Any

from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_value
from agent.cluster.diagnosis.path_text import labeller_of


def path_list(console: Console, response: Mapping[str, Any], paths: Iterable[str] | None) -> str:
    """Format paths with the labels in the response. TSV keeps the identities."""
    if console.output == "tsv":
        return format_value(list(paths or ()))
    return format_value(", ".join(map(labeller_of(response), paths or ())))
