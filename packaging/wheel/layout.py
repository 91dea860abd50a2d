"""The build hook that moves the repository's packages under `pathmesh/` in the wheel, and adds the version and data files.

Module names get the prefix `pathmesh.`, and line numbers are preserved. The only strings treated as module names are
`"module:attribute"` and literal arguments of `import_module`. Other strings look similar but are stored or sent (`apply.maps`,
`gossip.reach`).
"""

import ast
import re
import shutil
import tempfile
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

TOP = "pathmesh"


class Layout(BuildHookInterface):  # type: ignore[type-arg] # how many it takes depends on its version
    """A hook that gives hatchling a rewritten copy of the packages. An editable install uses the repository unchanged."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "editable":
            return
        self._staged = tempfile.TemporaryDirectory()  # Lives as long as this hook.
        stage(Path(self.root), self.config["packages"], Path(self._staged.name), self.metadata.version)
        build_data["force_include"][self._staged.name] = TOP
        scripts = self.metadata.core.scripts
        scripts.update({name: f"{TOP}.{entry}" for name, entry in scripts.items()})

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if version != "editable":
            self._staged.cleanup()


def stage(root: Path, packages: Collection[str], top: Path, version: str) -> None:
    """Copy all files to be installed into `top`, and rewrite their module names."""
    for package in packages:
        shutil.copytree(root / package, top / package, ignore=shutil.ignore_patterns("__pycache__", ".*", "*~", "*.orig", "*.rej"))
    files = sorted(path.relative_to(top) for path in top.rglob("*.py"))
    modules = {".".join(file.with_suffix("").parts).removesuffix(".__init__") for file in files}
    for file in files:
        source = moved((top / file).read_bytes(), modules, str(file))
        (top / file).write_bytes(re.sub(rb"(?m)^__version__ = .*", f'__version__ = "{version}"'.encode(), source))
    (top / "__init__.py").write_text('"""Pathmesh is a program: its modules are no interface."""\n')
    shutil.copyfile(root / "packaging/requirements.txt", top / "requirements.txt")
    # `pathmesh init --print-unit` and `pathmesh explain` need the unit and the manual.
    for path in (root / "packaging/pathmesh.service", root / "CHANGELOG.md", *root.glob("docs/**/*.md")):
        copy = top / path.relative_to(root)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copy)


def moved(source: bytes, modules: Collection[str], file: str) -> bytes:
    """Return the source with `pathmesh.` before each name in `modules`. Raises ValueError for an import that cannot be rewritten."""
    lines = source.splitlines(keepends=True)
    places = {(node.lineno - 1, node.col_offset, name) for node, name in _names(ast.parse(source, file), modules, file)}
    for row, column, name in sorted(places, reverse=True):
        at = lines[row].index(name.encode(), column)
        lines[row] = lines[row][:at] + f"{TOP}.".encode() + lines[row][at:]
    return b"".join(lines)


def _names(tree: ast.Module, modules: Collection[str], file: str) -> Iterator[tuple[ast.stmt | ast.expr | ast.alias, str]]:
    for node in ast.walk(tree):
        match node:
            case ast.ImportFrom(module=str(name), level=0) if name.partition(".")[0] in modules:
                yield node, name
            case ast.Import(names=aliases):
                for alias in aliases:
                    if alias.name in modules:
                        if alias.asname is None:
                            raise ValueError(f"{file}:{alias.lineno}: `import {alias.name}` cannot go below {TOP}: write `from … import …`")
                        yield alias, alias.name
            case ast.Constant(value=str(text)) if (entry := re.fullmatch(r"(\w+\.[\w.]+):\w+", text)) and entry[1] in modules:
                yield node, text
            case ast.Call(func=ast.Name(id="import_module") | ast.Attribute(attr="import_module"), args=[first, *_]):
                head = first.values[0] if isinstance(first, ast.JoinedStr) else first
                if isinstance(head, ast.Constant) and (package := str(head.value).partition(".")[0]) in modules:
                    yield first, package
