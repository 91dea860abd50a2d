"""Corrections for a command line that has the right names in the wrong form. A corrected command is printed, and never run."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

import click

from agent.cli.suggestions import is_verb, suggest_commands
from agent.cli.syntax_check import is_well_formed, parse_raw
from apply.options.lookup import canonical_name, describe_options
from store.durations import parse_seconds
from store.shell import shell_command

_FILTERS = {"--node": "node", "--lun": "LUN"}
_ARGUMENTS = {
    "--lun": ("wwid", "wwids", "lun", "key"),
    "--node": ("name",),
    "--guest": ("guest",),
    "--storage": ("storage_id", "storage_ids"),
}
"""The names of the positional arguments that users try to pass with each option."""
_COMMAND_FOR_NAME = {
    **{group: (group, "show") for group in ("lun", "guest", "task", "incidents")},
    "node": ("status", "--node"),
    "storage": ("storage", "status"),
    "apply": ("config", "apply", "--dry-run"),
}
"""The command that accepts a name which follows each of these commands directly."""
_OPTION_SYNONYMS = (
    ("--expires", "--ttl", "--for", "--duration"),
    ("--since", "--last", "--from", "--after"),
    ("--output", "--format"),
    ("--node", "--host"),
    ("--reason", "--message"),
)
"""Groups of options that other programs use for the same value."""
_LISTS = ("incidents", "events", "conflicts", "web-sessions")
"""The commands that print a list without a verb."""
_READS_WITHOUT_FILTERS = ("dump", "export", "show", "doctor", "status", "maps", "reach", "scan", "metrics")
_WHOLE_AUDIT = "The audit covers all nodes and LUNs: run `pathmesh audit`. To check only this host, run `pathmesh audit --local`"


def correction(ctx: click.Context, words: Sequence[str]) -> str:
    """Return a step with the command that `words`, the arguments of the context's command, probably mean, or an empty text."""
    try:
        values, extra = parse_raw(ctx, words)
    except click.NoSuchOption as error:
        return _for_unknown_option(ctx, words, error.option_name)
    except click.UsageError:
        return ""
    if step := _for_file_as_format(ctx, words, values.get("output")):
        return step
    if ctx.command.name == "set" and not extra:
        return _for_missing_equals_sign(ctx, words)
    if len(extra) != 1 or extra[0].startswith("-"):
        return ""
    return _for_extra_word(ctx, words, extra[0])


def step_for_name_list(ctx: click.Context) -> str:
    """Return the step for several names in one option, such as `--node n1,n2`, or an empty text."""
    for param in ctx.command.params:
        value = ctx.params.get(param.name or "")
        is_repeatable = isinstance(value, tuple)
        names = value if isinstance(value, tuple) else (value,)
        option = param.opts[-1]
        if option not in _FILTERS or not any(isinstance(name, str) and "," in name for name in names):
            continue
        if is_repeatable:
            return f"Repeat {option} for each name, instead of separating the names with commas"
        return f"{option} takes one name. Run the command once for each {_FILTERS[option]}, or omit the option"
    return ""


def _is_result_file(ctx: click.Context, word: str) -> bool:
    """Return whether the word looks like a file name, and the command can write its result to a file."""
    is_file_name = "." in word or "/" in word
    return is_file_name and any("--file" in param.opts for param in ctx.command.params)


def _for_file_as_format(ctx: click.Context, words: Sequence[str], output: object) -> str:
    """Return the step for a file name after `-o`, which other programs use for their output file."""
    if not isinstance(output, str) or not _is_result_file(ctx, output):
        return ""
    corrected = []
    for word, following in pairwise([*words, ""]):
        if word in ("-o", "--output") and following == output:
            corrected.append("--file")
        elif word in (f"-o{output}", f"--output={output}"):
            corrected += ["--file", str(output)]
        else:
            corrected.append(word)
    return f"To write a file, run {_quoted(ctx, corrected)}" if "--file" in corrected else ""


def _for_missing_equals_sign(ctx: click.Context, words: Sequence[str]) -> str:
    for position, (name, value) in enumerate(pairwise(words)):
        if name.startswith("-") or value.startswith("-"):
            break
        if _is_config_option(name) and "=" not in value:
            return f"Run {_quoted(ctx, [*words[:position], f'{name}={value}', *words[position + 2 :]])}"
    return ""


def _is_config_option(name: str) -> bool:
    return any(known.name == canonical_name(name) for known in describe_options())


