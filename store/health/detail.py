"""Typed access to a cell's detail, with tolerant decoding of data from nodes that run another version or are malicious.

A detail is sent as plain JSON values. Decoding never fails: malformed parts are omitted, and missing fields get their defaults.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from types import UnionType
from typing import Any, TypeVar, Union, get_args, get_origin, get_type_hints, is_typeddict

import msgspec

WHOLE = "whole or not at all"
"""Marks a list that would be misleading with items omitted, as in `Annotated[Sequence[str], ALL_OR_NOTHING]`."""


class Detail(msgspec.Struct, frozen=True, gc=False):
    """Base class for the detail of one kind of cell, or for a part of it. Every field must have a default."""

    def told(self) -> dict[str, Any]:
        """Return the plain values to send, in field order. UNSET fields are omitted."""
        plain: dict[str, Any] = msgspec.to_builtins(self)
        return plain


Form = TypeVar("Form", bound=Detail)
_NOTHING = object()
_SIMPLE = frozenset({str, int, bool})


def read(raw: object, detail_type: type[Form]) -> Form:
    """Convert plain values to the given detail type, omitting malformed parts."""
    try:
        return msgspec.convert(raw, detail_type)
    except msgspec.ValidationError:
        return _salvaged(raw, detail_type)


def read_packed(body: bytes, detail_type: type[Form]) -> Form:
    """Decode the first element of a two-element msgpack array as the given detail type. The second element is ignored."""
    try:
        detail: Form = _decoder(detail_type).decode(body)[0]
        return detail
    except msgspec.ValidationError:
        return _salvaged(msgspec.msgpack.decode(body)[0], detail_type)


@lru_cache(maxsize=64)
def _decoder(detail_type: type[Form]) -> "msgspec.msgpack.Decoder[tuple[Form, msgspec.Raw]]":
    return msgspec.msgpack.Decoder(tuple[detail_type, msgspec.Raw])  # type: ignore[valid-type]


def _salvaged(raw: object, detail_type: type[Form]) -> Form:
    """Build a detail from those fields that are well-formed."""
    if not isinstance(raw, Mapping):
        return detail_type()
    values: dict[str, Any] = {}
    for field in _fields(detail_type):
        part: Any = _part(raw[field.encode_name], field.type) if field.encode_name in raw else _NOTHING
        if part is not _NOTHING:
            values[field.name] = {**field.default_factory(), **part} if is_typeddict(field.type) else part
    return detail_type(**values)


@lru_cache(maxsize=64)
def _fields(detail_type: type[Detail]) -> tuple[msgspec.structs.FieldInfo, ...]:
    return msgspec.structs.fields(detail_type)


def _part(raw: object, expected: Any) -> Any:
    """Return the part of a value that matches the type, or `_INVALID` if no part does."""
    expected = getattr(expected, "__supertype__", expected)
    if expected in _SIMPLE:  # fast path, so that a long list of invalid items stays cheap
        return raw if type(raw) is expected else _NOTHING
    try:
        return msgspec.convert(raw, expected)
    except msgspec.ValidationError:
        pass
    origin, type_args = get_origin(expected), get_args(expected)
    if origin in (Union, UnionType):
        return next((part for option in type_args if (part := _part(raw, option)) is not _NOTHING), _NOTHING)
    if isinstance(raw, Mapping) and isinstance(expected, type) and issubclass(expected, Detail):
        return _salvaged(raw, expected)
    if isinstance(raw, Mapping) and is_typeddict(expected):
        parts = ((name, _part(raw[name], hint)) for name, hint in get_type_hints(expected).items() if name in raw)
        return {name: part for name, part in parts if part is not _NOTHING}
    if isinstance(raw, Mapping) and origin is Mapping:
        parts = ((name, _part(value, type_args[1])) for name, value in raw.items() if isinstance(name, str))
        return {name: part for name, part in parts if part is not _NOTHING}
    if isinstance(raw, list | tuple) and origin is Sequence:
        return [part for item in raw if (part := _part(item, type_args[0])) is not _NOTHING]
    return _NOTHING  # this includes lists marked ALL_OR_NOTHING, whose origin is Annotated
