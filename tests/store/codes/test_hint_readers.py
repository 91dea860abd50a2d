"""The rules that give each step of a hint its role, and keep it."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.lint_wording import name_of
from store.codes.advice import Role
from tests.store.codes.markers import ACCEPT, LOSES_DATA

ROOT = Path(__file__).parents[3]
_TEXT_OF_ADVICE = {"hint", "hint_for", "text_of", "next_step", "instructions"}
_WORDS = ("hint", "cure", "advice", "next_step", "step.", "first_steps", "instructions", "accept id")
LISTS_PROBLEMS = (
    "agent/cluster/",
    "agent/features/",
    "agent/reports/own_node/node_findings.py",
    "agent/host/",
    "apply/cells/",
    "apply/tasks/",
)
MAY_HAVE_MARKERS = {
    "agent/cli/": "it prints its texts itself",
    "apply/tasks/retire/operations.py": "a message names `dmsetup message`",
}


def _has_text_of_advice(node: ast.AST) -> bool:
    if name_of(node) == "Step" and ast.unparse(node).endswith("Role.QUOTED)"):
        return False
    if isinstance(node, ast.BoolOp) and name_of(node.values[-1]) == "advice":
        return False
    return (not isinstance(node, ast.Name) and name_of(node) in _TEXT_OF_ADVICE) or any(
        map(_has_text_of_advice, ast.iter_child_nodes(node))
    )


def lost_roles(tree: ast.Module) -> list[int]:
    """Return the lines that give a finding the text of another hint, in which a step that loses data would be a first step."""
    lines = []
    for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
        creates = name_of(call) in ("finding", "Finding")
        hints = [item.value for item in call.keywords if item.arg == "advice" or (creates and item.arg == "hint")]
        hints += call.args if ast.unparse(call.func) == "Advice.of" else call.args[2:3] if creates else []
        lines += [hint.lineno for hint in hints if _has_text_of_advice(hint)]
    return lines


def _texts(node: ast.AST, role: Role = Role.FIRST) -> Iterator[tuple[int, str, Role]]:
    """Yield the strings of a module with their roles, except for docstrings."""
    match node:
        case ast.Expr(ast.Constant()):
            return
        case ast.Constant(str(text)):
            yield node.lineno, text, role
        case ast.Call(ast.Name("Step"), [template, ast.Attribute(ast.Name("Role"), name)]):
            yield from _texts(template, Role[name])
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _texts(child, role)


def missing_roles(tree: ast.Module) -> list[int]:
    """Return the lines with a string that loses data or offers an acceptance, but lacks that role."""
    lines = []
    for line, text, role in _texts(tree):
        needed = {Role.LOSES_DATA} if LOSES_DATA.search(text) else {Role.ACCEPT} if ACCEPT in text else set()
        if needed - {role, Role.LOSES_DATA if role is Role.BY_HAND else role}:
            lines.append(line)
    return lines


@pytest.mark.parametrize(
    "source", ['item._replace(advice=f"Wait. {item.hint}")', "finding(CODE, message, hint_for(OTHER))", 'Advice.of("Wait", part["hint"])']
)
def test_the_scan_finds_a_hint_that_loses_its_roles(source: str) -> None:
    assert lost_roles(ast.parse(source)) == [1]


@pytest.mark.parametrize(
    "source", ['x = "Wait. Or run `pathmesh lun retire LUN --dead`"', 'Step("Run `pathmesh accept ID -h`", Role.DETAILS)']
)
def test_the_scan_finds_a_step_without_its_role(source: str) -> None:
    assert missing_roles(ast.parse(source)) == [1]


def _statements_about_hints(source: str) -> ast.Module:
    """Return only the top-level statements that can break a rule, which saves most of the scan's time."""
    lines = source.lower().split("\n")
    numbers = [
        number for number, line in enumerate(lines, 1) if any(map(line.__contains__, _WORDS)) or ("`" in line and LOSES_DATA.search(line))
    ]
    statements = ast.parse(source).body if numbers else []
    return ast.Module([item for item in statements if any(item.lineno <= number <= (item.end_lineno or 0) for number in numbers)], [])


@pytest.mark.slow
def test_every_step_has_its_role_and_keeps_it() -> None:
    faults = []
    for file in sorted(file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py")):
        name, source = str(file.relative_to(ROOT)), file.read_text()
        tree = _statements_about_hints(source)
        if name.startswith(LISTS_PROBLEMS):
            faults += [f"{name}:{line}: pass the `Advice` instead of its text" for line in lost_roles(tree)]
        if not name.startswith(tuple(MAY_HAVE_MARKERS)):
            faults += [f"{name}:{line}: make this sentence a `Step` with its role" for line in missing_roles(tree)]
    assert not faults, "\n".join(faults)
