"""Comparison of the output that a page shows with the real output.

A line that is only `…` matches any number of lines, and `…` within a line matches any text. Blank lines, padding and values that differ
between runs are ignored.
"""

import re
from collections.abc import Sequence

ELLIPSIS = "…"
_VOLATILE = [
    (re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(Z| UTC)?"), "<time>"),
    (re.compile(r"\b[0-9a-f]{8}:\d+\b"), "<change>"),
    (re.compile(r"\b(task( show| cancel)?) [0-9a-f]{8}\b"), r"\1 <task>"),
    (re.compile(r"\b([0-9a-f]{12}|[0-9a-f]{64})\b"), "<hash>"),
    (re.compile(r"\b(\d+ min( \d+ s)?|\d+(\.\d+)? m?s)\b"), "<duration>"),
    (re.compile(r"(?<=\.) \((at least )?<duration>\)$"), ""),  # the age of a problem, which is not always shown
    (re.compile(r"[\w.-]+(?=@(n\d|…))"), "<user>"),
    (re.compile(r"\b[\d,]+ bytes\b"), "<size>"),
    (re.compile(r"\s+"), " "),
]


def matches(expected: Sequence[str], output: str) -> bool:
    """Return whether `output` is what the `expected` lines show."""
    lines = [line for line in output.splitlines() if line.strip()]
    # The possible numbers of lines that the patterns so far have consumed.
    positions = {0}
    for pattern in filter(str.strip, expected):
        if pattern.strip() == ELLIPSIS:
            positions = set(range(min(positions), len(lines) + 1))
        else:
            positions = {position + 1 for position in positions if position < len(lines) and _line_matches(pattern, lines[position])}
        if not positions:
            return False
    return len(lines) in positions


def matches_in_any_order(expected: Sequence[str], output: str) -> bool:
    """Return whether `output` contains each `expected` line. The number of a numbered item may differ."""
    return all(matches([ELLIPSIS, re.sub(r"^ *\d+ ", ELLIPSIS, pattern), ELLIPSIS], output) for pattern in expected)


def refreshed(expected: Sequence[str], output: str) -> list[str]:
    """Return the lines to show for `output`, keeping the omissions of `expected` that still apply."""
    lines = [line.rstrip() for line in output.rstrip().splitlines()]
    result: list[str] = []
    position = 0
    unmatched: list[str] = []
    for pattern in filter(str.strip, expected):
        match = next((index for index in range(position, len(lines)) if _line_matches(pattern, lines[index])), None)
        if match is None or pattern.strip() == ELLIPSIS:
            unmatched.append(pattern.strip())
            continue
        result += [ELLIPSIS] if unmatched == [ELLIPSIS] else lines[position:match]
        result.append(pattern if ELLIPSIS in pattern else lines[match])
        position, unmatched = match + 1, []
    return result + ([ELLIPSIS] if unmatched == [ELLIPSIS] else lines[position:])


def _line_matches(pattern: str, line: str) -> bool:
    parts = _normalize(pattern).split(ELLIPSIS)
    return re.fullmatch(".*".join(re.escape(part.strip()) for part in parts), _normalize(line)) is not None


def _normalize(line: str) -> str:
    for pattern, replacement in _VOLATILE:
        line = pattern.sub(replacement, line)
    return line.strip()