def _for_extra_word(ctx: click.Context, words: Sequence[str], word: str) -> str:
    command = " ".join(_path(ctx))
    position = len(words) - 1 - list(reversed(words)).index(word)
    before = list(words[:position])
    after = words[position + 1 :]
    if word in ("ls", "list") and command in _LISTS:
        return f"Run {_quoted(ctx, [*before, *after])}"
    if is_verb(word) or (isinstance(ctx.command, click.Group) and suggest_commands(ctx, word)):
        return ""
    if command == "audit":
        return _WHOLE_AUDIT
    if command in _COMMAND_FOR_NAME:
        return f"If {word!r} is a name, run `{shell_command('pathmesh', *_COMMAND_FOR_NAME[command], word)}`"
    if _is_result_file(ctx, word):
        return f"To write a file, run {_quoted(ctx, [*before, '--file', word, *after])}"
    if before[-1:] == ["--wait"] and parse_seconds(word) is not None:
        return f"Run {_quoted(ctx, [*before[:-1], f'--wait={word}', *after])}"
    steps = []
    for option, noun in _FILTERS.items():
        corrected = [*before, option, word, *after]
        if option not in words and is_well_formed(ctx, corrected):
            steps.append(f"If {word!r} is a {noun}, run {_quoted(ctx, corrected)}")
    return ". ".join(steps)


def _for_wait_after_change(ctx: click.Context, words: Sequence[str]) -> str:
    """Return the change without --wait, followed by the command that waits for it."""
    position = words.index("--wait")
    after = list(words[position + 1 :])
    wait = f"--wait={after.pop(0)}" if after and parse_seconds(after[0]) is not None else "--wait"
    change = [*words[:position], *after]
    if not is_well_formed(ctx, change):
        return ""
    return f"Run {_quoted(ctx, change)}, and then `{shell_command('pathmesh', 'config', 'rollout', wait)}`"


def _for_unknown_option(ctx: click.Context, words: Sequence[str], option: str) -> str:
    words = list(_with_value_apart(words, option))
    has_rollout = any(param.name == "soak" for param in ctx.command.params)
    if option == "--wait" and has_rollout:
        return _for_wait_after_change(ctx, words)
    if option not in words[:-1]:
        return ""
    position = words.index(option)
    before = words[:position]
    value, *after = words[position + 1 :]
    if value.startswith("-"):
        return ""
    arguments = [param.name for param in ctx.command.params if isinstance(param, click.Argument)]
    name = canonical_name(option.removeprefix("--"))
    corrected = []
    if arguments and arguments[0] in _ARGUMENTS.get(option, ()):
        corrected = [value, *before, *after]
    elif ctx.command.name in ("add", "set") and _is_config_option(name):
        corrected = [*before, *after, f"{name}={value}"]
    if corrected and is_well_formed(ctx, corrected):
        return f"Run {_quoted(ctx, corrected)}"
    for synonym in next((names for names in _OPTION_SYNONYMS if option in names), ()):
        corrected = [*before, synonym, value, *after]
        if is_well_formed(ctx, corrected):
            return f"Run {_quoted(ctx, corrected)}"
        if ctx.command.name == "maintenance" and synonym == "--expires" and is_well_formed(ctx, [*corrected, "on"]):
            return f"Run {_quoted(ctx, [*corrected, 'on'])}"
    return _other_command_for(ctx, option, value)


def _other_command_for(ctx: click.Context, option: str, value: str) -> str:
    """Return a step that suggests another command for an unsupported filter, or an empty text."""
    if option == "--since" and ctx.command.name == "history":
        return f"For the changes and other events of a period, run `{shell_command('pathmesh', 'events', option, value)}`"
    if option in _FILTERS and ctx.command.name == "audit":
        return _WHOLE_AUDIT
    if option in _FILTERS and ctx.command.name in _READS_WITHOUT_FILTERS:
        return f"For the health of one {_FILTERS[option]}, run `{shell_command('pathmesh', 'status', option, value)}`"
    return ""


def _with_value_apart(words: Sequence[str], option: str) -> Iterator[str]:
    for word in words:
        if word.startswith(f"{option}="):
            yield from word.split("=", 1)
        else:
            yield word


def _path(ctx: click.Context) -> list[str]:
    return [] if ctx.parent is None else [*_path(ctx.parent), str(ctx.info_name)]


def _quoted(ctx: click.Context, words: Sequence[str]) -> str:
    return f"`{shell_command('pathmesh', *_path(ctx), *words)}`"
