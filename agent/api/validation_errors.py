"""Error messages for invalid JSON request bodies, independent of the decoder's own wording.

This code runs only after the decoder has rejected a body, so it need not be fast. It inspects the same types as the decoder.
"""

import json
from collections.abc import Iterator
from typing import Any, Never

import msgspec.inspect as types

from store.text_decoding import InvalidText, has_bytes, settled, undecided, utf16

_QUOTED = 40


def fault_of(data: bytes, kind: type) -> str:
    """Describe the first reason why the body is not a valid `kind`: the location, what was sent and what was expected."""
    if utf16(data):
        return "UTF-16: JSON is sent as UTF-8"
    try:
        text = undecided(data)
        if has_bytes(text):
            settled(text, len)
        value = json.loads(text, parse_constant=_refuse)
        json.dumps(value, ensure_ascii=False).encode()
    except InvalidText as error:
        return error.message
    except UnicodeEncodeError as error:
        return f"half a character: {error.object[error.start : error.start + 1]!a}"
    except json.JSONDecodeError as error:
        if not text[error.pos :].strip():
            return "cut short: the JSON ends too early"
        return f"no JSON at line {error.lineno}, column {error.colno}"
    except RecursionError:
        return "lists or objects nested too deeply"
    except ValueError:
        return "a number that JSON does not have, or one with too many digits"
    return next(_faults(value, types.type_info(kind), ""), "not what this operation takes")


def _refuse(constant: str) -> Never:
    raise ValueError(constant)


def _faults(value: Any, kind: types.Type, place: str) -> Iterator[str]:
    """Yield a message for each way in which `value` does not match `kind`. Types that no request uses are not checked."""
    options = kind.types if isinstance(kind, types.UnionType) else (kind,)
    matching = [option for option in options if _fits(value, option)]
    if not matching:
        yield _at(place, f"{_sent(value)}, expected {' or '.join(map(_name, options))}")
        return
    match matching[0]:
        case types.StructType(fields=fields):
            yield from _field_faults(value, fields, place)
        case types.DictType(value_type=inner):
            for name, item in value.items():
                yield from _faults(item, inner, _inside(place, name))
        case types.ListType(item_type=inner, min_length=minimum, max_length=maximum):
            yield from _size_faults(len(value), minimum, maximum, "entries", place)
            for number, item in enumerate(value):
                yield from _faults(item, inner, f"{place}[{number}]")
        case types.StrType(min_length=minimum, max_length=maximum):
            yield from _size_faults(len(value), minimum, maximum, "characters", place)
        case types.IntType(ge=minimum, le=maximum):
            yield from _size_faults(value, minimum, maximum, "", place)


def _field_faults(value: dict[str, Any], fields: tuple[types.Field, ...], place: str) -> Iterator[str]:
    by_name = {field.encode_name: field for field in fields}
    for name, item in value.items():
        if name in by_name:
            yield from _faults(item, by_name[name].type, _inside(place, name))
        else:
            yield _at(_inside(place, name), f"unknown field; known: {', '.join(by_name)}")
    for name, field in by_name.items():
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
    """Append a field name to a location. Unusual or long names from the client are escaped and truncated."""
    label = name if name.isidentifier() and len(name) <= _QUOTED else ascii(name[:_QUOTED])
    return f"{place}.{label}" if place else label


def _at(place: str, fault: str) -> str:
    return f"{place}: {fault}" if place else fault
