"""Sections of a multipath.conf and overrides that are there already: brought together, with nothing replaced and no line lost."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from apply.options.problems import shown
from apply.syntax.keywords import FILE, SYNONYMS
from apply.syntax.lexer import is_brace, lines, quote, tokenise
from apply.syntax.reader import Statement, read

Line = tuple[str, Statement | None]
"""A line of the overrides, and the statement of the file that it comes from; None for one that was there."""
Held = tuple[Statement, str]
"""A statement that is not taken since there is another, and which one holds."""

_Subject = tuple[str | None, ...]
_IDENTITY = {"device": ("vendor", "product", "revision"), "protocol": ("type",)}
"""What says which thing a section of this name is about."""


def lacking(free: Sequence[Statement], present: str) -> tuple[list[Statement], list[Held]]:
    """What of some sections a text does not say yet, and what it says otherwise."""
    root = read(present)
    held: list[Held] = []
    new = []
    for section in free:
        there: dict[_Subject, list[Statement]] = {}
        for child in (child for each in root.sections(section.keyword) for child in each.children):
            there.setdefault(_subject(child), []).append(child)
        children = [child for child in section.children if _is_new(section.keyword, child, there.get(_subject(child), []), held)]
        if children:
            new.append(replace(section, children=children))
    return new, held


def combined(free: Sequence[Statement], present: str) -> list[Line]:
    """The lines of a text with some sections brought into it: each into the last one of its name, or else behind all."""
    result: list[Line] = [(line, None) for line in present.removesuffix("\n").split("\n")] if present else []
    for section in free:
        end = _end_of(section.keyword, result)
        if end is None:
            result += rendered([section], "")
        else:
            result[end:end] = rendered(section.children, "\t")
    return result


def rendered(statements: Sequence[Statement], indent: str) -> Iterator[Line]:
    """The lines of some statements, each with the one it comes from."""
    for statement in statements:
        if statement.value is not None:
            yield f"{indent}{statement.keyword} {quote(statement.value)}", statement
            continue
        yield f"{indent}{statement.keyword} {{", statement
        yield from rendered(statement.children, f"{indent}\t")
        yield f"{indent}}}", statement


def _is_new(section: str, child: Statement, same: Sequence[Statement], held: list[Held]) -> bool:
    """Whether a statement is to be added; `same` are those that are about the same thing already."""
    if not same:
        return True
    if child.value is None:
        if not any(_says(child) <= _says(each) for each in same):
            held.append((child, f"{_named(child)} is in the overrides already, and that one holds (line {same[-1].line} there)"))
        return False
    if child.keyword in FILE.sections[section].repeats:
        return all(each.value != child.value for each in same)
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
    what = " ".join(value for value in _subject(section)[1:] if value)
    return f"{section.keyword} {shown(what)}" if what else f"such a {section.keyword}"


def _end_of(name: str, present: Sequence[Line]) -> int | None:
    """Where the last section of that name ends: the index of the line with its brace. The text is one that was taken as overrides."""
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
