"""Typed access to the detail of a cell (one resource's health on one node), tolerant of other versions and of malicious nodes.

A detail is sent as plain JSON values. Decoding never fails: malformed parts are omitted, and missing fields get their defaults.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from types import UnionType
from typing import Any, TypeVar, Union, get_args, get_origin, get_type_hints, is_typeddict

import msgspec

ALL_OR_NOTHING = "whole or not at all"
"""Marks a list that would be misleading with items omitted, as in `Annotated[Sequence[str], ALL_OR_NOTHING]`."""


class Detail(msgspec.Struct, frozen=True, gc=False):
    """Base class for the detail of one kind of cell, or for a part of it. Every field must have a default."""

    def to_plain(self) -> dict[str, Any]:
        """Return the plain values to send, in field order. UNSET fields are omitted."""
        plain: dict[str, Any] = msgspec.to_builtins(self)
        return plain


DetailT = TypeVar("DetailT", bound=Detail)
_INVALID = object()
_SIMPLE = frozenset({str, int, bool})


def read_detail(raw: object, detail_type: type[DetailT]) -> DetailT:
    """Convert plain values to the given detail type, omitting malformed parts."""
    try:
        return msgspec.convert(raw, detail_type)
    except msgspec.ValidationError:
        return _salvage_detail(raw, detail_type)


def read_packed_detail(body: bytes, detail_type: type[DetailT]) -> DetailT:
    """Decode the first element of a two-element msgpack array as the given detail type. The second element is ignored."""
    try:
        detail: DetailT = _decoder(detail_type).decode(body)[0]
        return detail
    except msgspec.ValidationError:
        return _salvage_detail(msgspec.msgpack.decode(body)[0], detail_type)


@lru_cache(maxsize=64)
def _decoder(detail_type: type[DetailT]) -> "msgspec.msgpack.Decoder[tuple[DetailT, msgspec.Raw]]":
    return msgspec.msgpack.Decoder(tuple[detail_type, msgspec.Raw])  # type: ignore[valid-type]


def _salvage_detail(raw: object, detail_type: type[DetailT]) -> DetailT:
    """Build a detail from those fields that are well-formed."""
    if not isinstance(raw, Mapping):
        return detail_type()
    values: dict[str, Any] = {}
    for field in _fields(detail_type):
        part: Any = _salvage_value(raw[field.encode_name], field.type) if field.encode_name in raw else _INVALID
        if part is not _INVALID:
            values[field.name] = {**field.default_factory(), **part} if is_typeddict(field.type) else part
    return detail_type(**values)


@lru_cache(maxsize=64)
def _fields(detail_type: type[Detail]) -> tuple[msgspec.structs.FieldInfo, ...]:
    return msgspec.structs.fields(detail_type)


def _salvage_value(raw: object, expected: Any) -> Any:
    """Return the part of a value that matches the type, or `_INVALID` if no part does."""
    expected = getattr(expected, "__supertype__", expected)
    if expected in _SIMPLE:  # fast path, so that a long list of invalid items stays cheap
        return raw if type(raw) is expected else _INVALID
    try:
        return msgspec.convert(raw, expected)
    except msgspec.ValidationError:
        pass
    origin, type_args = get_origin(expected), get_args(expected)
    if origin in (Union, UnionType):
        return next((part for option in type_args if (part := _salvage_value(raw, option)) is not _INVALID), _INVALID)
    if isinstance(raw, Mapping) and isinstance(expected, type) and issubclass(expected, Detail):
        return _salvage_detail(raw, expected)
    if isinstance(raw, Mapping) and is_typeddict(expected):
        parts = ((name, _salvage_value(raw[name], hint)) for name, hint in get_type_hints(expected).items() if name in raw)
        return {name: part for name, part in parts if part is not _INVALID}
    if isinstance(raw, Mapping) and origin is Mapping:
        parts = ((name, _salvage_value(value, type_args[1])) for name, value in raw.items() if isinstance(name, str))
        return {name: part for name, part in parts if part is not _INVALID}
    if isinstance(raw, list | tuple) and origin in (Sequence, tuple):
        items = [part for item in raw if (part := _salvage_value(item, type_args[0])) is not _INVALID]
        return tuple(items) if origin is tuple else items
    return _INVALID  # this includes lists marked ALL_OR_NOTHING, whose origin is Annotated
