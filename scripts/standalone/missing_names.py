"""The names of the standard library that Pathmesh uses, but that the build's Python lacks.

That Python was compiled for an old glibc and old kernel headers, so it has fewer functions and constants than a distribution's.
"""

import ast
import sys
from collections.abc import Iterable
from pathlib import Path

from scripts.hostlab.cache import run

_PROGRAM = """
import importlib, sys
for name in sys.argv[1:]:
    module, _, attribute = name.rpartition(".")
    if not hasattr(importlib.import_module(module), attribute):
        print(name)
"""
_DEPEND_ON_THE_SYSTEM = frozenset(
    {"ctypes", "errno", "fcntl", "grp", "hashlib", "mmap", "os", "pwd", "resource", "select", "signal", "socket", "sqlite3", "ssl", "stat"}
    | {"termios", "time"}
)


def used_names(source: str) -> set[str]:
    """Return names such as `os.memfd_create`. Those that the source tests with `hasattr` are omitted."""
    used, tested = set(), set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.ImportFrom(module=module, names=aliases) if module in _DEPEND_ON_THE_SYSTEM:
                used.update(f"{module}.{alias.name}" for alias in aliases)
            case ast.Attribute(value=ast.Name(id=module), attr=attribute) if module in _DEPEND_ON_THE_SYSTEM:
                used.add(f"{module}.{attribute}")
            case ast.Call(func=ast.Name(id="hasattr"), args=[ast.Name(id=module), ast.Constant(value=attribute)]):
                tested.add(f"{module}.{attribute}")
    return used - tested


def missing_names(python: Path, sources: Iterable[Path]) -> list[str]:
    """Return the used names that this Python has and `python` lacks. A name that both lack belongs to a variable, such as `socket`."""
    names = sorted(set().union(*(used_names(file.read_text()) for file in sources)))
    lacking = [set(run(program, "-I", "-B", "-c", _PROGRAM, *names).split()) for program in (python, sys.executable)]
    return sorted(lacking[0] - lacking[1])
