"""Shell completion: names and IDs come from the agent, options and their values from the option tables.

Parameters are matched by name, so a new command with `--node` or `wwid` gets completion automatically.
"""

import os
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any

import click
from click.shell_completion import BashComplete, CompletionItem, ZshComplete, add_completion_class, shell_complete

from agent.cli.client import DEFAULTS_ROUTE, STORAGES_ROUTE, WWIDS_ROUTE, section_path
from agent.cli.screens.filters import LUN_STATES
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_edit
from store.errors import PathmeshError, UsageError

CandidateSource = Callable[[click.Context, str], Iterable[str]]
"""A function that returns the candidates for a partly typed word."""

COMPLETION_TIMEOUT_SECONDS = 2.0
"""Timeout for requests to the agent. It is short because the shell blocks while it waits."""
_SHELL_SAFE = re.compile(r"[\w.:/@+=,-]+")
"""Candidates that are safe to insert. bash inserts them unquoted, and names come from arrays and other nodes."""


class _Bash(BashComplete):
    """click's bash script, changed to add no space after `option=`."""

    source_template = BashComplete.source_template.replace(
        "COMPREPLY+=($value)", 'COMPREPLY+=("$value")\n            [[ $value != *= ]] || compopt -o nospace'
    )


class _Zsh(ZshComplete):
    """click's zsh script, changed to add no space after `option=`."""

    source_template = ZshComplete.source_template.replace(
        "compadd -U", 'local -a suffix\n        [[ $completions[1] != *= ]] || suffix=(-S "")\n        compadd "${suffix[@]}" -U'
    )


def complete(root: click.Command, variable: str) -> int:
    """Print a shell's completion script or answer its query, as the environment variable requests. Return the exit status."""
    instruction = os.environ[variable]
    actions = "source|complete" if {"COMP_WORDS", "COMP_CWORD"} <= os.environ.keys() else "source"
    if not re.fullmatch(f"(bash|zsh|fish)_({actions})", instruction):
        raise UsageError(
            f"{variable} cannot be {instruction!r}", hint="Use bash_source, zsh_source or fish_source to print the completion script"
        )
    add_completion_class(_Bash)
    add_completion_class(_Zsh)
    return shell_complete(root, {"obj": Console()}, "pathmesh", variable, instruction)


def attach_completion(ctx: click.Context, param: click.Parameter, *, file: bool) -> None:
    """Attach a completion function to a parameter of the current command, if a source for its values is known."""
    path = ctx.command_path.split()[1:]
    keys = (" ".join([*path[:depth], str(param.name)]) for depth in range(len(path), -1, -1))
    source = next((_SOURCES[key] for key in keys if key in _SOURCES), None)
    if file or source is not None:
        param.shell_complete = partial(_completion_items, None if file else source)  # type: ignore[method-assign]


