"""`pathmesh metrics`: this node's metrics, for node_exporter's text files."""

from pathlib import Path

import click

from agent.cli.base import Command, Misuse
from agent.cli.client import TEXT
from agent.cli.console import Console
from store import atomic_file
from store.errors import PathmeshError

_DOWN = "# HELP pathmesh_up Whether the agent answered.\n# TYPE pathmesh_up gauge\npathmesh_up 0\n"


@click.command(cls=Command)
@click.option("--file", metavar="FILE", help="Replace this *.prom file in one step. Without an agent it gets `pathmesh_up 0`.")
@click.pass_obj
def metrics(console: Console, file: str | None) -> None:
    """Print this node's metrics in Prometheus' text format.

    \b
    Examples:
      pathmesh metrics
      pathmesh metrics --file /var/lib/prometheus/node-exporter/pathmesh.prom
    """
    if file is not None and not file.endswith(".prom"):
        raise Misuse(f"--file cannot be {file!r}: node_exporter reads only files whose names end in .prom")
    try:
        text = console.client().request("GET", "/metrics", accept=TEXT).text()
    except PathmeshError:
        if file is not None:
            _write(file, _DOWN)  # old values would go on saying that all is well
        raise
    if file is not None:
        _write(file, text)
    elif console.output == "table":
        console.text(text)
    else:
        _samples(console, text)


def _write(file: str, text: str) -> None:
    try:
        atomic_file.write(Path(file), text.encode(), 0o644)
    except OSError as fault:
        hint = "its directory must be there, and this user must be allowed to write in it"
        raise PathmeshError(f"{file}: cannot be written: {fault.strerror}", code="failed", hint=hint) from None


def _samples(console: Console, text: str) -> None:
    from prometheus_client.parser import text_string_to_metric_families

    samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]
    if console.output == "json":
        console.json({"metrics": [{"name": each.name, "labels": each.labels, "value": each.value} for each in samples]})
    else:
        rows = [[each.name, ",".join(map("=".join, each.labels.items())), str(each.value)] for each in samples]
        console.table(["name", "labels", "value"], rows)
