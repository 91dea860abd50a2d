"""Every text that advises to resume a guest first says to make sure that it runs nowhere else.

A guest that was paused during an outage may have been started on another host. Resuming it then gives its disks two writers.
"""

import ast
import re
from pathlib import Path

import pytest

from agent.cluster.diagnosis.impact.interrupted_io import RESUME_STEP
from store.codes.table import CONDITIONS

ROOT = Path(__file__).parents[1]
RESUMING = re.compile(r"\b(resume|resuming|unpause)\b", re.IGNORECASE)
CAUTION = re.compile(r"make sure that .{1,40} runs? nowhere else", re.IGNORECASE)
NO_GUEST = re.compile(
    r"dmsetup resume|resume map|`resume`|\?resume=|^resume$|unless they resume|can resume (with|while)|Resume( \(\{n\} new\))?\""
)
"""The uses of the word for maps, heartbeats, transfers and streams of events."""


def mentions_resuming(text):
    return RESUMING.search(NO_GUEST.sub("", text))


def is_safe(text):
    text = NO_GUEST.sub("", " ".join(text.split()))
    resuming, caution = RESUMING.search(text), CAUTION.search(text)
    return resuming is None or (caution is not None and caution.start() < resuming.start())


def strings_of(node):
    """Yield the string literals below a node of a syntax tree, except docstrings. A formatted string is one text."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(part.value if isinstance(part, ast.Constant) else "NAME" for part in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from strings_of(child)


def all_texts():
    for entry in CONDITIONS.values():
        yield from (step.text for step in entry.advice.steps)  # a screen can show one step without the others
        yield entry.follow_up
    for package in ("agent", "apply", "gossip", "store"):
        for source in map(Path.read_text, (ROOT / package).rglob("*.py")):
            if RESUMING.search(source):
                yield from strings_of(ast.parse(source))
    yield from (ROOT / "agent/web/static/strings/en.js").read_text().splitlines()
    for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md")):
        if "internals" not in page.parts:
            yield from re.split(r"\n(?=\n|\||- )", page.read_text())


def test_every_step_warns_before_it_resumes():
    texts = [text for text in all_texts() if mentions_resuming(text)]
    assert RESUME_STEP in texts
    assert [text for text in texts if not is_safe(text)] == []


@pytest.mark.parametrize("text", ["Run `virsh resume shop1`", "Resume the guest. Make sure that it runs nowhere else"])
def test_a_missing_or_late_warning_is_found(text):
    assert mentions_resuming(text) and not is_safe(text)
