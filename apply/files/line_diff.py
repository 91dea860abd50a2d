"""Unified diffs of long texts that consist of small keyed chunks, such as the sections of LUNs.

Chunks are aligned by key, and lines are compared only within a chunk, so the time is linear in the size of the text. On its own,
`difflib` compares the equal lines of all LUNs with each other, which takes half a minute if one option of 4,000 LUNs changes.
"""

from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from typing import NamedTuple

_CONTEXT = 3
"""The number of context lines around a change."""


class DiffChunk(NamedTuple):
    """Consecutive lines, without line endings. The key is unique within a text."""

    key: object
    lines: Sequence[str]


class _Opcode(NamedTuple):
    """An opcode in `difflib`'s format: one step that turns lines of the old text into lines of the new one."""

    tag: str
    old_start: int
    old_end: int
    new_start: int
    new_end: int


class _Aligned(SequenceMatcher[str]):
    """A matcher with precomputed opcodes, which lets `difflib` group them into hunks."""

    def __init__(self, opcodes: Sequence[_Opcode]) -> None:
        super().__init__()
        self._precomputed = list(opcodes)

    def get_opcodes(self) -> list[_Opcode]:  # type: ignore[override]
        return self._precomputed


def unified_chunk_diff(before: Sequence[DiffChunk], after: Sequence[DiffChunk], old_name: str, new_name: str) -> Iterator[str]:
    """Yield the lines of the diff without line endings. Yield nothing if the texts are equal."""
    old: list[str] = []
    new: list[str] = []
    opcodes: list[_Opcode] = []
    for first, second in _align(before, after):
        old_offset, new_offset = len(old), len(new)
        old += first
        new += second
        if first == second:
            _add(opcodes, _Opcode("equal", old_offset, len(old), new_offset, len(new)))
            continue
        for tag, old_start, old_end, new_start, new_end in SequenceMatcher(None, first, second, autojunk=False).get_opcodes():
            _add(opcodes, _Opcode(tag, old_offset + old_start, old_offset + old_end, new_offset + new_start, new_offset + new_end))
    if any(step.tag != "equal" for step in opcodes):
        yield f"--- {old_name}"
        yield f"+++ {new_name}"
        yield from _hunks(old, new, opcodes)


def _align(before: Sequence[DiffChunk], after: Sequence[DiffChunk]) -> Iterator[tuple[Sequence[str], Sequence[str]]]:
    """Yield the old and new lines of each chunk. A chunk that has moved appears as a deletion and an insertion."""
    indexes = {chunk.key: index for index, chunk in enumerate(after)}
    done = 0
    for chunk in before:
        index = indexes.get(chunk.key, -1)
        if index < done:
            yield chunk.lines, ()
            continue
        yield from (((), new.lines) for new in after[done:index])
        yield chunk.lines, after[index].lines
        done = index + 1
    yield from (((), new.lines) for new in after[done:])


def _add(opcodes: list[_Opcode], step: _Opcode) -> None:
    """Append an opcode, merging it into the previous one if they have the same tag."""
    if opcodes and opcodes[-1].tag == step.tag:
        last = opcodes.pop()
        step = _Opcode(step.tag, last.old_start, step.old_end, last.new_start, step.new_end)
    opcodes.append(step)


def _hunks(old: Sequence[str], new: Sequence[str], opcodes: Sequence[_Opcode]) -> Iterator[str]:
    for group in _Aligned(opcodes).get_grouped_opcodes(_CONTEXT):
        first, last = group[0], group[-1]
        yield f"@@ -{_range(first[1], last[2])} +{_range(first[3], last[4])} @@"
        for tag, old_start, old_end, new_start, new_end in group:
            if tag == "equal":
                yield from (f" {line}" for line in old[old_start:old_end])
            if tag in ("replace", "delete"):
                yield from (f"-{line}" for line in old[old_start:old_end])
            if tag in ("replace", "insert"):
                yield from (f"+{line}" for line in new[new_start:new_end])


def _range(start: int, end: int) -> str:
    """Format a range as diff(1) does: the first line and the count. An empty range names the preceding line."""
    count = end - start
    return str(start + 1) if count == 1 else f"{start + (count > 0)},{count}"
