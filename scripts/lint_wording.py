"""The linter that keeps the words of messages and hints out of all decisions: `python -m scripts.lint_wording`.

It reports each place in the four packages and the web page that searches, splits or rewrites such a text, or compares it with a constant.
It recognizes a text by its name. In Python, it follows the text through variables, and into the functions that it is passed to.
`tests/test_rewording.py` finds the decisions that a scan of names cannot see.
"""

import ast
import re
import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[1]
PACKAGES = ("agent", "apply", "gossip", "store")

STORED_DATA_READERS = {
    "agent/features/audit/acceptances/covers.py:_appended": "drops a repeat at the end of an acceptance's stored texts",
    "agent/features/audit/acceptances/released_faults.py:released_faults": "acceptances that stored a sentence",
    "agent/features/audit/checks/core/reported_doubts.py": "the doubts in a node's facts, which are sent only as sentences",
    "agent/features/incidents/change_words.py:read_change": "incidents store a change as one line",
    "agent/features/incidents/old_names.py:without_misleading_names": "incidents store their steps as sentences, with the maps' names",
    "agent/cluster/view/reported_cells.py:node_facts": "the note beside the grouped maps in the stored health of the series 0.1",
    "store/codes/finding.py:decode_note": "a cell has the code of a note before its message",
    "store/replica/snapshot_merge.py:reason_and_user": "the stored reason of a late edit",
}
"""The functions that may read words, because a record or a cell has the fact in no other form."""

TYPOGRAPHY = {
    "agent/cli/base.py:_without_long_words": "shortens",
    "agent/cli/commands/check.py:_summary": "escapes and shortens",
    "agent/cli/running_demo.py:with_demo_commands": "the markup of commands",
    "agent/cli/terminal/console.py:message": "wraps",
    "agent/cli/terminal/output.py:printable": "escapes",
    "agent/cli/terminal/output.py:printable_line": "escapes",
    "agent/features/alerts/short_message.py:neutralize": "escapes",
    "store/codes/finding.py:reworded": "escapes braces",
    "store/wording.py": "capital letters and full stops",
    "store/shell.py:in_sentence": "escapes",
    "store/text_decoding.py:escape_undecoded_bytes": "escapes",
    "agent/web/static/typography.js": "capital letters and full stops",
    "agent/web/static/widgets/command.js": "the markup of commands",
    "store/codes/hints.py:placeholders": "the markup of a template",
    "store/codes/hints.py:commands_in": "the markup of a template",
    "store/codes/hints.py:fill_placeholders": "the markup of a template",
    "store/codes/hints.py:fill_problem_ids": "the markup of a template",
    "store/codes/hints.py:fill_alternatives": "the markup of a template",
    "store/codes/hints.py:fill_place": "the markup of a template",
    "store/codes/hints.py:without_marks": "the markup of a template",
    "store/codes/hints.py:marks_in": "the markup of a template",
    "store/codes/hints.py:has_fixed_place": "the markup of a template",
    "store/codes/hints.py:name_host": "the markup of a template",
    "store/errors.py:append_hint": "a full stop between two hints",
    "store/errors.py:escape_unprintable": "escapes",
}
"""The files and functions that treat all wordings alike: they escape, wrap or shorten a text, or render its markup."""

IDENTIFIERS = {
    "agent/cli/explanations/manual_pages.py:with_installed_pages": "the path of a page",
    "agent/cluster/diagnosis/file_owners.py:owner_warning": "the name of an owner, to drop a repeat",
    "agent/cluster/diagnosis/file_owners.py:_may_edit": "a file's name or `FILE, line N`, a keyword, and the terms of that module",
    "agent/cluster/diagnosis/grouped/text.py:_mentions_section": "the key or title of a section, to drop a repeat",
    "apply/config/message_aliases.py:with_aliases": "a WWID and its alias",
    "store/codes/hints.py:names_host": "the name of a node",
    "store/errors.py:redact_tokens": "a token",
}
"""The functions that search a text only for an identifier, which has the same form in any sentence."""

