"""The folded configuration as plain data, which every other module reads.

A document maps a key (`defaults`, `wwid/<WWID>`, `storage/<id>`, `overrides`) to that section's options. Option names are kebab-case,
values are text as users write them; a storage's type is its option `type`; the overrides' text is the option `text`.
"""

from collections.abc import Container, Iterable, Mapping
from itertools import compress, filterfalse
from operator import is_not

Options = Mapping[str, str]
Document = Mapping[str, Options]
Changes = Mapping[str, Options | None]
"""The sections that an edit sets, by key; None takes one away."""

DEFAULTS = "defaults"
OVERRIDES = "overrides"
WWID_PREFIX = "wwid/"
STORAGE_PREFIX = "storage/"


def is_config_key(key: str) -> bool:
    """Whether `key` is part of the `config` document (overrides have a document of their own; members, acks and cluster keys have none)."""
    return key == DEFAULTS or key.startswith((WWID_PREFIX, STORAGE_PREFIX))


def in_document(key: str) -> bool:
    """Whether the key is part of a document; members, acknowledgements and the cluster's own keys are not."""
    return is_config_key(key) or key == OVERRIDES


def config_keys(keys: Iterable[str]) -> list[str]:
    """The keys of the `config` document in canonical order: defaults, LUNs by WWID, storages by id (plain code-point order)."""
    return sorted(filter(is_config_key, keys), key=config_rank)


def config_rank(key: str) -> tuple[int, str]:
    """What a key of the `config` document is sorted by."""
    return 1 if key.startswith(WWID_PREFIX) else 0 if key == DEFAULTS else 2, key


def differing(before: Mapping[str, object], after: Mapping[str, object]) -> set[str]:
    """The keys that come, go or get another value; quick where the others keep their very objects. No value may be None."""
    if before is after:
        return set()
    in_place = list(before) == list(after)  # then no key need be looked up
    others = compress(after, map(is_not, after.values(), before.values() if in_place else map(before.get, after)))
    found = {key for key in others if before.get(key) != after[key]}
    none_went = in_place or len(before) + sum(key not in before for key in found) == len(after)
    return found if none_went else found | (before.keys() - after.keys())


def beyond(keys: Iterable[str], others: Container[str]) -> set[str]:
    """Those of `keys` that are not among `others`; unlike `keys - others` it makes no set of them all first."""
    return {*filterfalse(others.__contains__, keys)}
