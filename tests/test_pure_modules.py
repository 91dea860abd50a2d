"""Modules that pyproject.toml declares pure keep no mutable state: each cache has an owner, or is a bounded `lru_cache`.

A `WeakValueDictionary` is allowed, because it keeps nothing alive: each entry is removed with the last owner of its value.
"""

import ast
import tomllib
from collections.abc import Iterator, MutableMapping, MutableSequence, MutableSet
from importlib import import_module
from pathlib import Path
from typing import Any
from weakref import WeakValueDictionary

import pytest

from apply.memo import cache_last_call

ROOT = Path(__file__).parents[1]
CONTRACTS = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
(PURE_NAMES,) = (contract["source_modules"] for contract in CONTRACTS if contract["name"].startswith("pure "))
PURE_FILES = sorted(
    path.relative_to(ROOT)
    for base in (ROOT / name.replace(".", "/") for name in PURE_NAMES)
    for path in (base.rglob("*.py") if base.is_dir() else [base.with_suffix(".py")])
)
MUTATORS = {"add", "append", "appendleft", "clear", "discard", "extend", "insert", "move_to_end", "pop", "popitem", "setdefault", "update"}
CONTAINERS = (MutableMapping, MutableSequence, MutableSet)


def is_cache(value: object) -> bool:
    """Return whether a value is a cache object, the result of `cache_last_call`, or an unbounded cache from `functools`."""
    value = getattr(value, "__func__", value)  # the function in a static method or a class method
    if isinstance(value, type) or type(value).__module__ == "typing":
        return False
    if hasattr(value, "cache_parameters"):
        return value.cache_parameters()["maxsize"] is None
    return "Cach" in type(value).__name__ or getattr(value, "__code__", None) is cache_last_call(len).__code__


def mutated_names(tree: ast.Module) -> Iterator[str]:
    """Yield the non-local names that a function modifies in place, as in `name[key] = value` or `name.add(value)`."""
    for function in ast.walk(tree):
        if not isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
            continue
        nodes = list(ast.walk(function))
        local = {node.arg for node in nodes if isinstance(node, ast.arg)}
        local |= {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
        for node in nodes:
            if isinstance(node, ast.Subscript | ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id not in local:
                is_mutator = isinstance(node, ast.Attribute) and node.attr in MUTATORS
                if is_mutator or not isinstance(node.ctx, ast.Load):
                    yield node.value.id


def mutable_state(source: str, namespace: dict[str, Any]) -> set[str]:
    """Return the names of a module's caches and other mutable state, including caches in its classes."""
    tree = ast.parse(source)
    classes = [namespace[node.name] for node in tree.body if isinstance(node, ast.ClassDef)]
    names = {name for scope in (namespace, *map(vars, classes)) for name, value in scope.items() if is_cache(value)}
    names |= {name for name in mutated_names(tree) if isinstance(namespace.get(name), CONTAINERS)}
    names -= {name for name, value in namespace.items() if isinstance(value, WeakValueDictionary)}
    return names | {name for node in ast.walk(tree) if isinstance(node, ast.Global) for name in node.names}


@pytest.mark.parametrize("path", PURE_FILES, ids=str)
def test_a_pure_module_has_no_mutable_state(path: Path) -> None:
    module = import_module(".".join(path.with_suffix("").parts).removesuffix(".__init__"))
    assert not mutable_state((ROOT / path).read_text(encoding="utf-8"), vars(module)), "give the cache an owner, or a size limit"


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("x = PerKeyCache(len)", {"x"}),
        ("@cache_last_call\ndef x(): ...", {"x"}),
        ("@cache\ndef x(): ...", {"x"}),
        ("@lru_cache(maxsize=None)\ndef x(): ...", {"x"}),
        ("class A:\n @staticmethod\n @cache\n def x(): ...", {"x"}),
        ("x = {}\ndef f(key): x[key] = 1", {"x"}),
        ("x = deque(maxlen=2)\ndef f(item): x.appendleft(item)", {"x"}),
        ("x = None\ndef f():\n global x\n x = 1", {"x"}),
        ("@lru_cache(maxsize=8)\ndef x(): ...", set()),
        ("x = {1: 2}\ndef f(key): return x[key]", set()),
        ("x = []\ndef f(x): x.append(1)", set()),
        ("class A:\n def __init__(self): self.x = PerKeyCache(len)", set()),
    ],
)
def test_the_check_recognizes_each_kind_of_cache(source: str, expected: set[str]) -> None:
    imports = "from collections import deque\nfrom functools import cache, lru_cache\nfrom apply.memo import PerKeyCache, cache_last_call\n"
    namespace: dict[str, Any] = {}
    exec(imports + source, namespace)
    assert mutable_state(source, namespace) == expected
