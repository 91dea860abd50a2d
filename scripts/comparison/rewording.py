"""A copy of the work tree in which every message and hint has other words, to show that no decision depends on them.

Each English string is enciphered with a key of its own, so that no search for words finds them, and no two strings stay equal.
Commands, placeholders, names and the length of each word stay. Apart from their letters, the copy's answers must therefore be the same.
"""

import ast
import random
import re
import shutil
import string
from pathlib import Path
from typing import Any

from scripts.comparison.recording import Recording
from scripts.revisions import CHECKOUT, PACKAGES

_OF_OTHER_PROGRAMS = ("apply/simulated/", "agent/demo/", "store/database/", "store/migrations/")
"""These folders have the words of multipathd, of the simulated SAN, and SQL."""
_IN_IDS = (
    "apply/config/checks/missed_luns.py",
    "apply/files/audit/ignored_lines.py",
    "apply/files/audit/unused_settings.py",
    "apply/syntax/keywords.py",
    "apply/syntax/reader.py",
)
"""The descriptions of faults in a multipath file are the keys of stored acceptances, so `test_fault_keys.py` forbids rewording them."""
_ENGLISH = re.compile(
    r"(?<![\w`<|=-])(?:the|an?|is|are|was|has|have|no|not|cannot|of|to|on|with|its|it|and|or|for|from|does|run)(?![\w`>|=-])", re.IGNORECASE
)
_NO_MESSAGE = re.compile(
    r"\n|\b(?:SELECT|CREATE|INSERT|UPDATE|DELETE|REPLACE|AND)\b|^No such file|^Not Present$|^for \w+ in .*; do |^import \w+, "
)
"""The content of a file, SQL, the words of the C library and of the kernel, and programs for a shell or Python."""
_PART = re.compile(r"(`)|\{[^{}\s]*\}|<\w+:|(?<![^\s(\"':])([A-Za-z][a-z]+)(?=[.,:;?)>\"']*(?:\s|$))")
"""Group 1 begins or ends a command, and group 2 is a plain word. The other alternatives skip a template's field, and the kind of a mark."""
_SEARCHES = {"compile", "search", "match", "fullmatch", "sub", "findall", "finditer", "startswith", "endswith", "partition", "split"}
_LETTER_OR_COMMAND = re.compile(r"(`[^`\n]*`)|[A-Za-z]")


class _Rewording(ast.NodeTransformer):
    """The change of one module. Docstrings stay, and so do keys, which are identifiers, and the patterns for other programs' output."""

    def __init__(self, name: str) -> None:
        self._name = name
        self.count = 0

    def visit_Expr(self, node: ast.Expr) -> ast.AST:
        return node if isinstance(node.value, ast.Constant) else self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> ast.AST:
        is_search = isinstance(node.func, ast.Attribute) and node.func.attr in _SEARCHES
        return node if is_search else self.generic_visit(node)

    def visit_keyword(self, node: ast.keyword) -> ast.AST:
        return node if node.arg == "key" else self.generic_visit(node)

    def visit_Assign(self, node: ast.Assign) -> ast.AST:
        return node if ast.unparse(node.targets[0]) == "key" else self.generic_visit(node)

    def visit_Compare(self, node: ast.Compare) -> ast.AST:
        return node

    def visit_Constant(self, node: ast.Constant) -> ast.AST:
        self._reword([node])
        return node

    def visit_JoinedStr(self, node: ast.JoinedStr) -> ast.AST:
        self._reword([part for part in node.values if isinstance(part, ast.Constant)])
        for part in node.values:
            if isinstance(part, ast.FormattedValue):
                part.value = self.visit(part.value)
        return node

    def _reword(self, parts: list[ast.Constant]) -> None:
        """Encipher the parts of one string, if it is English. A command can continue in the next part."""
        text = "X".join(part.value for part in parts if isinstance(part.value, str))
        if " " not in text or not _ENGLISH.search(text) or _NO_MESSAGE.search(text):
            return
        self.count += 1
        letters = "".join(random.Random(f"{self._name}:{self.count}").sample(string.ascii_lowercase, 26))
        key = str.maketrans(string.ascii_letters, letters + letters.upper())
        in_command = False

        def encipher(match: re.Match[str]) -> str:
            nonlocal in_command
            in_command ^= bool(match[1])
            return match[0].translate(key) if match[2] and not in_command else match[0]

        enciphered = _PART.sub(encipher, text)
        start = 0
        for part in parts:
            end = start + len(str(part.value))
            part.value = enciphered[start:end]
            start = end + 1


def reworded(source: str, name: str) -> str:
    """Return a module with other words in its English strings. `name` seeds the keys."""
    return ast.unparse(_Rewording(name).visit(ast.parse(source)))


def write_reworded_copy(tree: Path) -> None:
    """Copy the work tree to a new directory, and reword the four packages there."""
    for folder in (*PACKAGES, "scripts", "tests", "packaging"):
        shutil.copytree(CHECKOUT / folder, tree / folder, ignore=shutil.ignore_patterns("__pycache__"))
    for file in (file for package in PACKAGES for file in (tree / package).rglob("*.py")):
        name = str(file.relative_to(tree))
        if not name.startswith((*_OF_OTHER_PROGRAMS, *_IN_IDS)):
            file.write_text(reworded(file.read_text(), name))
    # The sequences check the English of an alert's subject, which the copy does not have.
    with (tree / "tests/agent/sequences/same_problems.py").open("a") as checks:
        checks.write("\n\ndef in_subject(worst, alert):\n    pass\n")


def without_words(recording: Recording) -> Recording:
    """Return the recording with one letter in place of all letters of its texts. Their commands stay, and so do codes and IDs in JSON."""
    answers = {step: {question: _masked(answer) for question, answer in answers.items()} for step, answers in recording.answers.items()}
    return Recording(answers, recording.failures)


def _masked(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _masked(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_masked, value))
    if isinstance(value, str) and " " in value:
        return _LETTER_OR_COMMAND.sub(lambda match: match[1] or "x", value)
    return value
