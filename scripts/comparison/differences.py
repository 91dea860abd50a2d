"""The differences between two recordings, each reduced to the words or the key that changed, so that repetitions can be grouped."""

import json
import re
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from enum import Enum
from typing import Any, NamedTuple

from scripts.comparison.recording import JSON, STATUS, Recording

_WORDS = re.compile(r"[\w-]+|\s+|.")
_NAMING_KEYS = ("code", "wwid", "name", "node", "kind")
"""The keys by which an item of a list is recognized after a change. IDs are not among them, so a changed ID is shown as such."""


class Kind(Enum):
    """The kinds of difference, the most serious first."""

    STATUS = "Exit status"
    ANSWER = "Answer"
    KEY = "JSON key"
    ITEM = "List item"
    VALUE = "Value"
    LINE = "Line"


class Change(NamedTuple):
    """One difference in an answer. A side is None if it lacks the thing. Changes with the same `kind` and `essence` are repetitions."""

    kind: Kind
    essence: tuple[str, ...]
    path: str
    old: str | None
    new: str | None


class Difference(NamedTuple):
    """A change and its place."""

    scenario: str
    step: str
    question: str
    change: Change


def differences(scenario: str, old: Recording, new: Recording) -> Iterator[Difference]:
    """Yield the differences. The answers that a failed scenario has not reached are left out, because its failure is reported."""
    for step in old.answers | new.answers:
        old_answers, new_answers = old.answers.get(step, {}), new.answers.get(step, {})
        for question in old_answers | new_answers:
            if question in old_answers and question in new_answers:
                for change in _answer_changes(old_answers[question], new_answers[question]):
                    yield Difference(scenario, step, question, change)
            elif not (new if question in old_answers else old).failures:
                sides = (question, None) if question in old_answers else (None, question)
                yield Difference(scenario, step, question, Change(Kind.ANSWER, (str(sides[0] is None),), "", *sides))


def _answer_changes(old: dict[str, Any], new: dict[str, Any]) -> Iterator[Change]:
    for part in old | new:
        if part == STATUS and old[part] != new[part]:
            statuses = str(old[part]), str(new[part])
            yield Change(Kind.STATUS, statuses, "", *statuses)
        else:
            yield from _changes("" if part == JSON else part, old.get(part, ""), new.get(part, ""))


def _dump(value: Any) -> str:
    return json.dumps(value, sort_keys=True, ensure_ascii=False)


def _changes(path: str, old: Any, new: Any) -> Iterator[Change]:
    """Yield at least one change unless the values are the same JSON. For Python, 1 would equal both 1.0 and true."""
    if _dump(old) == _dump(new):
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            if key not in new:
                yield Change(Kind.KEY, ("removed", f"{path}.{key}"), f"{path}.{key}", _dump(old[key]), None)
            elif key not in old:
                yield Change(Kind.KEY, ("added", f"{path}.{key}"), f"{path}.{key}", None, _dump(new[key]))
            else:
                yield from _changes(f"{path}.{key}", old[key], new[key])
    elif isinstance(old, list) and isinstance(new, list):
        yield from _item_changes(f"{path}[]", old, new)
    elif isinstance(old, str) and isinstance(new, str):
        yield from _line_changes(path, old, new)
    else:
        yield Change(Kind.VALUE, (path, _dump(old), _dump(new)), path, _dump(old), _dump(new))


def _item_changes(path: str, old: list[Any], new: list[Any]) -> Iterator[Change]:
    for before, after in _aligned([_name(item) for item in old], [_name(item) for item in new]):
        if before is not None and after is not None:
            yield from _changes(path, old[before], new[after])
        elif before is not None:
            yield Change(Kind.ITEM, ("removed", path), path, _dump(old[before]), None)
        elif after is not None:
            yield Change(Kind.ITEM, ("added", path), path, None, _dump(new[after]))


def _name(item: Any) -> str:
    return _dump([item.get(key) for key in _NAMING_KEYS] if isinstance(item, dict) else item)


def _line_changes(path: str, old_text: str, new_text: str) -> Iterator[Change]:
    old, new = old_text.split("\n"), new_text.split("\n")
    for before, after in _aligned(old, new):
        if before is not None and after is not None:
            if old[before] != new[after]:
                yield Change(Kind.VALUE, _changed_words(old[before], new[after]), path, old[before], new[after])
        elif before is not None:
            yield Change(Kind.LINE, ("removed", _shape(old[before])), path, old[before], None)
        elif after is not None:
            yield Change(Kind.LINE, ("added", _shape(new[after])), path, None, new[after])


def _aligned(old: Sequence[str], new: Sequence[str]) -> Iterator[tuple[int | None, int | None]]:
    """Yield every position of both sequences once, with that of its counterpart or with None."""
    for _, old_start, old_end, new_start, new_end in SequenceMatcher(None, old, new).get_opcodes():
        paired = min(old_end - old_start, new_end - new_start)
        for offset in range(paired):
            yield old_start + offset, new_start + offset
        for position in range(old_start + paired, old_end):
            yield position, None
        for position in range(new_start + paired, new_end):
            yield None, position


def _changed_words(old_line: str, new_line: str) -> tuple[str, ...]:
    """Return the distinct replacements that turn one line into the other. Changes of the padding count only if there are no others."""
    old, new = _WORDS.findall(old_line), _WORDS.findall(new_line)
    replacements = set()
    for operation, old_start, old_end, new_start, new_end in SequenceMatcher(None, old, new).get_opcodes():
        before, after = "".join(old[old_start:old_end]).strip(), "".join(new[new_start:new_end]).strip()
        if operation != "equal" and (before or after):
            replacements.add(f"{before} -> {after}")
    return tuple(sorted(replacements))


def _shape(line: str) -> str:
    """Return a line without its numbers and its padding, so that the same line for each LUN is one difference."""
    return " ".join(re.sub(r"\w*\d\w*", "0", line).split())
