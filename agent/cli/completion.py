"""What the shell offers at a Tab: LUNs, nodes and storages from the agent, options and their values from the tables.

A parameter is known by its name, so a new command with `--node` or a `wwid` is completed as it is.
"""

import os
import re
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import click
from click.shell_completion import BashComplete, CompletionItem, ZshComplete, add_completion_class, shell_complete

from agent.cli.console import Console
from agent.cli.screens.filters import LUN_STATES
from agent.cli.writes import DEFAULTS, STORAGES, WWIDS, option_name, section_path
from store.errors import PathmeshError, UsageError

Source = Callable[[click.Context, str], Iterable[str]]
"""The words that may stand where one was begun."""

WAIT_SECONDS = 2.0
"""The shell stands still meanwhile."""
_PLAIN = re.compile(r"[\w.:/@+=,-]+")
"""bash puts a word on the command line unquoted, and names come from arrays and other nodes."""


class _Bash(BashComplete):
    """click's script, without a blank after `option=`."""

    source_template = BashComplete.source_template.replace(
        "COMPREPLY+=($value)", 'COMPREPLY+=("$value")\n            [[ $value != *= ]] || compopt -o nospace'
    )


class _Zsh(ZshComplete):
    """click's script, without a blank after `option=`."""

    source_template = ZshComplete.source_template.replace(
        "compadd -U", 'local -a suffix\n        [[ $completions[1] != *= ]] || suffix=(-S "")\n        compadd "${suffix[@]}" -U'
    )


def complete(root: click.Command, variable: str) -> int:
    """Print a shell's script, or answer that script, as the environment variable asks; returns the exit status."""
    instruction = os.environ[variable]
    asked = "source|complete" if {"COMP_WORDS", "COMP_CWORD"} <= os.environ.keys() else "source"
    if not re.fullmatch(f"(bash|zsh|fish)_({asked})", instruction):
        raise UsageError(f"{variable} cannot be {instruction!r}", hint="bash_source, zsh_source and fish_source print the shell's script")
    add_completion_class(_Bash)
    add_completion_class(_Zsh)
    return shell_complete(root, {"obj": Console()}, "pathmesh", variable, instruction)


def teach(ctx: click.Context, param: click.Parameter, *, file: bool) -> None:
    """Let a parameter of the command of `ctx` offer what it takes, if that is known here."""
    path = ctx.command_path.split()[1:]
    keys = (" ".join([*path[:depth], str(param.name)]) for depth in range(len(path), -1, -1))
    source = next((_SOURCES[key] for key in keys if key in _SOURCES), None)
    if file or source is not None:
        param.shell_complete = partial(_offers, None if file else source)  # type: ignore[method-assign]


def _offers(source: Source | None, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
    if source is None:
        return [CompletionItem(incomplete, type="file")]
    try:
        words = dict.fromkeys(source(ctx, incomplete))
    except PathmeshError:  # a message would land in the middle of the command line
        return []
    return [CompletionItem(word) for word in words if word.startswith(incomplete) and _PLAIN.fullmatch(word)]


def _get(ctx: click.Context, path: str) -> Any:
    return ctx.ensure_object(Console).client(WAIT_SECONDS).get(path)


def _listed(path: str, field: str) -> Source:
    """One field of each entry of the list that an address has under its own last word."""
    return lambda ctx, _: [entry[field] for entry in _get(ctx, path)[path.rpartition("/")[2]]]


_nodes = _listed("/v1/nodes", "node")
_storages = _listed("/v1/storages", "id")


def _luns(ctx: click.Context, begun: str) -> list[str]:
    """Each LUN once: by its alias, unless its WWID was begun."""
    names = ((entry["options"].get("alias"), entry["wwid"]) for entry in _get(ctx, WWIDS)["wwids"])
    return sorted(alias if alias and alias.startswith(begun) else wwid for alias, wwid in names)


def _storage_types(ctx: click.Context, _: str) -> Iterable[str]:
    from apply.options.lookup import STORAGE_TYPES

    return STORAGE_TYPES


def _section(ctx: click.Context) -> Any:
    """The section that the command line has named."""
    for name, base in (("wwid", WWIDS), ("storage_id", STORAGES)):
        if name in ctx.params:
            return _get(ctx, section_path(base, str(ctx.params[name])))
    return _get(ctx, DEFAULTS)


def _options(ctx: click.Context) -> dict[str, tuple[str, ...]]:
    """The options that the section takes, each with the words among its values."""
    from apply.options.lookup import form_of, storage_scope
    from apply.options.option import Scope
    from apply.options.tables import TABLES

    scope: Scope | None = Scope.WWID if "wwid" in ctx.params else Scope.DEFAULTS
    if "storage_id" in ctx.params:
        scope = storage_scope(str(ctx.params.get("type") or _section(ctx)["type"]))
    return {name: form_of(option.type).words for name, option in sorted(TABLES[scope].items())} if scope else {}


def _assignments(ctx: click.Context, begun: str) -> list[str]:
    """`option=`, and after it the values. bash makes three words of an assignment, and replaces the value alone."""
    options = _options(ctx)
    name, equals, value = begun.partition("=")
    head = name + equals
    if not equals:
        name, value, head = _assigned_in_bash(), begun, ""
    if not name:
        return [f"{option}=" for option in options]
    if name == "nodes":
        *named, _ = value.split(",")
        return [head + ",".join([*named, node]) for node in _nodes(ctx, "") if node not in named]
    return [head + word for word in options.get(option_name(name), ())]


def _assigned_in_bash() -> str:
    """The option before the `=` that the cursor's word is or follows; empty if there is none."""
    at = os.environ["COMP_CWORD"]
    match os.environ["COMP_WORDS"].split("\n")[: int(at) + 1] if at.isdecimal() else []:
        case [*_, name, "="] | [*_, name, "=", _] if not name.startswith("-"):
            return str(name)
    return ""


_SOURCES: Mapping[str, Source] = {
    **dict.fromkeys(("wwid", "wwids", "lun", "luns", "resource"), _luns),
    **dict.fromkeys(("node", "nodes", "node maps name", "member name", "storage create-vg ignored"), _nodes),
    **dict.fromkeys(("storage", "storages", "storage_id", "storage_ids"), _storages),
    **dict.fromkeys(("options", "lun add more"), _assignments),
    **dict.fromkeys(("lun unset options", "defaults unset options", "storage set unwanted"), lambda ctx, _: _section(ctx)["options"]),
    "lun add wwid": lambda ctx, _: [entry["wwid"] for entry in _get(ctx, "/v1/luns/scan")["luns"]],
    "storage add type": _storage_types,
    "storage add storage_id": lambda ctx, _: (),
    "config history key": lambda ctx, begun: ["defaults", "overrides", *_luns(ctx, begun), *_storages(ctx, begun)],
    "resolve key": _listed("/v1/conflicts", "key"),
    "token_id": _listed("/v1/members/tokens", "id"),
    "matrix kind": lambda ctx, _: _get(ctx, "/v1/matrix?limit=1")["kinds"],
    "matrix state": lambda ctx, _: LUN_STATES,
}
"""By a parameter's name, after as much of its command as is needed; the longest counts."""
