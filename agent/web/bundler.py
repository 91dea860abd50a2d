"""The modules of the first paint as one file: a browser spends more on each request than on the bytes of all of them. Pure.

This knows no more of JavaScript than the page writes: an `import` or `export` begins its line and gives names as they are, what is exported
is constant, and imports form no circle. Anything else is a ValueError.
"""

import posixpath
import re
from collections.abc import Mapping
from graphlib import TopologicalSorter

ENTRY, JOINED = "main.js", "first.js"
EARLY = "multipath/early.js"
"""It runs before the others are there, and stays by itself."""

_IMPORT = re.compile(r'^import (?:\{ (?P<names>\w+(?:, \w+)*) \}|(?P<default>\w+)) from "(?P<target>[^"]+)";$', re.MULTILINE)
_EXPORT = re.compile(r"^export (?=(?:const|class|function|async function) (\w+))", re.MULTILINE)
_DEFAULT = re.compile(r"^export default ", re.MULTILINE)
_LEFT = re.compile(r"^(?:import|export|await)\b.*", re.MULTILINE)


def join_modules(sources: Mapping[str, str]) -> dict[str, str]:
    """The modules as they are served. What `ENTRY` needs stands in `JOINED`; its own address leads there, so each module runs once."""
    needs = _needs(sources)
    inside = [name for name in TopologicalSorter(needs).static_order() if name != ENTRY]
    served = {name: _redirected(name, text, inside) for name, text in sources.items() if name not in inside}
    for name in inside:
        names = ", ".join(f"{_symbol(name, each)} as {each}" for each in _exports(sources[name]))
        served[name] = f'export {{ {names} }} from "/static/{JOINED}";\n'
    return {**served, JOINED: "".join(_enclosed(name, sources[name], inside) for name in inside)}


def _needs(sources: Mapping[str, str]) -> dict[str, list[str]]:
    needs: dict[str, list[str]] = {}
    todo = [ENTRY]
    while todo:
        if (name := todo.pop()) not in needs:
            targets = (_target(name, found) for found in _IMPORT.finditer(sources[name]))
            needs[name] = [target for target in targets if target in sources and target != EARLY]
            todo += needs[name]
    return needs


def _redirected(name: str, text: str, inside: list[str]) -> str:
    """A module that takes from `JOINED` what stands there, which saves it a round of requests."""

    def redirect(found: re.Match[str]) -> str:
        target = _target(name, found)
        names = ", ".join(f"{_symbol(target, theirs)} as {ours}" for theirs, ours in _taken(found))
        return f'import {{ {names} }} from "/static/{JOINED}";' if target in inside else found[0]

    return _IMPORT.sub(redirect, text)


def _enclosed(name: str, text: str, inside: list[str]) -> str:
    """A module as a function that is called with what it imports, and returns what it exports."""
    body = _DEFAULT.sub("const $default = ", _EXPORT.sub("", _IMPORT.sub("", text)))
    if left := _LEFT.search(body) or ("/" in name and re.search(r"\bimport[(.].*", body)):
        raise ValueError(f"{name}: cannot be joined with others: {left[0]}")
    head, given = f"// {name}\n", {}
    for found in _IMPORT.finditer(text):
        target = _target(name, found)
        for theirs, ours in _taken(found):
            given[ours] = _symbol(target, theirs) if target in inside else _symbol(name, ours)
            if target not in inside:
                head += f'import {{ {theirs} as {given[ours]} }} from "/static/{target}";\n'
    symbols = ", ".join(_symbol(name, each) for each in _exports(text))
    values = ", ".join("$default" if each == "default" else each for each in _exports(text))
    function = f"function ({', '.join(given)}) {{\n{body}return [{values}];\n}}"
    return f"{head}export const [{symbols}] = ({function})({', '.join(given.values())});\n"


def _target(name: str, found: re.Match[str]) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(name), found["target"]))


def _taken(found: re.Match[str]) -> list[tuple[str, str]]:
    return [("default", found["default"])] if found["default"] else [(each, each) for each in found["names"].split(", ")]


def _exports(text: str) -> list[str]:
    return [*_EXPORT.findall(text), *(["default"] if _DEFAULT.search(text) else [])]


def _symbol(name: str, export: str) -> str:
    return f"{name.removesuffix('.js').replace('/', '$')}$${export}"
