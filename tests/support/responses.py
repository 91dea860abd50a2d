"""Sample responses, of which a test spells out only the fields that matter to it."""

from collections.abc import Mapping, Sequence
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints, is_typeddict


def complete(kind: Any, sample: Any) -> Any:
    """Return a copy of `sample` in which each required field that it lacks, at any depth, is null, empty or zero."""
    origin, arguments = get_origin(kind), get_args(kind)
    if origin in (Union, UnionType):
        return complete(_closest(arguments, sample), sample)
    if is_typeddict(kind) and isinstance(sample, Mapping):
        fields = get_type_hints(kind)
        missing = {name: _empty(field) for name, field in fields.items() if name in kind.__required_keys__ and name not in sample}
        return {name: complete(fields.get(name), value) for name, value in sample.items()} | missing
    if origin in (dict, Mapping) and isinstance(sample, Mapping):
        return {name: complete(arguments[1], value) for name, value in sample.items()}
    if origin in (list, Sequence) and isinstance(sample, list | tuple):
        return [complete(arguments[0], value) for value in sample]
    return sample


def _closest(kinds: Sequence[Any], sample: Any) -> Any:
    """Return the type that has most of the sample's fields."""
    names = set(sample) if isinstance(sample, Mapping) else set()
    return max(kinds, key=lambda kind: len(names & get_type_hints(kind).keys()) if is_typeddict(kind) else 0)


def _empty(kind: Any) -> Any:
    origin, arguments = get_origin(kind), get_args(kind)
    if is_typeddict(kind):
        return complete(kind, {})
    if origin in (Union, UnionType):
        return None if NoneType in arguments else _empty(arguments[0])
    if origin is Literal:
        return arguments[0]
    return {Mapping: dict, Sequence: list}.get(origin, origin or kind)()
