"""The conditions of a module: the test of each `if` statement, or each of its alternatives if it is an `or`."""

import ast
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple


class Condition(NamedTuple):
    """One condition. `name` consists of its function and its text, so that it stays the same when lines move."""

    file: str
    line: int
    name: str


Replace = Callable[[Condition, ast.expr], ast.expr]


class _Rewriter(ast.NodeTransformer):
    def __init__(self, file: str, replace: Replace) -> None:
        self._file = file
        self._replace = replace
        self._scopes: list[str] = []
        self._occurrences: Counter[str] = Counter()

    def _visit_scope(self, node: ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef) -> ast.AST:
        self._scopes.append(node.name)
        self.generic_visit(node)
        self._scopes.pop()
        return node

    visit_FunctionDef = visit_AsyncFunctionDef = visit_ClassDef = _visit_scope

    def visit_If(self, node: ast.If) -> ast.AST:
        if self._scopes:  # Code at the top of a module runs only during the import.
            node.test = self._rewrite(node.test)
        return self.generic_visit(node)

    def _rewrite(self, test: ast.expr) -> ast.expr:
        if isinstance(test, ast.BoolOp) and isinstance(test.op, ast.Or):
            test.values = [self._rewrite(alternative) for alternative in test.values]
            return test
        name = f"{'.'.join(self._scopes)}: {ast.unparse(test)}"
        self._occurrences[name] += 1
        if self._occurrences[name] > 1:
            name += f" #{self._occurrences[name]}"
        return self._replace(Condition(self._file, test.lineno, name), test)


def rewrite(root: Path, file: str, replace: Replace) -> ast.Module:
    """Parse a file below `root`, and replace each of its conditions."""
    tree = ast.parse((root / file).read_bytes(), file)
    _Rewriter(file, replace).visit(tree)
    return ast.fix_missing_locations(tree)


def conditions_of(root: Path, files: Iterable[str]) -> list[Condition]:
    """Return the conditions of these files, in the order of the source."""
    conditions: list[Condition] = []

    def note(condition: Condition, test: ast.expr) -> ast.expr:
        conditions.append(condition)
        return test

    for file in files:
        rewrite(root, file, note)
    return conditions