FOREIGN_WORDS = {
    "agent/cli/base.py:_usage_message": "the messages of click",
    "apply/simulated/": "multipathd's protocol",
    "apply/host/network/ping.py": "ICMP messages",
}
"""The files and functions whose messages are those of another program."""

_NOUNS = "message|hint|cure|advice|consequence|sentence|note|next_step"
_TEXT = re.compile(rf"(?:^|_)(?:{_NOUNS})$|^(?:hint_for|advice_for|instructions|first_steps|messages|sentences)$", re.IGNORECASE)
_TEXT_FIELDS = {"reason", "evidence", "summary", "remedy"}
"""These are texts only as fields, and only for a search. A variable of the same name, or an operand of `==`, is usually a code."""
_PARTS_WITH_WORDS = {"text", "template", "steps"}
_STEP = re.compile(r"(?:^|_)step$")
_STRING_SEARCHES = {"startswith", "endswith", "find", "rfind", "index", "rindex", "count", "replace", "removeprefix", "removesuffix"}
_STRING_SEARCHES |= {"split", "rsplit", "partition", "rpartition"}
_PATTERN_SEARCHES = {"search", "match", "fullmatch", "findall", "finditer", "sub", "subn", "split"}
_KEEP_WORDS = {"lower", "upper", "casefold", "strip", "rstrip", "lstrip"}

_PAGE_TEXT = rf"(?:\b(?:{_NOUNS})|[a-z](?:Message|Hint|Sentence)|\.(?:reason|evidence)|\bstep\.text)\b"
_PAGE_SEARCH = re.compile(
    rf"{_PAGE_TEXT}(?:\??\.(?:trim|toLowerCase)\(\))*\??\."
    r"(?:startsWith|endsWith|includes|indexOf|lastIndexOf|search|match|matchAll|split|replace|replaceAll)\("
    rf"|\.(?:test|exec|startsWith|endsWith)\([\w.?]*{_PAGE_TEXT}\)"
    rf"|\b(?:{_NOUNS}) [!=]== [\"`][^\"`]"
)

_Function = ast.FunctionDef | ast.AsyncFunctionDef


class _Scope(NamedTuple):
    """A function, or another statement of a module or a class, with all its nodes."""

    file: str
    statement: ast.stmt
    nodes: list[ast.AST]

    @property
    def place(self) -> str:
        return f"{self.file}:{getattr(self.statement, 'name', '')}"

    @property
    def parameters(self) -> list[str]:
        if not isinstance(self.statement, _Function):
            return []
        arguments = self.statement.args
        return [item.arg for item in (*arguments.posonlyargs, *arguments.args, *arguments.kwonlyargs) if item.arg not in ("self", "cls")]


class _Searcher(NamedTuple):
    """A parameter that its function searches."""

    position: int
    name: str


def name_of(node: ast.AST) -> str:
    """Return the last name in an expression, such as that of a field, a key or a called function."""
    match node:
        case ast.Name(name) | ast.Attribute(_, name) | ast.Subscript(_, ast.Constant(str(name))):
            return name
        case ast.Call(ast.Attribute(_, "get"), [ast.Constant(str(name)), *_]):
            return name
        case ast.Call(function):
            return name_of(function)
    return ""


def _origins(node: ast.AST) -> Iterator[ast.AST]:
    """Yield an expression, and the expressions whose words it contains."""
    yield node
    parts: list[ast.expr] = []
    match node:
        case ast.Attribute(owner, part) if part in _PARTS_WITH_WORDS:
            parts = [owner]
        case ast.Call(ast.Attribute(owner, method)) if method in _KEEP_WORDS:
            parts = [owner]
        case ast.Subscript(owner, index) if not isinstance(getattr(index, "value", None), str):
            parts = [owner]
        case ast.Call(ast.Name("str" | "text_of" | "printable_line" | "capitalized" | "without_full_stop"), parts) | ast.BoolOp(_, parts):
            pass
        case ast.NamedExpr(_, value) | ast.FormattedValue(value):
            parts = [value]
        case ast.JoinedStr(parts):
            pass
    for inner in parts:
        yield from _origins(inner)


