"""Merging of imported multipath.conf sections into the existing overrides, without replacing or losing any existing line."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from apply.options.problems import shown
from apply.syntax.keywords import FILE, SYNONYMS
from apply.syntax.lexer import is_brace, lines, quote, tokenise
from apply.syntax.reader import Statement, read

Line = tuple[str, Statement | None]
"""A line of the overrides and the imported statement that it comes from, which is None for an existing line."""
Held = tuple[Statement, str]
"""An imported statement that is skipped because of an existing one, and a message that describes the existing one."""

_Subject = tuple[str | None, ...]
_IDENTITY = {"device": ("vendor", "product", "revision"), "protocol": ("type",)}
"""The keywords that identify a subsection, by its name."""


def lacking(free: Sequence[Statement], present: str) -> tuple[list[Statement], list[Held]]:
    """Return the parts of the sections that the text `present` lacks, and the statements that conflict with it."""
    root = read(present)
    conflicts: list[Held] = []
    new = []
    for section in free:
        existing: dict[_Subject, list[Statement]] = {}
        for child in (child for parent in root.sections(section.keyword) for child in parent.children):
            existing.setdefault(_subject(child), []).append(child)
        children = [child for child in section.children if _is_new(section.keyword, child, existing.get(_subject(child), []), conflicts)]
        if children:
            new.append(replace(section, children=children))
    return new, conflicts


def combined(free: Sequence[Statement], present: str) -> list[Line]:
    """Return the lines of `present` with the sections merged in. Each extends the last section of its name, or is appended."""
    result: list[Line] = [(line, None) for line in present.removesuffix("\n").split("\n")] if present else []
    for section in free:
        end = _end_of(section.keyword, result)
        if end is None:
            result += rendered([section], "")
        else:
            result[end:end] = rendered(section.children, "\t")
    return result


def rendered(statements: Sequence[Statement], indent: str) -> Iterator[Line]:
    """Yield the lines for the statements, each paired with its statement."""
    for statement in statements:
        if statement.value is not None:
            yield f"{indent}{statement.keyword} {quote(statement.value)}", statement
            continue
        yield f"{indent}{statement.keyword} {{", statement
        yield from rendered(statement.children, f"{indent}\t")
        yield f"{indent}}}", statement


def _is_new(section: str, child: Statement, same: Sequence[Statement], held: list[Held]) -> bool:
    """Return whether `child` should be added, and record any conflict. `same` are the existing statements with the same identity."""
    if not same:
        return True
    if child.value is None:
        if not any(_says(child) <= _says(existing) for existing in same):
            held.append((child, f"{_named(child)} is in the overrides already, and that one holds (line {same[-1].line} there)"))
        return False
    if child.keyword in FILE.sections[section].repeats:
        return all(existing.value != child.value for existing in same)
    if same[-1].value != child.value:
        held.append((child, f"{child.keyword} is {shown(same[-1].value or '')} in the overrides already, and that holds"))
    return False


def _subject(statement: Statement) -> _Subject:
    if statement.value is not None:
        return "", _keyword(statement)
    values = statement.values()
    return statement.keyword, *(values.get(keyword) for keyword in _IDENTITY.get(statement.keyword, ()))


def _says(section: Statement) -> set[tuple[str, str | None]]:
    return {(_keyword(child), child.value) for child in section.children}


def _keyword(statement: Statement) -> str:
    return SYNONYMS.get(statement.keyword, statement.keyword)


def _named(section: Statement) -> str:
    identity = " ".join(value for value in _subject(section)[1:] if value)
    return f"{section.keyword} {shown(identity)}" if identity else f"such a {section.keyword}"


def _end_of(name: str, present: Sequence[Line]) -> int | None:
    """Return the index of the line that closes the last section called `name`, or None. The text must be valid overrides."""
    depth, inside, end = 0, False, None
    for line in lines("\n".join(text for text, _ in present)):
        tokens = tokenise(line)
        if tokens and is_brace(tokens[0], "}"):
            depth -= 1
            if depth == 0 and inside:
                end, inside = line.number - 1, False
        elif len(tokens) > 1 and is_brace(tokens[1], "{"):
            inside = inside or (depth == 0 and tokens[0].text == name)
            depth += 1
    return end
