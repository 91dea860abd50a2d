"""The `pathmesh conflicts` and `resolve` commands, which list and resolve concurrent edits of one entry."""

import json
import re
from collections.abc import Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import TYPE_CHECKING

import click

from agent.cli.base import CliUsageError, Command, exit_with
from agent.cli.client import DEFAULTS_ROUTE, OVERRIDES_ROUTE, WWIDS_ROUTE, AgentClient, percent_encode, section_path
from agent.cli.errors import EXIT_CONFLICT, ApiError
from agent.cli.screens.conflicts import conflict_lines
from agent.cli.screens.layout import wrap_lines
from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_edit
from agent.cli.writes import (
    WriteOptions,
    canonical_option_name,
    checked_client,
    is_dev_null,
    preview_and_write,
    print_write_result,
    read_document,
    source_name,
    write_options,
)
from store.document import OVERRIDES, STORAGE_PREFIX, WWID_PREFIX
from store.errors import PathmeshError
from store.text_decoding import strip_punctuation

if TYPE_CHECKING:
    from agent.responses.config import ConflictJson, ConflictsJson, SiblingJson
    from agent.responses.writes import WriteJson

_HEADER = re.compile(r"[a-z][a-z0-9-]*:\s+\S+")


@click.command(cls=Command)
@click.pass_obj
def conflicts(console: Console) -> None:
    """List conflicting changes to the configuration.

    A conflict occurs when two nodes change the same section before either has received the other's change. All nodes use the version marked
    `applied` until you run `pathmesh resolve`. Each version lists its changes from the common version, or all of its options if that is
    not known.

    The exit status is 4 if there is an open conflict.
    """
    body: ConflictsJson = console.get("/v1/conflicts")
    open_conflicts = body["conflicts"]
    if console.output == "json":
        console.json(body)
    elif console.output == "tsv":
        header = ("key", "number", "dot", "applied", "author", "wall", "reason", "value")
        console.table(header, [row for conflict in open_conflicts for row in _tsv_records(conflict)])
    else:
        for conflict in open_conflicts:
            console.lines(wrap_lines(console, conflict_lines(console, conflict)))
        if not open_conflicts:
            console.info("no conflicts")
    if open_conflicts:
        exit_with(EXIT_CONFLICT)


@click.command(cls=Command)
@click.argument("key")
@click.option("--merge", is_flag=True, help="Keep the changes of all sides, or refuse and change nothing.")
@click.option("--take", metavar="N", help="Keep this version. Specify its number in `pathmesh conflicts`, or its change ID.")
@click.option("--value", "source", metavar="FILE|-", help="Use a new value from this file, as `option value` lines or as JSON.")
@write_options
@click.pass_obj
def resolve(console: Console, key: str, merge: bool, take: str | None, source: str | None, write: WriteOptions) -> None:
    """Resolve a conflict by merging, choosing or replacing its versions.

    KEY is the section, as shown by `pathmesh conflicts`, or the alias of a LUN.

    --merge works for the defaults, a LUN or a storage. It refuses if two sides have changed one option in different ways, if one has
    removed the section, or if their common version is not certain.

    The file for --value contains either `option value` lines, as printed by `pathmesh config show`, or a JSON object. JSON `null` removes
    the section. For the section `overrides`, the file contains the text of the overrides.

    On a terminal, the command asks for confirmation before it removes a LUN or a storage.

    The command resolves only the versions that this node has received. A version that arrives later remains a conflict. If more versions
    may still arrive, pass the change ID to --take instead of the number.

    \b
    Examples:
      pathmesh resolve vm-01 --merge
      pathmesh resolve wwid/3624a9370e92ace0b12e941bf000cb4d5 --take 2
      pathmesh resolve defaults --take 9f3a21c0:17
      pathmesh resolve defaults --value merged.txt --reason "both changes"
    """
    choices = [name for name, is_given in (("--merge", merge), ("--take", take is not None), ("--value", source is not None)) if is_given]
    if len(choices) != 1:
        problem = f"{' and '.join(choices)} cannot be combined" if choices else "no version to keep is specified"
        raise CliUsageError(f"{problem}: use either --take or --value, or --merge to keep all changes")
    client = checked_client(console, write, OVERRIDES_ROUTE if key == OVERRIDES else DEFAULTS_ROUTE)
    listing: ConflictsJson = client.get("/v1/conflicts")
    open_conflicts = {entry["key"]: entry for entry in listing["conflicts"]}
    key = key if key in open_conflicts else _lun_key(client, key)
    conflict = open_conflicts.get(key)
    if conflict is None:
        raise PathmeshError(f"{key} has no conflict", code="no-conflict", hint="Run `pathmesh conflicts` to list the open conflicts")
    siblings = conflict["siblings"]
    body: dict[str, object] = {"dots": [sibling["dot"] for sibling in siblings]}
    if merge:
        body["merge"] = True
    elif take is not None:
        body["take"] = _sibling_number(siblings, take)
    else:
        body["value"] = _read_value(key, siblings, str(source))
    path = f"/v1/conflicts/{percent_encode(key)}/resolve"
    answer: WriteJson = preview_and_write(console, write, lambda write: write.send(client, "POST", path, **body))
    print_write_result(console, answer, subject=key)