def _is_text(node: ast.AST, *, is_searched: bool) -> bool:
    name = name_of(node)
    if isinstance(node, ast.Attribute) and name in _PARTS_WITH_WORDS:
        return bool(_STEP.search(name_of(node.value)))
    return bool(_TEXT.search(name)) or (is_searched and name in _TEXT_FIELDS and not isinstance(node, ast.Name))


def _is_constant(node: ast.AST) -> bool:
    match node:
        case ast.Constant(value):
            return isinstance(value, str) and bool(value)
        case ast.Tuple(parts) | ast.List(parts) | ast.Set(parts):
            return any(map(_is_constant, parts))
    return name_of(node).isupper() or name_of(node) in ("hint_for", "advice_for")


def _uses(node: ast.AST, searchers: Mapping[str, set[_Searcher]]) -> Iterator[tuple[ast.expr, bool]]:
    """Yield each expression that a node searches (with True), or compares with a constant (with False)."""
    match node:
        case ast.Compare(left, [operator], [right]) if not isinstance(operator, ast.Is | ast.IsNot):
            if isinstance(operator, ast.In | ast.NotIn) and not name_of(right).endswith("s") and not _is_markup(left):
                yield right, True
            yield from ((one, False) for one, other in ((left, right), (right, left)) if _is_constant(other) and not _is_markup(other))
        case ast.Match(subject, cases) if any(isinstance(case.pattern, ast.MatchValue) for case in cases):
            yield subject, False
        case ast.Call(ast.Attribute(table, "get"), [key, *_]) | ast.Subscript(table, key) if name_of(table).isupper():
            yield key, False
        case ast.Call(ast.Attribute(owner, method), [*_, text]) if method in _PATTERN_SEARCHES and _is_pattern(owner):
            yield text, True
        case ast.Call(ast.Attribute(owner, method), [_, *_]) if method in _STRING_SEARCHES:
            yield owner, True
        case ast.Call(function, arguments, keywords):
            for searcher in searchers.get(name_of(function), ()):
                yield from ((argument, True) for argument in arguments[searcher.position : searcher.position + 1])
                yield from ((keyword.value, True) for keyword in keywords if keyword.arg == searcher.name)


def _is_markup(node: ast.AST) -> bool:
    return isinstance(node, ast.Constant) and node.value == "`"


def _is_pattern(node: ast.AST) -> bool:
    return name_of(node) in ("re", "pattern", "compile") or name_of(node).isupper()


def _assignments(scope: _Scope) -> dict[str, list[ast.AST]]:
    """Return the expressions whose words each variable can have."""
    origins: dict[str, list[ast.AST]] = defaultdict(list)
    for node in scope.nodes:
        match node:
            case ast.Assign([ast.Name(name)], value) | ast.NamedExpr(ast.Name(name), value):
                origins[name] += _origins(value)
            case ast.For(ast.Name(name), value) | ast.comprehension(ast.Name(name), value):
                origins[name] += _origins(value)
    return origins


def _read_expressions(scope: _Scope, searchers: Mapping[str, set[_Searcher]]) -> Iterator[tuple[int, ast.AST, bool]]:
    """Yield each expression whose words the scope reads, with the line of the reading, and whether that is a search."""
    assigned = _assignments(scope)
    for node in scope.nodes:
        for used, is_searched in _uses(node, searchers):
            for origin in _origins(used):
                earlier = assigned.get(origin.id, []) if isinstance(origin, ast.Name) else []
                yield from ((used.lineno, expression, is_searched) for expression in (origin, *earlier))


