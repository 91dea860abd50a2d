"""Extraction and checks of the commands in hints and in the output of the command line.

A printed step parses, advises no option of another command, has no placeholder whose value Pathmesh knows, and is not the command that
has just printed it.
"""

import re
import shlex
from contextlib import redirect_stdout
from io import StringIO
from itertools import takewhile

import click

from agent.cli.base import global_options
from agent.cli.root import root
from store.codes.hints import marks_in, placeholders

_GLOBAL_OPTIONS = {name: option for option in global_options(environment=False) for name in option.opts}
_WRAP = re.compile(r"\n {4,}(?! |[a-z ]+: |pathmesh )")
_PRINTED = re.compile(r"`(?:[^`]* && )?(pathmesh [^`]+)`|'(pathmesh [^']+)'|(?:^ +|: +)(pathmesh [a-z-][^`]*)$")
"""A command in backticks, in the quotes of a suggestion, or at the end of a line."""
_ADVISED_OPTION = re.compile(r"\b(?:add|use|pass|specify|omit|with|without|or|requires|mean) `?(--[a-z][a-z-]*)", re.IGNORECASE)
_FOREIGN_OPTIONS = {"--dhchap-secret", "--host-traddr"}
"""Options that steps advise for `nvme connect`."""
_LATER_OR_ELSEWHERE = re.compile(r"` again\b|\b(?:[Tt]hen|and) run `|` \(?on (?!th(?:is|at) )")
_PLACEHOLDERS = {"NODE", "LUN", "WWID", "ID", "FILE", "KEY", "PART", "PORTAL", "OPTION", "MAP", "CODE", "COMMAND"}
"""The placeholders whose values Pathmesh can know. It cannot know others, such as a reason's TEXT or a new NAME."""
_READERS_CHOICES = (
    # A step below a list applies to any of its entries. `fill_if_unique` completes it for a list of one.
    "`pathmesh status ID` for the",
    "`pathmesh lun add WWID --alias NAME` to add a LUN",
    # An acceptance can hide a risk to data, so the reader picks the finding.
    "an intended setup, run `pathmesh accept ID",
    "although it was not checked, run `pathmesh accept ID",
    # This removes every section that the file lacks.
    "`pathmesh config apply FILE`",
    # Only the reader knows these values.
    "to find LUNs, then `pathmesh lun add WWID`",
    "`pathmesh demo on NODE COMMAND`",
    "--value FILE",
    "restart the agent, or run `pathmesh lun show LUN`",
    "To override the array's value, run `pathmesh lun set LUN",
)
"""The steps that keep such a placeholder."""


def commands_in(hint):
    """Return the commands of a hint, each as a list of words. Option names, settings and states in backticks are not commands."""
    quoted = re.findall(r"`([^`]+)`", hint)
    assert not placeholders(hint), f"a placeholder was not filled in: {hint}"
    assert not any("…" in text or "<" in text for text in quoted), f"an argument is left to the reader: {hint}"
    return [words for words in map(shlex.split, quoted) if len(words) > 1 and "=" not in words and "/" not in words[0]]


def _select(words):
    """Return the context of the command that these arguments of `pathmesh` select, and the other arguments."""
    context = click.Context(root, info_name="pathmesh", **root.context_settings)
    rest = list(words)
    while isinstance(context.command, click.Group) and rest:
        if rest[0] in _GLOBAL_OPTIONS:
            del rest[: 1 if _GLOBAL_OPTIONS[rest[0]].is_flag else 2]
        elif rest[:2] == ["demo", "on"] and rest[3:]:
            del rest[:3]
        elif rest[0].startswith("-") or rest[0] in ("help", "version", "COMMAND"):
            break
        else:
            name, command, rest = context.command.resolve_command(context, rest)
            context = click.Context(command, context, name)
    return context, rest


def parse(words):
    """Return the click command that these arguments of `pathmesh` select. Raise a usage error if they are incomplete or wrong."""
    context, rest = _select(words)
    # --help ends the parsing, and `check` reports a usage error by its exit status.
    try:
        with redirect_stdout(StringIO()) as output:
            context.command.make_context(context.info_name, rest, parent=context.parent).close()
    except click.exceptions.Exit as end:
        if end.exit_code:
            raise click.UsageError(output.getvalue()) from None
    return context.command


def check_syntax(words):
    if words[0] == "pathmesh":
        parse(words[1:])


def check_steps(arguments, output):
    """Fail unless the steps that `pathmesh` has printed for these arguments run as printed."""
    faults = list(step_faults(arguments, output))
    faults += [f"shows a template's mark: {mark}" for _, mark in marks_in(output)]
    assert not faults, f"pathmesh {shlex.join(arguments)}:\n" + "\n".join(faults)


def step_faults(arguments, output):
    """Yield what is wrong with the steps in an output. Help and JSON are skipped."""
    if output.startswith(("Usage: ", "{")):
        return
    try:
        asked, asked_rest = _select(arguments)
    except click.UsageError:
        asked, asked_rest = _select([])
    if asked.command.name == "explain" and not output.startswith("pathmesh: "):
        return  # it prints the templates of the code table, which has its own test
    text = _WRAP.sub(" ", output)
    for line in dict.fromkeys(text.splitlines()):
        options = _options_of(asked)
        for match in _PRINTED.finditer(line):
            command = match[match.lastindex]
            try:
                context, rest = _parse_printed(command, is_order=line[: match.start()].lower().endswith("run "))
            except click.UsageError as error:
                yield f"does not parse ({error.format_message()}): {command}"
                continue
            options |= _options_of(context)
            if placeholders(f"`{command}`") & _PLACEHOLDERS and not any(step in line for step in _READERS_CHOICES):
                yield f"has a placeholder: {command}"
            is_repeat = (context.command, rest) == (asked.command, asked_rest) and set(command.split()[1:]) <= set(arguments)
            if is_repeat and not _LATER_OR_ELSEWHERE.search(line):
                yield f"has just run: {line}"
        for option in _ADVISED_OPTION.findall(line):
            if option not in options | _FOREIGN_OPTIONS:
                yield f"advises {option} of another command: {line}"


def _parse_printed(command, *, is_order):
    """Parse a printed command like `_select`. Unless the reader is told to run it, it may be only the name of a command."""
    _, *words = takewhile(lambda word: word not in ("&&", "|", ">"), shlex.split(command))
    words = ["1" if word == "N" else word for word in words]
    context, rest = _select(words)
    if rest or is_order:
        parse(words)
    return context, rest


def _options_of(context):
    return {name for param in context.command.get_params(context) for name in (*param.opts, *param.secondary_opts)}