def _lun_key(client: AgentClient, key: str) -> str:
    """Return the configuration key of the LUN that `key` names, or `key` itself if there is no such LUN."""
    try:
        return WWID_PREFIX + str(client.get(section_path(WWIDS_ROUTE, key.removeprefix(WWID_PREFIX)))["wwid"])
    except ApiError as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        return key


def _sibling_number(siblings: "Sequence[SiblingJson]", take: str) -> int:
    """Return the 1-based number of the sibling that `take` selects, by number or by edit. A prefix of the edit's actor is enough."""
    take = strip_punctuation(take)
    if take.isascii() and take.isdigit() and 1 <= int(take) <= len(siblings):
        return int(take)
    actor, colon, counter = take.lower().partition(":")
    dots = [sibling["dot"].partition(":") for sibling in siblings]
    matches = [
        n for n, (a, _, c) in enumerate(dots, start=1) if actor and a.startswith(actor) and (c == counter if colon else len(actor) >= 8)
    ]
    if len(matches) > 1:
        candidates = " and ".join(siblings[n - 1]["dot"] for n in matches)
        raise CliUsageError(f"{take!r} matches more than one version: {candidates}")
    if not matches:
        available = ", ".join(format_edit(sibling["dot"]) for sibling in siblings)
        raise CliUsageError(f"no version {take!r}: specify a number from 1 to {len(siblings)} or a change ID ({available})")
    return matches[0]


def _read_value(key: str, siblings: "Sequence[SiblingJson]", source: str) -> dict[str, str] | None:
    """Read the options for the section `key` from a file. None removes the section. An empty input is accepted only from /dev/null."""
    from store import section_config

    text = read_document(source)
    if key == OVERRIDES:
        return None if is_dev_null(source) else {"text": text}
    if text.strip() == "null" or text.lstrip().startswith("{"):
        return _json_value(text)
    lines = ["" if line.lstrip().startswith("#") else line.strip() for line in text.split("\n")]
    first = next(filter(None, lines), "")
    if not first and not is_dev_null(source):
        hint = f"For a section without options, write only `{_section_header(key, siblings)}`. To remove the section, write `null`"
        raise PathmeshError(f"{source_name(source)} contains no value", code="no-section", hint=hint)
    has_header = _HEADER.fullmatch(first) and (key.startswith(STORAGE_PREFIX) or first.startswith(("wwid:", "defaults:")))
    added = 0 if has_header else 1  # without a header, a first line such as `alias: x` is an option
    if added:
        first = _section_header(key, siblings)
        lines.insert(0, first)
    begin = lines.index(first)
    body = [f"\t{line or '#'}" for line in lines[begin + 1 :]]  # preserves the line numbers
    parsed = section_config.parse("\n".join(["#"] * begin + [first, *body]) + "\n")
    issues = [issue._replace(line=issue.line - added) for issue in parsed.issues]
    document = section_config.to_document(replace(parsed, issues=tuple(issues)))
    if list(document) != [key]:
        raise CliUsageError(f"the value is for {', '.join(document)}, not for {key}")
    return {canonical_option_name(name): value for name, value in document[key].items()}


def _section_header(key: str, siblings: "Sequence[SiblingJson]") -> str:
    kind, _, name = key.partition("/")
    if key.startswith(STORAGE_PREFIX):
        kind = next((str(s["value"]["type"]) for s in siblings if s["value"] and "type" in s["value"]), "")
        if not kind:
            raise CliUsageError(
                f"the type of {key} is unknown, because every version is a removal. Start the value with the line `TYPE: {name}`"
            )
    return f"{kind}: {name or 'global'}"


def _json_value(text: str) -> dict[str, str] | None:
    try:
        value = json.loads(text)
    except RecursionError:
        raise CliUsageError("the value is nested too deeply") from None
    except ValueError as error:
        raise CliUsageError(f"the value is not valid JSON: {error}") from None
    if value is None:
        return None
    if not all(isinstance(item, str | int) for item in value.values()):
        raise CliUsageError("the value must map options to strings")
    bool_names = {True: "yes", False: "no"}
    return {canonical_option_name(name): bool_names[v] if isinstance(v, bool) else str(v) for name, v in value.items()}


def _tsv_records(conflict: "ConflictJson") -> list[tuple[str, ...]]:
    return [
        (
            conflict["key"],
            str(number),
            sibling["dot"],
            "yes" if sibling["winner"] else "no",
            sibling["author"],
            sibling["wall"],
            sibling["reason"],
            json.dumps(sibling["value"], sort_keys=True, ensure_ascii=False),
        )
        for number, sibling in enumerate(conflict["siblings"], start=1)
    ]
