"""Suggestions ("did you mean") for a mistyped or unknown command. A suggested command is never run.

Except for a removed name, a suggestion is a guess, and users paste it. It therefore parses, and only previews a change
to the storage or the configuration.
"""

import re
import shlex
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from itertools import takewhile

import click

from agent.cli.syntax_check import is_well_formed, parse_raw
from store.codes.hints import fill_placeholders
from store.shell import shell_command

_SYNONYMS = (
    ("ls", "list"),
    ("show", "get", "info", "describe", "inspect", "view", "cat", "print"),
    ("rm", "remove", "delete", "del", "destroy", "retire", "revoke", "clear"),
    ("add", "create", "new"),
    ("set", "edit", "change", "modify", "update", "rename"),
    ("revert", "undo", "rollback"),
    ("scan", "discover"),
    ("resize", "grow", "extend", "expand"),
    ("accept", "ack", "acknowledge"),
)
"""Groups of verbs that other programs use for the same action."""

_EQUIVALENTS = {
    # Not the verb itself: in `stop n3` or `disable vm-01`, it is not meant for this host's agent.
    **dict.fromkeys(("start", "stop", "restart", "enable", "disable"), "systemctl status pathmesh"),
    **dict.fromkeys(("log", "logs"), "journalctl -u pathmesh"),
    **dict.fromkeys(("reload", "reconfigure"), "pathmesh apply"),
    **dict.fromkeys(("sync", "config sync", "config status"), "pathmesh config rollout"),
    **dict.fromkeys(("health", "problems", "errors", "alerts ls", "alerts status", "cluster status", "node status"), "pathmesh status"),
    **dict.fromkeys(("top", "watch", "monitor"), "pathmesh status --watch"),
    **dict.fromkeys(("path", "paths", "topology", "lun paths"), "pathmesh node maps"),
    **dict.fromkeys(("hba", "port", "ports", "wwn", "wwpn", "fabric", "controller"), "pathmesh san ls"),
    **dict.fromkeys(("drain", "node drain", "node cordon", "node reboot"), "pathmesh node maintenance NODE on"),
    **dict.fromkeys(("node undrain", "node uncordon"), "pathmesh node maintenance NODE off"),
    **dict.fromkeys(("prometheus", "exporter", "stats"), "pathmesh metrics"),
    **dict.fromkeys(("nagios", "icinga"), "pathmesh check"),
    **dict.fromkeys(("web", "ui", "gui"), "pathmesh web-login"),
    "node add": "pathmesh token create",
    **dict.fromkeys(("setup", "cluster add"), "pathmesh init"),
    "version": "pathmesh --version",
    "wait": "pathmesh config rollout --wait",
    "node paths": "pathmesh node maps NODE",
    "lun rename": "pathmesh lun set LUN --alias NAME",
    "config log": "pathmesh config history",
    "node rm": "pathmesh node retire NODE --dry-run",
    "node ok-to-stop": "pathmesh node maintenance NODE on --dry-run",
    "node show": "pathmesh status --node NODE",
    "storage show": "pathmesh storage status",
    "storage unset": "pathmesh storage set ID --delete OPTION",
    "defaults rm": "pathmesh defaults unset",
    "lun disable": "pathmesh lun set LUN disable=1",
    "lun enable": "pathmesh lun unset LUN disable",
}
"""Suggested command lines by group and word. The first verb of a group in `_SYNONYMS` represents the whole group."""

_FORMER_NAMES = {
    "member ls": "node members",
    "member list": "node members",
    "member fallen": "node revoked",
    "member": "node",
    "node fallen": "node revoked",
    "cluster anew": "cluster force-new",
    "san audit": "audit",
    "san accept": "accept",
}
"""The successor of each removed command, which takes the same arguments. The first match counts."""

_HOST_CHANGES_WITHOUT_DRY_RUN = frozenset({"deactivate", "init", "join", "restore"})

_NOUNS = {**dict.fromkeys(("peer", "host"), "node"), **dict.fromkeys(("vm", "ct", "container"), "guest")}
"""Other words for the groups of commands, in the singular."""


def is_verb(word: str) -> bool:
    """Return whether a word is a common verb of command lines, and so probably not a name."""
    return any(word in verbs for verbs in _SYNONYMS)


def suggest_commands(ctx: click.Context, word: str, arguments: Sequence[str] = ()) -> list[str]:
    """Return suggestions for `word` in the current group: names of commands in that group, or whole command lines for others."""
    typed = [*ctx.command_path.split()[1:], word, *arguments]
    for former, successor in _FORMER_NAMES.items():
        if typed[: len(former.split())] == former.split():  # this is no guess, so it needs no dry run
            return [shell_command("pathmesh", *successor.split(), *typed[len(former.split()) :])]
    suggestions = []
    for guess in _guesses(ctx, word.lower(), arguments):
        is_own_command = guess.startswith("pathmesh ")
        suggestions.append(_safe_to_paste(ctx, guess) if is_own_command else guess)
    return suggestions


def _safe_to_paste(ctx: click.Context, command_line: str) -> str:
    """Return the command line as a dry run if it is a change, or the command's help if the line does not parse or has no dry run."""
    program, *words = shlex.split(command_line)
    path = [program]
    ctx = ctx.find_root()
    while words and isinstance(ctx.command, click.Group) and (command := ctx.command.get_command(ctx, words[0])):
        path.append(words.pop(0))
        ctx = click.Context(command, ctx, path[-1])
    lacks_subcommand = isinstance(ctx.command, click.Group) and ctx.command.no_args_is_help and not words
    if lacks_subcommand or ctx.command.name in _HOST_CHANGES_WITHOUT_DRY_RUN or not is_well_formed(ctx, words):
        return shell_command(*path, "--help")
    if not _needs_dry_run(ctx, words):
        return command_line
    return shell_command(*path, "--dry-run", *words) if "--" in words else f"{command_line} --dry-run"


