"""What is wrong with a request's JSON and where, in words that do not depend on the decoder's.

It is asked only after the decoder has refused a body, so it may take its time. It reads the same types as the decoder does.
"""

import json
from collections.abc import Iterator
from typing import Any, Never

import msgspec.inspect as types

from store.text_decoding import InvalidText, has_bytes, settled, undecided, utf16

_QUOTED = 40


def fault_of(data: bytes, kind: type) -> str:
    """The first thing in this body that keeps it from being a `kind`: the place, what was sent, and what is expected there."""
    if utf16(data):
        return "UTF-16: JSON is sent as UTF-8"
    try:
        text = undecided(data)
        if has_bytes(text):
            settled(text, len)
        value = json.loads(text, parse_constant=_refuse)
        json.dumps(value, ensure_ascii=False).encode()
    except InvalidText as fault:
        return fault.message
    except UnicodeEncodeError as fault:
        return f"half a character: {fault.object[fault.start : fault.start + 1]!a}"
    except json.JSONDecodeError as fault:
        if not text[fault.pos :].strip():
            return "cut short: the JSON ends too early"
        return f"no JSON at line {fault.lineno}, column {fault.colno}"
    except RecursionError:
        return "lists or objects nested too deeply"
    except ValueError:
        return "a number that JSON does not have, or one with too many digits"
    return next(_faults(value, types.type_info(kind), ""), "not what this operation takes")


def _refuse(constant: str) -> Never:
    raise ValueError(constant)


def _faults(value: Any, kind: types.Type, place: str) -> Iterator[str]:
    """What is wrong with `value` as a `kind`; nothing for types that no request has."""
    options = kind.types if isinstance(kind, types.UnionType) else (kind,)
    fitting = [option for option in options if _fits(value, option)]
    if not fitting:
        yield _at(place, f"{_sent(value)}, expected {' or '.join(map(_name, options))}")
        return
    match fitting[0]:
        case types.StructType(fields=fields):
            yield from _field_faults(value, fields, place)
        case types.DictType(value_type=inner):
            for name, item in value.items():
                yield from _faults(item, inner, _inside(place, name))
        case types.ListType(item_type=inner, min_length=least, max_length=most):
            yield from _size_faults(len(value), least, most, "entries", place)
            for number, item in enumerate(value):
                yield from _faults(item, inner, f"{place}[{number}]")
        case types.StrType(min_length=least, max_length=most):
            yield from _size_faults(len(value), least, most, "characters", place)
        case types.IntType(ge=least, le=most):
            yield from _size_faults(value, least, most, "", place)


def _field_faults(value: dict[str, Any], fields: tuple[types.Field, ...], place: str) -> Iterator[str]:
    known = {field.encode_name: field for field in fields}
    for name, item in value.items():
        if name in known:
            yield from _faults(item, known[name].type, _inside(place, name))
        else:
            yield _at(_inside(place, name), f"unknown field; known: {', '.join(known)}")
    for name, field in known.items():
        if field.required and name not in value:
            yield _at(_inside(place, name), "this field is missing")


def _size_faults(size: int, least: int | None, most: int | None, unit: str, place: str) -> Iterator[str]:
    unit = f" {unit}" if unit else ""
    if least is not None and size < least:
        yield _at(place, f"{size:,}{unit}, expected at least {least:,}")
    if most is not None and size > most:
        yield _at(place, f"{size:,}{unit}, expected at most {most:,}")


def _fits(value: Any, kind: types.Type) -> bool:
    match kind:
        case types.StructType() | types.DictType():
            return isinstance(value, dict)
        case types.ListType():
            return isinstance(value, list)
        case types.StrType():
            return isinstance(value, str)
        case types.BoolType():
            return isinstance(value, bool)
        case types.IntType():
            return isinstance(value, int) and not isinstance(value, bool)
        case types.NoneType():
            return value is None
    return True


def _name(kind: types.Type) -> str:
    match kind:
        case types.StructType() | types.DictType():
            return "an object"
        case types.ListType():
            return "an array"
        case types.StrType():
            return "a string"
        case types.BoolType():
            return "true or false"
        case types.IntType():
            return "a whole number"
    return "null"


def _sent(value: Any) -> str:
    match value:
        case dict():
            return "an object"
        case list():
            return "an array"
        case str():
            return "a string"
        case None | bool():
            return json.dumps(value)
    return "a number"


def _inside(place: str, name: str) -> str:
    """The place of a field; a name that a client made up is shown short and on one line."""
    shown = name if name.isidentifier() and len(name) <= _QUOTED else ascii(name[:_QUOTED])
    return f"{place}.{shown}" if place else shown


def _at(place: str, fault: str) -> str:
    return f"{place}: {fault}" if place else fault
