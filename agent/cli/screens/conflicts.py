"""The screen of `pathmesh conflicts`: what each side has changed, which changes are out of effect, and how to resolve the conflict."""

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING

from agent.cli.terminal.console import Console
from agent.cli.terminal.output import format_edit, format_edit_author, format_reason, printable, printable_line
from store.document import OVERRIDES, TRIAL_KEY, in_document
from store.shell import shell_command

if TYPE_CHECKING:
    from agent.responses.config import ConflictJson

_TRIAL_OPEN = "  No version applies: the nodes stay held until you resolve the conflict, or run `pathmesh config rollout --abort`."
_TRIALS_ENDED = "  These trials have ended, and no node is held. Keep any version to clear the conflict. This changes no host."
_NOT_IN_EFFECT = "  (not in effect)"


def conflict_lines(console: Console, conflict: "ConflictJson") -> Iterator[str]:
    """Yield the lines that describe one conflict."""
    key = conflict["key"]
    alias = conflict["alias"]
    yield console.paint(printable(f"LUN {alias} ({key})" if alias else key), "bold")
    explanation = ""
    if is_trial := key == TRIAL_KEY:
        explanation = _TRIAL_OPEN if conflict.get("trial_open", True) else _TRIALS_ENDED
    for number, sibling in enumerate(conflict["siblings"], start=1):
        is_applied = sibling["winner"] and not is_trial
        applied = console.paint("  applied", "healthy") if is_applied else ""
        author = format_edit_author(sibling)
        yield f"  {number}  {format_edit(sibling['dot'])}  by {author}, {sibling['wall'] or '?'}{format_reason(sibling)}{applied}"
        for line in _side_lines(console, conflict, sibling["value"]):
            yield f"       {line}"
        if is_applied and conflict["why_applied"]:
            why = printable_line(conflict["why_applied"])
            explanation = f"  All nodes use version {number} until you resolve the conflict, because {why}."
    if explanation:
        yield explanation
    yield from _steps(conflict)


def _steps(conflict: "ConflictJson") -> Iterator[str]:
    name = conflict["alias"] or conflict["key"]
    take = shell_command("pathmesh", "resolve", name, "--take", "N")
    merge = conflict.get("merge")
    if merge is not None and merge["refusal"] is None:
        yield f"  To keep all changes, run: {shell_command('pathmesh', 'resolve', name, '--merge')}"
        yield f"  To keep only version N, run: {take}"
    elif merge is not None and in_document(conflict["key"]):
        yield f"  The versions cannot be merged, because {printable_line(str(merge['refusal']))}."
        yield f"  To keep version N, run: {take}"
        yield f"  To write a new version, run: {shell_command('pathmesh', 'resolve', name, '--value', 'FILE')}"
    else:
        yield f"  To keep version N, run: {take}"


def _side_lines(console: Console, conflict: "ConflictJson", value: Mapping[str, str] | None) -> list[str]:
    """Return a side's changes, or its whole value if the common version is not certain."""
    if not conflict["ancestor"]["known"] or not in_document(conflict["key"]):
        return _value_lines(value)
    before = conflict["ancestor"]["value"]
    in_effect = next(sibling["value"] for sibling in conflict["siblings"] if sibling["winner"])
    mark = "" if value == in_effect else console.paint(_NOT_IN_EFFECT, "warning")
    if value is None:
        return [f"removed the section{mark}"]
    if value == before:
        return ["no change from the common version"]
    old = before or {}
    if conflict["key"] == OVERRIDES:
        return [f"changed the text{mark}", *_text_diff(old.get("text", ""), value.get("text", ""))]
    lines = [] if before is not None else ["added the section"]
    for option in sorted({*old, *value}):
        if old.get(option) != value.get(option):
            applies = in_effect is not None and in_effect.get(option) == value.get(option)
            change = f"{option}: {old.get(option, '(not set)')} -> {value.get(option, '(not set)')}"
            lines.append(printable_line(change) + ("" if applies else mark))
    return lines


def _text_diff(before: str, after: str) -> list[str]:
    from difflib import unified_diff

    lines = unified_diff(before.splitlines(), after.splitlines(), lineterm="")
    return [printable(line) for line in islice(lines, 2, None)]  # the first two lines name the files


def _value_lines(value: Mapping[str, str] | None) -> list[str]:
    if value is None:
        return ["(removed)"]
    return [f"{printable(name)} {printable(line)}" for name in sorted(value) for line in str(value[name]).splitlines()]
