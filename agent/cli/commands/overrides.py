"""The `pathmesh overrides` commands, which manage the free-form part of multipath.conf. That document has its own digest."""

import click

from agent.cli.base import Group, exits
from agent.cli.client import TEXT
from agent.cli.console import Console
from agent.cli.errors import FAILED
from agent.cli.writes import OVERRIDES, Write, digest_for, in_file, names_nothing, naming, read_document, report, write_options
from apply.syntax.lexer import own_words


@click.group(cls=Group)
def overrides() -> None:
    """Show and replace the overrides: raw parts of multipath.conf, such as device sections."""


@overrides.command("show")
@click.pass_obj
def show(console: Console) -> None:
    """Show the overrides."""
    if console.output == "json":
        console.json(console.get(OVERRIDES))
        return
    text = console.client().request("GET", OVERRIDES, accept=TEXT).text()
    if console.output == "tsv":
        console.table(("line", "text"), [(str(n), line) for n, line in enumerate(text.splitlines(), start=1)])
        return
    console.text(text)
    if not text:
        console.say("there are no overrides")


@overrides.command("set")
@click.argument("source", metavar="FILE|-")
@write_options
@click.pass_obj
def replace(console: Console, source: str, write: Write) -> None:
    """Replace the overrides by the text of a file, or of standard input for `-`.

    A text without a section does not replace one that has some: `overrides clear` removes them.

    \b
    Example:
      pathmesh overrides set netapp.conf --reason "vendor's device section"
    """
    text = read_document(source, own_words)
    client = console.client()
    digest = digest_for(client, write, OVERRIDES)
    with naming(source):
        if names_nothing(source):
            response = client.request("DELETE", OVERRIDES, query=write.query, if_match=digest)
        else:
            response = client.request("PUT", OVERRIDES, query=write.query, body=text, if_match=digest)
    report(console, response.json())


@overrides.command("check")
@click.argument("source", metavar="FILE|-")
@click.pass_obj
def check(console: Console, source: str) -> None:
    """Check a text as overrides of this cluster without storing it; exit status 1 if it would be refused.

    Errors are what multipathd would break on, and rules that hide allow-listed LUNs. Warnings are what it would ignore or change, what is
    obsolete, and what the oldest multipath-tools of a node do not know. Remarks tell which of several settings of one keyword holds.
    """
    text = read_document(source, own_words)
    with naming(source):
        body = console.client().request("POST", f"{OVERRIDES}/check", body=text).json()
    problems = body.get("problems") or []
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        names = ("severity", "line", "column", "code", "message", "hint")
        console.table(names, [[str(problem.get(name) or "") for name in names] for problem in problems])
    else:
        for problem in problems:
            console.problem(in_file(problem, source))
    refused = any((problem.get("severity") or "error") == "error" for problem in problems)
    if refused:
        exits(FAILED)
    console.say("good, with remarks" if problems else "good")


@overrides.command("clear")
@write_options
@click.pass_obj
def clear(console: Console, write: Write) -> None:
    """Remove the overrides."""
    client = console.client()
    digest = digest_for(client, write, OVERRIDES)
    response = client.request("DELETE", OVERRIDES, query=write.query, if_match=digest)
    report(console, response.json())
