"""An import hook that puts a switch around each condition. It records which conditions are true, and can make one of them false."""

import ast
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType

from scripts.mutation.conditions import Condition, rewrite

_SWITCH = "__mutation_switch__"


class Switches:
    """The switches of these conditions. A condition's number is its index."""

    def __init__(self, root: Path, conditions: Sequence[Condition]) -> None:
        self.disabled: int | None = None
        self.were_true: set[int] = set()
        self._root = root
        self._numbers = {condition: number for number, condition in enumerate(conditions)}
        self._files = {str(root / condition.file): condition.file for condition in conditions}

    def install(self) -> None:
        """Instrument the modules when they are imported. Raises ImportError if that is too late for one of them."""
        for module in list(sys.modules.values()):
            if getattr(module, "__file__", None) in self._files:
                raise ImportError(f"{module.__name__} was imported before its conditions got their switches")
        sys.meta_path.insert(0, self)

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None, /) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target)
        if spec is None or spec.origin not in self._files:
            return None
        spec.loader = _Loader(name, spec.origin, self)
        return spec

    def evaluate(self, number: int, value: object) -> bool:
        """Return the outcome of a condition. It has been evaluated even if it is disabled, so its assignments and calls remain."""
        if not value or number == self.disabled:
            return False
        self.were_true.add(number)
        return True

    def compile(self, path: str) -> CodeType:
        return compile(rewrite(self._root, self._files[path], self._switched), path, "exec", dont_inherit=True)

    def _switched(self, condition: Condition, test: ast.expr) -> ast.expr:
        if condition not in self._numbers:
            return test
        call = ast.Call(ast.Name(_SWITCH, ast.Load()), [ast.Constant(self._numbers[condition]), test], [])
        return ast.copy_location(call, test)


class _Loader(SourceFileLoader):
    """A loader that neither reads nor writes cached bytecode."""

    def __init__(self, name: str, path: str, switches: Switches) -> None:
        super().__init__(name, path)
        self._switches = switches

    def exec_module(self, module: ModuleType) -> None:
        setattr(module, _SWITCH, self._switches.evaluate)
        exec(self._switches.compile(self.path), vars(module))
