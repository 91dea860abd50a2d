"""Every code that the product uses is in the code table."""

import ast
import re
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path

import pytest

from store.codes.table import CODE_TABLE, CONDITIONS

ROOT = Path(__file__).parents[3]
CODE_SHAPE = re.compile(r"[a-z][a-z0-9]*(-[a-z0-9]+)*")
NOT_CODES = {"ok"}
"""The code of a join reply that reports success."""
NOT_PROBLEMS = {"FileFormat", "__init__"}
"""Callables whose `code` is something else, or whose name does not identify the callee."""
LEAVES = (ast.Name, ast.expr_context, ast.Constant, ast.Attribute)
UNNAMED_CALLABLES = {"Code": 0, "warn": 0, "_error": 0, "_warning": 0, "_info": 0, "at": 0}
"""The position of the code for callables without a `def` or `class`."""


def searched_nodes(tree: ast.AST) -> list[ast.AST]:
    """Return the nodes of a tree, except for the most frequent kinds, which matter only as parts of other nodes."""
    return [node for node in ast.walk(tree) if not isinstance(node, LEAVES)]


def code_positions(nodes: list[ast.AST]) -> Iterator[tuple[str, int | None]]:
    """Yield the name of each function and class, with the position of its parameter `code` if it has one."""
    for node in nodes:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            names = [argument.arg for argument in node.args.args]
        elif isinstance(node, ast.ClassDef):
            names = [ast.unparse(field.target) for field in node.body if isinstance(field, ast.AnnAssign)]
            for method in node.body:
                if isinstance(method, ast.FunctionDef) and method.name == "__init__":
                    names = [argument.arg for argument in method.args.args]
        else:
            continue
        names = [name for name in names if name not in ("self", "cls")]
        yield node.name, names.index("code") if "code" in names and node.name not in NOT_PROBLEMS else None


def code_expressions(node: ast.AST, positions: Mapping[str, int | None]) -> Iterator[ast.expr | None]:
    """Yield the expressions that this node uses as a code."""
    match node:
        case ast.keyword(arg="code"):
            yield node.value
        case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if (position := positions.get(name)) is not None:
            yield from node.args[position : position + 1]
        case ast.arguments():
            parameters = [
                *zip(reversed(node.args), reversed(node.defaults), strict=False),
                *zip(node.kwonlyargs, node.kw_defaults, strict=True),
            ]
            yield from (default for parameter, default in parameters if parameter.arg == "code")
        case ast.Assign(targets=[ast.Name(id="code" | "default_code")]):
            yield node.value
        case ast.Compare(left=ast.Attribute(attr="code")):
            yield from node.comparators
        case ast.Dict():
            yield from (value for key, value in zip(node.keys, node.values, strict=True) if getattr(key, "value", None) == "code")
        case ast.ClassDef(name=name) if name.endswith("Code"):
            yield from (member.value for member in node.body if isinstance(member, ast.Assign))
        case ast.FunctionDef(name=name) if "refus" in name or "reject" in name:  # these return (code, message)
            returned = (child.value for child in ast.walk(node) if isinstance(child, ast.Return))
            yield from (value.elts[0] for value in returned if isinstance(value, ast.Tuple) and value.elts)


def literals(node: ast.expr | None, constants: Mapping[str, ast.expr]) -> Iterator[str]:
    """Yield the strings that an expression can evaluate to, as far as its module shows them."""
    parts: list[ast.expr] = []
    match node:
        case ast.Constant(value=str(text)) if CODE_SHAPE.fullmatch(text):
            yield text
        case ast.Name(id=name) if name in constants:
            parts = [constants[name]]
        case ast.IfExp():
            parts = [node.body, node.orelse]
        case ast.BoolOp() | ast.Dict():
            parts = node.values
        case ast.Tuple() | ast.Set():
            parts = node.elts
        case ast.Call(func=ast.Attribute(attr="get", value=mapping)):
            parts = [mapping, *node.args[1:]]
    for part in parts:
        yield from literals(part, constants)


def codes_in(tree: ast.Module, nodes: list[ast.AST], positions: Mapping[str, int | None]) -> set[str]:
    positions = {**positions, **dict(code_positions(nodes)), **UNNAMED_CALLABLES}
    constants = {ast.unparse(node.targets[0]): node.value for node in tree.body if isinstance(node, ast.Assign)}
    expressions = (expression for node in nodes for expression in code_expressions(node, positions))
    return {code for expression in expressions for code in literals(expression, constants)} - NOT_CODES


@cache
def used_codes() -> dict[str, str]:
    """Return each code that the product names by a literal, with one file that does."""
    paths = [path for package in ("agent", "apply", "gossip", "store") for path in (ROOT / package).rglob("*.py")]
    trees = {path: ast.parse(path.read_text()) for path in paths}
    nodes = {path: searched_nodes(tree) for path, tree in trees.items()}
    positions = {name: position for of_file in nodes.values() for name, position in code_positions(of_file) if position is not None}
    return {code: str(path.relative_to(ROOT)) for path, tree in trees.items() for code in codes_in(tree, nodes[path], positions)}


def test_every_code_in_the_product_is_in_the_table() -> None:
    assert {code: path for code, path in used_codes().items() if code not in CODE_TABLE} == {}


def test_every_described_code_is_used() -> None:
    """This also fails if the search no longer recognizes a way of using a code."""
    assert CODE_TABLE.keys() - CONDITIONS.keys() - used_codes().keys() == set()


@pytest.mark.parametrize(
    "source",
    [
        'raise UsageError("text", code="new-code")',
        'NEW = "new-code"\nraise UsageError("text", code=NEW if broken else other)',
        'def report(key, code): ...\nreport("defaults", "new-code")',
        'def fail(message, *, code="new-code"): ...',
        'def refusal(): return "new-code", "text"',
        'class ReplyCode(StrEnum): NEW = "new-code"',
        'if error.code in ("new-code",): ...',
        'body = {"code": "new-code", "message": "text"}',
    ],
)
def test_the_search_finds_a_new_code(source: str) -> None:
    tree = ast.parse(source)
    assert codes_in(tree, searched_nodes(tree), {}) == {"new-code"}
