"""The `pathmesh metrics` command, which prints this node's metrics or writes them for node_exporter's textfile collector."""

from pathlib import Path

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.client import TEXT
from agent.cli.terminal.console import Console
from store import atomic_file
from store.errors import PathmeshError

_AGENT_DOWN_METRICS = "# HELP pathmesh_up Whether the agent answered.\n# TYPE pathmesh_up gauge\npathmesh_up 0\n"


@click.command(cls=Command)
@click.option("--file", metavar="FILE", help="Write to this *.prom file atomically. If the agent is unreachable, write `pathmesh_up 0`.")
@click.pass_obj
def metrics(console: Console, file: str | None) -> None:
    """Print this node's metrics in Prometheus text format.

    \b
    Examples:
      pathmesh metrics
      pathmesh metrics --file /var/lib/prometheus/node-exporter/pathmesh.prom
    """
    if file is not None and not file.endswith(".prom"):
        raise CliUsageError(f"--file cannot be {file!r}: node_exporter reads only files whose names end in .prom")
    try:
        text = console.client().request("GET", "/metrics", accept=TEXT).text()
    except PathmeshError:
        if file is not None:
            _write(file, _AGENT_DOWN_METRICS)  # stale values would keep reporting that all is well
        raise
    if file is not None:
        _write(file, text)
    elif console.output == "table":
        console.text(text)
    else:
        _print_samples(console, text)


def _write(file: str, text: str) -> None:
    try:
        atomic_file.write(Path(file), text.encode(), 0o644)
    except OSError as error:
        hint = "Check that the directory exists and that you have permission to write to it"
        raise PathmeshError(f"cannot write {file}: {error.strerror}", code="failed", hint=hint) from None


def _print_samples(console: Console, text: str) -> None:
    from prometheus_client.parser import text_string_to_metric_families

    samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]
    if console.output == "json":
        console.json({"metrics": [{"name": sample.name, "labels": sample.labels, "value": sample.value} for sample in samples]})
    else:
        rows = [[sample.name, ",".join(map("=".join, sample.labels.items())), str(sample.value)] for sample in samples]
        console.table(["name", "labels", "value"], rows)