def _find_searchers(scopes: list[_Scope]) -> dict[str, set[_Searcher]]:
    """Return the parameters that are searched, by the name of their function. A name counts only if all its functions search."""
    functions: dict[str, list[_Scope]] = defaultdict(list)
    for scope in scopes:
        if isinstance(scope.statement, _Function):
            functions[scope.statement.name].append(scope)
    searchers: dict[str, set[_Searcher]] = {}
    for _ in range(2):  # a function, and one that passes the text on
        searchers = {
            name: set.intersection(*(_searched_parameters(scope, searchers) for scope in alike)) for name, alike in functions.items()
        }
    return searchers


def _searched_parameters(scope: _Scope, searchers: Mapping[str, set[_Searcher]]) -> set[_Searcher]:
    if _is_exempt(scope.place):
        return set()
    names = {node.id for _, node, is_searched in _read_expressions(scope, searchers) if is_searched and isinstance(node, ast.Name)}
    return {_Searcher(position, name) for position, name in enumerate(scope.parameters) if name in names}


def _is_exempt(place: str) -> bool:
    file = place.partition(":")[0]
    names = (*STORED_DATA_READERS, *TYPOGRAPHY, *IDENTIFIERS, *FOREIGN_WORDS)
    return any(name in (place, file) or (name.endswith("/") and file.startswith(name)) for name in names)


def _scopes(file: str, source: str) -> Iterator[_Scope]:
    for statement in ast.parse(source).body:
        for part in statement.body if isinstance(statement, ast.ClassDef) else [statement]:
            yield _Scope(file, part, [node for node in ast.walk(part) if not isinstance(node, ast.Name | ast.Constant | ast.expr_context)])


def _has_formatted_message(node: ast.AST) -> bool:
    """Return whether a node creates a finding from an f-string, which hides its parameters and could put a user's text into a template."""
    return isinstance(node, ast.Call) and name_of(node) == "finding" and any(isinstance(item, ast.JoinedStr) for item in node.args[1:2])


def python_faults(sources: Mapping[str, str]) -> list[str]:
    """Return a line for each place in these modules, given by their paths, that breaks a rule."""
    scopes = [scope for file, source in sources.items() for scope in _scopes(file, source)]
    searchers = _find_searchers(scopes)
    faults = {}
    for scope in scopes:
        for node in filter(_has_formatted_message, scope.nodes):
            faults[scope.file, getattr(node, "lineno", 0)] = "pass the message as a template, and its values as parameters"
        if _is_exempt(scope.place):
            continue
        for line, node, is_searched in _read_expressions(scope, searchers):
            if _is_text(node, is_searched=is_searched):
                faults[scope.file, line] = f"read a code, a parameter or a role instead of the words of `{ast.unparse(node)}`"
    return [f"{file}:{line}: {advice}" for (file, line), advice in sorted(faults.items())]


def page_faults(sources: Mapping[str, str]) -> list[str]:
    """Return a line for each place in these modules of the web page that reads the words of a text."""
    faults = []
    for file, source in sources.items():
        for number, line in enumerate(source.splitlines(), 1):
            if _PAGE_SEARCH.search(line) and not _is_exempt(file):
                faults.append(f"{file}:{number}: read a code, a parameter or a role instead of the words of a text")
    return faults


def unused_exemptions(sources: Mapping[str, str]) -> list[str]:
    """Return a line for each exemption whose file or function does not exist."""
    faults = []
    for name in (*STORED_DATA_READERS, *TYPOGRAPHY, *IDENTIFIERS, *FOREIGN_WORDS):
        path, _, function = name.partition(":")
        if not any(
            file.startswith(path) and f"def {function}(" in source if function else file.startswith(path)
            for file, source in sources.items()
        ):
            faults.append(f"scripts/lint_wording.py: remove the exemption of {name}, which does not exist")
    return faults


def _sources(pattern: str) -> dict[str, str]:
    return {str(file.relative_to(ROOT)): file.read_text() for package in PACKAGES for file in sorted((ROOT / package).rglob(pattern))}


def main() -> int:
    """Print the faults, and return the exit status."""
    modules, page = _sources("*.py"), _sources("*.js")
    faults = [*python_faults(modules), *page_faults(page), *unused_exemptions(modules | page)]
    for fault in faults:
        print(fault)
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
