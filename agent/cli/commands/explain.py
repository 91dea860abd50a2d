"""The `pathmesh explain` command, which describes a problem code. It needs no agent."""

from collections.abc import Iterator, Mapping
from difflib import get_close_matches

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.explanations.details import CODE_DETAILS
from agent.cli.explanations.manual_pages import installed_page, troubleshooting_page, with_installed_pages
from agent.cli.explanations.usual_causes import USUAL_CAUSES
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from apply.host.distribution import host_distribution
from store.codes.distributions import adapt_hint
from store.codes.entry import Code
from store.codes.hints import placeholders
from store.codes.table import CODE_TABLE, CONDITIONS

MAX_SUGGESTIONS = 5
_LABEL_WIDTH = 12
_NO_ACTION = "No action is needed."
_SEE_MESSAGE = "See the message and the step that were shown with this code. They describe the specific case."


@click.command(cls=Command)
@click.argument("code")
@click.pass_context
def explain(ctx: click.Context, code: str) -> None:
    """Explain a problem code, its usual causes and what to do.

    Codes appear in the output of `status` and `doctor`, in alerts and in API errors. This command does not need a running agent.

    The output includes the manual's troubleshooting page for the code.

    \b
    Example:
      pathmesh explain path-failed
    """
    console = ctx.ensure_object(Console)
    name = Code(code.strip().removesuffix(":").lower().replace("_", "-"))
    if name not in CODE_TABLE:
        suggestions = ", ".join(map(repr, _similar_codes(name)))
        raise CliUsageError(f"no such code {code!r}" + (f"; did you mean {suggestions}?" if suggestions else ""), ctx)
    entry = CODE_TABLE[name]
    body = {
        "code": name,
        "severity": entry.severity.value,
        "description": entry.description,
        "hint": adapt_hint(entry.hint, host_distribution()),
        "page": troubleshooting_page(name),
        "causes": USUAL_CAUSES.get(name, ""),
    }
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        console.records(list(body), [body])
    else:
        console.lines(_explanation_lines(console, body))


def _similar_codes(word: str) -> list[str]:
    """Return the codes that contain `word`, followed by those that are spelled similarly."""
    containing = [code for code in CODE_TABLE if word and word in code]
    return list(dict.fromkeys([*containing, *get_close_matches(word, list(CODE_TABLE))]))[:MAX_SUGGESTIONS]


def _explanation_lines(console: Console, body: Mapping[str, str]) -> Iterator[str]:
    yield "Code:".ljust(_LABEL_WIDTH) + body["code"]
    yield "Severity:".ljust(_LABEL_WIDTH) + console.paint(body["severity"], body["severity"])
    yield from _field(console, "Meaning:", body["description"])
    yield from _field(console, "Causes:", body["causes"])
    steps = with_installed_pages(body["hint"]) or (_NO_ACTION if body["code"] in CONDITIONS else _SEE_MESSAGE)
    yield from _field(console, "Steps:", steps if steps.endswith((".", "?")) else f"{steps}.")
    if names := sorted(placeholders(body["hint"])):
        yield from _field(console, "", f"Replace {' and '.join(names)} with your own {'value' if len(names) == 1 else 'values'}.")
    yield from _field(console, "Details:", CODE_DETAILS.get(body["code"], ""))
    if page := installed_page(body["page"]):
        yield "Manual:".ljust(_LABEL_WIDTH) + page


def _field(console: Console, label: str, text: str) -> Iterator[str]:
    return wrap_lines(console, [label.ljust(_LABEL_WIDTH) + text] if text else [], indent=_LABEL_WIDTH)
