"""The rules that keep the words of a hint out of all decisions.

The scan recognizes a hint by its name, or by the name of what was assigned to a variable in the same function.
"""

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from store.codes.advice import Role
from store.codes.published import LOSES_DATA, advice_from_text

ROOT = Path(__file__).parents[3]
_HINT = re.compile(r"(?:^|_)(?:hint|cure|advice)$|^(?:hint_for|advice_for|next_step|instructions|first_steps)$", re.IGNORECASE)
_TEXT_OF_ADVICE = {"hint", "hint_for", "text_of", "next_step", "instructions"}
_PARTS_WITH_WORDS = {"text", "template", "steps"}
_STEP = re.compile(r"(?:^|_)step$")
_SEARCHES = {"startswith", "endswith", "find", "rfind", "index", "rindex", "count", "replace", "removeprefix", "removesuffix"}
_SEARCHES |= {"split", "rsplit", "partition", "rpartition", "search", "match", "fullmatch", "findall", "finditer", "sub", "subn"}
_WORDS = ("hint", "cure", "advice", "next_step", "step.", "first_steps", "instructions", "accept id")
_FULL_STOPS = {".", "?", "`"}
"""A screen may look at the last character, to end the sentence."""

MAY_SEARCH = {
    "agent/cli/screens/missing_disks.py": "it replaces a WWID, to print one step for several LUNs",
    "agent/features/alerts/short_message.py": "it checks that its own shortening has left the text whole",
}
LISTS_PROBLEMS = ("agent/cluster/", "agent/features/", "agent/reports/own_node/node_findings.py")
MAY_HAVE_MARKERS = {
    "agent/cli/": "it prints its texts itself",
    "apply/tasks/retire/operations.py": "a message names `dmsetup message`",
    "store/codes/published.py": "it defines the markers",
    "store/codes/advice.py": "it defines a marker",
}


def _name(node: ast.AST) -> str:
    match node:
        case ast.Name(name) | ast.Attribute(_, name) | ast.Subscript(_, ast.Constant(str(name))):
            return name
        case ast.Call(ast.Attribute(_, "get"), [ast.Constant(str(name)), *_]):
            return name
        case ast.Call(function):
            return _name(function)
    return ""


def _is_hint(node: ast.AST, aliases: set[str]) -> bool:
    """Return whether an expression has the words of a hint. A trait of an advice, such as its key, has none."""
    if _HINT.search(_name(node)) or (isinstance(node, ast.Name) and node.id in aliases):
        return True
    match node:
        case ast.Attribute(owner, part):
            return part in _PARTS_WITH_WORDS and (_is_hint(owner, aliases) or bool(_STEP.search(_name(owner))))
        case ast.Call(ast.Attribute(owner, "lower" | "upper" | "casefold" | "strip" | "rstrip")) | ast.Subscript(owner):
            return _is_hint(owner, aliases)
        case ast.Call(ast.Name("str" | "text_of" | "commands_in" | "printable_line"), parts) | ast.BoolOp(_, parts) | ast.JoinedStr(parts):
            return any(_is_hint(part, aliases) for part in parts)
        case ast.Tuple(parts) | ast.List(parts) | ast.Set(parts):
            return any(_is_hint(part, aliases) for part in parts)
        case ast.NamedExpr(_, value) | ast.FormattedValue(value):
            return _is_hint(value, aliases)
    return False


def _aliases(nodes: Iterable[ast.AST]) -> set[str]:
    names: set[str] = set()
    for node in nodes:
        match node:
            case ast.Assign([ast.Name(name)], value) | ast.NamedExpr(ast.Name(name), value) if _is_hint(value, names):
                names.add(name)
            case ast.For(ast.Name(name), value) | ast.comprehension(ast.Name(name), value) if _is_hint(value, names):
                names.add(name)
    return names


