"""A minimal JavaScript bundler that combines the modules needed for the first paint into one file.

A browser spends more time on each request than on the bytes of all these modules.

Only the syntax that the page uses is supported. Each `import` or `export` starts its line and renames nothing, exports are
constant, and imports have no cycles. Anything else raises `ValueError`.
"""

import posixpath
import re
from collections.abc import Mapping
from graphlib import TopologicalSorter

ENTRY, BUNDLE = "main.js", "first.js"
EARLY = "multipath/prefetch.js"
"""A module that runs before the others have loaded, and is therefore not bundled."""

_IMPORT = re.compile(r'^import (?:\{ (?P<names>\w+(?:, \w+)*) \}|(?P<default>\w+)) from "(?P<target>[^"]+)";$', re.MULTILINE)
_EXPORT = re.compile(r"^export (?=(?:const|class|function|async function) (\w+))", re.MULTILINE)
_DEFAULT = re.compile(r"^export default ", re.MULTILINE)
_UNSUPPORTED = re.compile(r"^(?:import|export|await)\b.*", re.MULTILINE)


def bundle_modules(sources: Mapping[str, str]) -> dict[str, str]:
    """Return the modules as they are served, with the dependencies of `ENTRY` moved into `BUNDLE`.

    The original URL of each bundled module re-exports from the bundle, so every module runs only once.
    """
    dependencies = _dependency_graph(sources)
    bundled = [name for name in TopologicalSorter(dependencies).static_order() if name != ENTRY]
    served = {name: _redirect_imports(name, text, bundled) for name, text in sources.items() if name not in bundled}
    for name in bundled:
        names = ", ".join(f"{_symbol(name, export)} as {export}" for export in _exports(sources[name]))
        served[name] = f'export {{ {names} }} from "/static/{BUNDLE}";\n'
    return {**served, BUNDLE: "".join(_wrap_module(name, sources[name], bundled) for name in bundled)}


def _dependency_graph(sources: Mapping[str, str]) -> dict[str, list[str]]:
    dependencies: dict[str, list[str]] = {}
    todo = [ENTRY]
    while todo:
        if (name := todo.pop()) not in dependencies:
            targets = (_resolve_import(name, match) for match in _IMPORT.finditer(sources[name]))
            dependencies[name] = [target for target in targets if target in sources and target != EARLY]
            todo += dependencies[name]
    return dependencies


def _redirect_imports(name: str, text: str, bundled: list[str]) -> str:
    """Rewrite a module's imports of bundled modules to import from `BUNDLE` directly, which saves a round trip."""

    def redirect(match: re.Match[str]) -> str:
        target = _resolve_import(name, match)
        names = ", ".join(f"{_symbol(target, exported)} as {local}" for exported, local in _imported_names(match))
        return f'import {{ {names} }} from "/static/{BUNDLE}";' if target in bundled else match[0]

    return _IMPORT.sub(redirect, text)


def _wrap_module(name: str, text: str, bundled: list[str]) -> str:
    """Wrap a module in a function that takes the module's imports as arguments and returns its exports."""
    body = _DEFAULT.sub("const $default = ", _EXPORT.sub("", _IMPORT.sub("", text)))
    if unsupported := _UNSUPPORTED.search(body) or ("/" in name and re.search(r"\bimport[(.].*", body)):
        raise ValueError(f"{name}: cannot be joined with others: {unsupported[0]}")
    head, arguments = f"// {name}\n", {}
    for match in _IMPORT.finditer(text):
        target = _resolve_import(name, match)
        for exported, local in _imported_names(match):
            arguments[local] = _symbol(target, exported) if target in bundled else _symbol(name, local)
            if target not in bundled:
                head += f'import {{ {exported} as {arguments[local]} }} from "/static/{target}";\n'
    symbols = ", ".join(_symbol(name, export) for export in _exports(text))
    values = ", ".join("$default" if export == "default" else export for export in _exports(text))
    function = f"function ({', '.join(arguments)}) {{\n{body}return [{values}];\n}}"
    return f"{head}export const [{symbols}] = ({function})({', '.join(arguments.values())});\n"


def _resolve_import(name: str, match: re.Match[str]) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(name), match["target"]))


def _imported_names(match: re.Match[str]) -> list[tuple[str, str]]:
    return [("default", match["default"])] if match["default"] else [(name, name) for name in match["names"].split(", ")]


def _exports(text: str) -> list[str]:
    return [*_EXPORT.findall(text), *(["default"] if _DEFAULT.search(text) else [])]


def _symbol(name: str, export: str) -> str:
    return f"{name.removesuffix('.js').replace('/', '$')}$${export}"
