"""The `pathmesh explain` command, which describes a problem code, a reason, a state or an option. It needs no agent."""

import re
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches

import click

from agent.cli.base import CliUsageError, Command
from agent.cli.explanations.details.table import CODE_DETAILS
from agent.cli.explanations.manual_pages import installed_page, troubleshooting_page, with_installed_pages
from agent.cli.explanations.path_reasons import REASON_DETAILS
from agent.cli.explanations.terms import TERM_FIELDS, meanings_of, term_names
from agent.cli.explanations.usual_causes import USUAL_CAUSES
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from apply.host.distribution import host_distribution
from store.codes.distributions import adapt_hint
from store.codes.entry import Code
from store.codes.hints import placeholders
from store.codes.table import CODE_TABLE, CONDITIONS
from store.shell import shell_command

MAX_SUGGESTIONS = 5
_LABEL_WIDTH = 12
_NO_ACTION = "No action is needed."
_SEE_MESSAGE = "See the message and the step that were shown with this code. They describe the specific case."


@click.command(cls=Command)
@click.argument("code", metavar="CODE|REASON|STATE|OPTION")
@click.pass_context
def explain(ctx: click.Context, code: str) -> None:
    """Explain a problem code, a reason, a state or an option.

    Codes appear in the output of `status` and `doctor`, in alerts and in API errors. This command does not need a running agent.

    For a code, the output has the usual causes, what to do, and the manual's troubleshooting page. For the ID of a problem, use
    `pathmesh status ID`.

    For the reason why a path is down, give its name in JSON, or its words on the screen in quotes.

    \b
    Examples:
      pathmesh explain path-failed
      pathmesh explain "the portal does not answer"
      pathmesh explain degraded
      pathmesh explain no-path-retry
    """
    console = ctx.ensure_object(Console)
    name = Code(code.strip().rstrip(":.").lower().replace("_", "-"))
    if re.fullmatch(r"[0-9a-f]{8}", name):
        raise CliUsageError(f"{name} is an ID and not a code: run `{shell_command('pathmesh', 'status', name)}`", ctx)
    meanings = meanings_of(name)
    if meanings and name not in CODE_TABLE:
        _show_meanings(console, meanings)
        return
    if name not in CODE_TABLE:
        suggestions = ", ".join(map(repr, _similar_codes(name)))
        raise CliUsageError(f"no such code {code!r}" + (f"; did you mean {suggestions}?" if suggestions else ""), ctx)
    entry = CODE_TABLE[name]
    body = {
        "code": name,
        "severity": entry.severity.value,
        "description": entry.description,
        "hint": adapt_hint(entry.advice, host_distribution()).text,
        "page": troubleshooting_page(name),
        "causes": USUAL_CAUSES.get(name, ""),
    }
    if console.output == "json":
        console.json({**body, "meanings": meanings} if meanings else body)
    elif console.output == "tsv":
        console.records(list(body), [body])
    else:
        console.lines([*_meaning_lines(console, meanings), *_explanation_lines(console, body)])


def _show_meanings(console: Console, meanings: Sequence[Mapping[str, str]]) -> None:
    if console.output == "json":
        console.json({"meanings": meanings})
    elif console.output == "tsv":
        console.records(TERM_FIELDS, meanings)
    else:
        console.lines(list(_meaning_lines(console, meanings))[:-1])


def _meaning_lines(console: Console, meanings: Sequence[Mapping[str, str]]) -> Iterator[str]:
    """Yield the lines of each meaning, each followed by an empty line."""
    for meaning in meanings:
        yield from _field(console, f"{meaning['kind'].capitalize()}:", f"{meaning['name']} (of {meaning['applies_to']})")
        yield from _field(console, "Meaning:", meaning["description"])
        yield from _field(console, "Values:", meaning["values"])
        yield from _field(console, "Default:", meaning["default"])
        if meaning["kind"] == "reason":
            yield from _field(console, "Details:", REASON_DETAILS.get(meaning["name"], ""))
        yield ""


def _similar_codes(word: str) -> list[str]:
    """Return the codes that contain `word`, followed by the codes, reasons, states and options that are spelled similarly."""
    containing = [code for code in CODE_TABLE if word and word in code]
    return list(dict.fromkeys([*containing, *get_close_matches(word, [*CODE_TABLE, *term_names()])]))[:MAX_SUGGESTIONS]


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