def _needs_dry_run(ctx: click.Context, words: Sequence[str]) -> bool:
    values, _ = parse_raw(ctx, words)
    given = {name for name, value in values.items() if value is True}
    if "dry_run" in given or ctx.command.name == "maintenance":  # a maintenance changes no host
        return False
    if ctx.command.name == "rollout":
        return bool(given & {"proceed", "abort"})
    return any(param.name == "dry_run" for param in ctx.command.params)


def _guesses(ctx: click.Context, word: str, arguments: Sequence[str]) -> list[str]:
    commands = _subcommand_names(ctx, ctx.command)
    synonyms = next((verbs for verbs in _SYNONYMS if word in verbs), (word,))
    if word == "help":
        return [f"{ctx.command_path} --help"]
    if word in ("silence", "mute", "snooze"):
        return ["pathmesh node maintenance", "pathmesh san maintenance", "pathmesh accept"]
    if (ctx.command.name, word) == ("config", "set") and arguments and "=" in arguments[0]:
        return [shell_command("pathmesh", "defaults", "set", *arguments)]
    if ctx.parent is None and (command_line := _for_top_level_word(ctx, word, arguments)):
        return [command_line]
    if command_line := _with_noun_first(ctx, (word, synonyms[0]), arguments):
        return [command_line]
    group = "" if ctx.parent is None else f"{ctx.command.name} "
    if command_line := _EQUIVALENTS.get(group + word) or _EQUIVALENTS.get(group + synonyms[0]):
        return [_with_arguments(command_line, arguments)]
    if matches := [name for name in synonyms if name in commands]:
        return matches
    if synonyms[0] in ("ls", "show") and (matches := [name for name in commands if name in ("ls", "show")]):
        return matches
    if ctx.parent is not None and len(synonyms) > 1:  # the same verb in another group would act on something else
        return []
    elsewhere = list(_search_all_groups(ctx, word)) or list(_search_all_groups(ctx, synonyms[0]))
    if len(elsewhere) == 1 and ctx.parent is None:  # after another group's name, the arguments would name something else
        return [shell_command(*elsewhere[0].split(), *arguments)]
    return elsewhere or get_close_matches(word, commands)


def _for_top_level_word(ctx: click.Context, word: str, arguments: Sequence[str]) -> str | None:
    """Return the command line for a first word whose meaning depends on its arguments."""
    names = list(takewhile(lambda argument: not argument.startswith("-"), arguments))
    if word in ("completion", "completions"):
        shell = next((name for name in names if name in ("zsh", "fish")), "bash")
        return f"_PATHMESH_COMPLETE={shell}_source pathmesh"
    is_demo = ctx.obj is not None and ctx.obj.demo
    if word in ("start", "stop") and is_demo:
        return shell_command("pathmesh", "demo", word, *names)
    if word == "diff" and len(names) > 1:  # two nodes, because `config diff` takes one file
        return "pathmesh config rollout"
    group = _NOUNS.get(word.removesuffix("s"))
    if group is None:
        return None
    assert isinstance(ctx.command, click.Group)
    if not names or names[0] == "list":
        return shell_command("pathmesh", group, "ls", *arguments[len(names) :])
    if names[0] in _subcommand_names(ctx, ctx.command.get_command(ctx, group)):
        return shell_command("pathmesh", group, *arguments)
    if is_verb(names[0]):
        return shell_command("pathmesh", group, "--help")
    show = ("guest", "show") if group == "guest" else ("status", "--node")
    return shell_command("pathmesh", *show, *arguments)


def _with_noun_first(ctx: click.Context, verbs: Sequence[str], arguments: Sequence[str]) -> str | None:
    """Return the command line for a guess that begins with its verb, such as `list luns`."""
    if ctx.parent is not None or not arguments:
        return None
    assert isinstance(ctx.command, click.Group)
    noun, *rest = arguments
    for group in (noun, noun.removesuffix("s")):
        for verb in verbs:
            if verb in _subcommand_names(ctx, ctx.command.get_command(ctx, group)):
                is_list = verb == "show" and group != noun and not rest
                return shell_command("pathmesh", group, "ls" if is_list else verb, *rest)
    return None


def _with_arguments(command_line: str, arguments: Sequence[str]) -> str:
    """Fill the placeholders, in their order, with the arguments that the user typed before any option."""
    values = takewhile(lambda argument: not argument.startswith("-"), arguments)
    names = re.findall(r"[A-Z]+", command_line)
    filled = fill_placeholders(f"`{command_line}`", dict(zip(names, values, strict=False))).strip("`")
    lacks_dry_run = "--dry-run" in arguments and not filled.endswith(" --dry-run")
    return f"{filled} --dry-run" if names and lacks_dry_run else filled


def _search_all_groups(ctx: click.Context, verb: str) -> Iterator[str]:
    root = ctx.find_root().command
    assert isinstance(root, click.Group)
    for name in root.list_commands(ctx):
        if name == verb:
            yield shell_command("pathmesh", name)
        elif name == "demo":  # its commands do not act on the cluster
            continue
        elif (name, verb) != ("audit", "accept") and verb in _subcommand_names(ctx, root.get_command(ctx, name)):
            yield shell_command("pathmesh", name, verb)


def _subcommand_names(ctx: click.Context, command: click.Command | None) -> list[str]:
    return command.list_commands(ctx) if isinstance(command, click.Group) else []