def _completion_items(source: CandidateSource | None, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
    if source is None:
        return [CompletionItem(incomplete, type="file")]
    try:
        words = dict.fromkeys(source(ctx, incomplete))
    except PathmeshError:  # an error message would appear in the middle of the command line
        return []
    return [CompletionItem(word) for word in words if word.startswith(incomplete) and _SHELL_SAFE.fullmatch(word)]


def _get(ctx: click.Context, path: str) -> Any:
    return ctx.ensure_object(Console).client(COMPLETION_TIMEOUT_SECONDS).get(path)


def _field_source(path: str, field: str) -> CandidateSource:
    """Return a source that lists one field of each entry at an API path. The list's JSON key is the path's last segment."""
    return lambda ctx, _: [entry[field] for entry in _get(ctx, path)[path.rpartition("/")[2]]]


_nodes = _field_source("/v1/nodes", "node")
_storages = _field_source("/v1/storages", "id")


def _luns(ctx: click.Context, prefix: str) -> list[str]:
    """Return one name per LUN: its alias if that matches the typed prefix, otherwise its WWID."""
    names = ((entry["options"].get("alias"), entry["wwid"]) for entry in _get(ctx, WWIDS_ROUTE)["wwids"])
    return sorted(alias if alias and alias.startswith(prefix) else wwid for alias, wwid in names)


def _parts(ctx: click.Context, prefix: str, *, kinds: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield one word per part of the SAN: its name if that is unique and matches the typed prefix, otherwise its ID."""
    parts = _get(ctx, "/v1/san")["parts"]
    counts = Counter(part["name"] for part in parts)
    for part in parts:
        if not kinds or part["kind"] in kinds:
            yield part["name"] if counts[part["name"]] == 1 and part["name"].startswith(prefix) else part["id"]


def _guests(ctx: click.Context, _: str) -> list[str]:
    return [str(word) for guest in _get(ctx, "/v1/guests")["guests"] for word in (guest["id"], guest["name"]) if word]


def _changes(ctx: click.Context, _: str) -> list[str]:
    return [format_edit(entry["edit"]) for entry in _get(ctx, "/v1/history")["edits"]]


def _storage_types(ctx: click.Context, _: str) -> Iterable[str]:
    from apply.options.lookup import STORAGE_TYPES

    return STORAGE_TYPES


def _codes(ctx: click.Context, _: str) -> Iterable[str]:
    from store.codes.table import CODE_TABLE

    return sorted(CODE_TABLE)


def _section(ctx: click.Context) -> Any:
    """Fetch the configuration section that the command line refers to."""
    for name, base in (("wwid", WWIDS_ROUTE), ("storage_id", STORAGES_ROUTE)):
        if name in ctx.params:
            return _get(ctx, section_path(base, str(ctx.params[name])))
    return _get(ctx, DEFAULTS_ROUTE)


def _options(ctx: click.Context) -> dict[str, tuple[str, ...]]:
    """Return the options that the section accepts, each with its keyword values."""
    from apply.options.lookup import input_field_for, storage_scope
    from apply.options.option import Scope
    from apply.options.tables import OPTION_TABLES

    scope: Scope | None = Scope.WWID if "wwid" in ctx.params else Scope.DEFAULTS
    if "storage_id" in ctx.params:
        scope = storage_scope(str(ctx.params.get("type") or _section(ctx)["type"]))
    return {name: input_field_for(option.type).words for name, option in sorted(OPTION_TABLES[scope].items())} if scope else {}


def _assignments(ctx: click.Context, prefix: str) -> list[str]:
    """Complete `option=`, and then the value. bash splits an assignment into three words and replaces only the value."""
    options = _options(ctx)
    name, equals, value = prefix.partition("=")
    head = name + equals
    if not equals:
        name, value, head = _bash_assignment_name(), prefix, ""
    if not name:
        return [f"{option}=" for option in options]
    if name == "nodes":
        *chosen, _ = value.split(",")
        return [head + ",".join([*chosen, node]) for node in _nodes(ctx, "") if node not in chosen]
    return [head + word for word in options.get(name.replace("_", "-"), ())]


def _bash_assignment_name() -> str:
    """Return the option name before the `=` at or just before the cursor, or an empty string."""
    cursor = os.environ["COMP_CWORD"]
    match os.environ["COMP_WORDS"].split("\n")[: int(cursor) + 1] if cursor.isdecimal() else []:
        case [*_, name, "="] | [*_, name, "=", _] if not name.startswith("-"):
            return str(name)
    return ""


_SOURCES: Mapping[str, CandidateSource] = {
    **dict.fromkeys(("wwid", "wwids", "lun", "luns", "resource", "ignore_lun"), _luns),
    **dict.fromkeys(("node", "nodes", "canaries", "ignore_node", "node name", "storage create-vg ignored", "lun retire ignored"), _nodes),
    **dict.fromkeys(("storage", "storages", "storage_id", "storage_ids"), _storages),
    **dict.fromkeys(("options", "lun more"), _assignments),
    **dict.fromkeys(("lun unset options", "defaults unset options", "storage set unwanted"), lambda ctx, _: _section(ctx)["options"]),
    **dict.fromkeys(("part", "parts", "san after"), _parts),
    "ports": partial(_parts, kinds=("host-port", "array-port")),
    "san confirm array": partial(_parts, kinds=("array",)),
    "guest": _guests,
    "incident_id": _field_source("/v1/incidents", "id"),
    "edit": _changes,
    **dict.fromkeys(("status name", "matrix name"), lambda ctx, begun: [*_nodes(ctx, begun), *_luns(ctx, begun)]),
    "lun add wwid": lambda ctx, _: [entry["wwid"] for entry in _get(ctx, "/v1/luns/scan")["luns"] if not entry.get("retired")],
    "storage add type": _storage_types,
    "storage add storage_id": lambda ctx, _: (),
    "config history key": lambda ctx, begun: ["defaults", "overrides", *_luns(ctx, begun), *_storages(ctx, begun)],
    "resolve key": _field_source("/v1/conflicts", "key"),
    "explain code": _codes,
    "task_id": _field_source("/v1/tasks", "id"),
    "token_id": _field_source("/v1/members/tokens", "id"),
    "matrix kind": lambda ctx, _: _get(ctx, "/v1/matrix?limit=1")["kinds"],
    "matrix state": lambda ctx, _: LUN_STATES,
}
"""Completion sources by parameter name, optionally prefixed with the start of the command path. The longest match wins."""