def _searched(node: ast.AST) -> list[ast.expr]:
    """Return the expressions that a node compares, searches, or looks up in a constant table."""
    match node:
        case ast.Compare(_, [ast.Is() | ast.IsNot()], [ast.Constant(None)]):
            return []
        case ast.Compare(left, _, others):
            return [left, *others]
        case ast.Match(subject):
            return [subject]
        case ast.Call(ast.Attribute(_, "endswith" | "removesuffix"), [ending]) if _is_punctuation(ending):
            return []
        case ast.Call(ast.Attribute(owner, method), arguments) if method in _SEARCHES:
            return [owner, *arguments]
        case ast.Call(ast.Attribute(table, "get"), [key, *_]) | ast.Subscript(table, key) if _name(table).isupper():
            return [key]
    return []


def _is_punctuation(node: ast.expr) -> bool:
    return all(getattr(part, "value", None) in _FULL_STOPS for part in getattr(node, "elts", [node]))


def hint_readers(tree: ast.Module) -> list[int]:
    """Return the lines that compare or search a hint."""
    lines = set()
    for scope in (part for statement in tree.body for part in (statement.body if isinstance(statement, ast.ClassDef) else [statement])):
        nodes = list(ast.walk(scope))
        aliases = _aliases(nodes)
        lines |= {part.lineno for node in nodes for part in _searched(node) if _is_hint(part, aliases)}
    return sorted(lines)


def _has_text_of_advice(node: ast.AST) -> bool:
    if _name(node) == "advice_from_text" or (isinstance(node, ast.BoolOp) and _name(node.values[-1]) == "advice_from_text"):
        return False
    return (not isinstance(node, ast.Name) and _name(node) in _TEXT_OF_ADVICE) or any(map(_has_text_of_advice, ast.iter_child_nodes(node)))


def lost_roles(tree: ast.Module) -> list[int]:
    """Return the lines that give a finding the text of another hint, in which a step that loses data would be a first step."""
    lines = []
    for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call)):
        creates = _name(call) in ("finding", "Finding")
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
        needed = {step.role for step in advice_from_text("", text).steps} & {Role.LOSES_DATA, Role.ACCEPT} if "`" in text else set()
        if needed - {role, Role.LOSES_DATA if role is Role.BY_HAND else role}:
            lines.append(line)
    return lines


@pytest.mark.parametrize(
    "source",
    [
        '"pathmesh accept" in item.hint',
        "item.hint == hint_for(item.code)",
        "item.advice in (PLANNED_HINT, other)",
        'problem["hint"].startswith("Restore")',
        'problem.get("hint", "").lower().partition(" By hand: ")',
        "_PATTERN.search(item.instructions())",
        're.search("dead", warning.cure)',
        "_STANDARD_STEPS.get(problem.next_step)",
        "step.text != other",
        '"--dead" in item.advice.steps[0].template',
        'any("--dead" in command for command in commands_in(item.hint))',
        'def f(item): words = item.hint; return "x" in words',
        'match item.hint:\n case "Wait": pass',
    ],
)
def test_the_scan_finds_a_reader(source: str) -> None:
    assert hint_readers(ast.parse(source)) == [1]


@pytest.mark.parametrize(
    "source", ['item.advice.key == "lun"', "item.hint or other", "hint is None", 'hint.endswith("`")', "nodes[item.advice].append(node)"]
)
def test_the_scan_accepts_other_uses_of_a_hint(source: str) -> None:
    assert hint_readers(ast.parse(source)) == []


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
def test_no_code_outside_the_code_table_reads_the_words_of_a_hint() -> None:
    faults = []
    for file in sorted(file for package in ("agent", "apply", "gossip", "store") for file in (ROOT / package).rglob("*.py")):
        name, source = str(file.relative_to(ROOT)), file.read_text()
        tree = _statements_about_hints(source)
        if not name.startswith(("store/codes/", *MAY_SEARCH)):
            faults += [f"{name}:{line}: read a role or a trait of the `Advice` instead of its words" for line in hint_readers(tree)]
        if name.startswith(LISTS_PROBLEMS):
            faults += [f"{name}:{line}: pass the `Advice`, or use `advice_from_text` for a reported hint" for line in lost_roles(tree)]
        if not name.startswith(tuple(MAY_HAVE_MARKERS)):
            faults += [f"{name}:{line}: make this sentence a `Step` with its role" for line in missing_roles(tree)]
    assert not faults, "\n".join(faults)
