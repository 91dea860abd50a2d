"""The current configuration as plain data, in the form that all other modules read.

A document maps a key (`defaults`, `wwid/<WWID>`, `storage/<id>`, `overrides`) to that section's options. Option names are
kebab-case, and values are strings as users write them. A storage's type is stored in its `type` option. The text of the overrides
is stored in the `text` option.
"""

from collections.abc import Container, Iterable, Mapping
from itertools import compress, filterfalse
from operator import is_not

Options = Mapping[str, str]
Document = Mapping[str, Options]
Changes = Mapping[str, Options | None]
"""The sections that an edit sets, by key. None deletes a section."""

DEFAULTS = "defaults"
OVERRIDES = "overrides"
WWID_PREFIX = "wwid/"
STORAGE_PREFIX = "storage/"
SAN_PREFIX = "san/"
"""The keys that describe the SAN. They are replicated like all keys, but belong to no document, because no host applies them."""
ACCEPTED_PREFIX = f"{SAN_PREFIX}accepted/"
"""The acceptances of the audit's warnings and of the SAN's weaknesses, by their ID."""
TRIAL_KEY = "trial"
"""The register of trials. See `store.replica.trials`."""
TASK_PREFIX = "task/"
ADMIN_TASK_PREFIX = "cluster/task/"
"""The keys of the tasks that only an admin node may request. See `apply.tasks.entry`."""
TASK_PREFIXES = (TASK_PREFIX, ADMIN_TASK_PREFIX)

TRUE_WORDS = frozenset({"1", "on", "yes", "true"})
FALSE_WORDS = frozenset({"0", "off", "no", "false"})


def is_config_key(key: str) -> bool:
    """Return whether `key` is part of the `config` document. The overrides are a separate document."""
    return key == DEFAULTS or key.startswith((WWID_PREFIX, STORAGE_PREFIX))


def in_document(key: str) -> bool:
    """Return whether `key` is part of either document. Members, acknowledgements and cluster keys are not."""
    return is_config_key(key) or key == OVERRIDES


def config_keys(keys: Iterable[str]) -> list[str]:
    """Return the keys of the `config` document in canonical order: defaults, LUNs by WWID, storages by ID (by code point)."""
    return sorted(filter(is_config_key, keys), key=config_rank)


def config_rank(key: str) -> tuple[int, str]:
    """Return the sort key for the canonical order of the `config` document."""
    return 1 if key.startswith(WWID_PREFIX) else 0 if key == DEFAULTS else 2, key


def changed_keys(before: Mapping[str, object], after: Mapping[str, object]) -> set[str]:
    """Return the keys that were added, removed or changed.

    This is fast if unchanged values are the same objects in both mappings. No value may be None.
    """
    if before is after:
        return set()
    same_order = list(before) == list(after)  # with equal key order, no lookups are needed
    candidates = compress(after, map(is_not, after.values(), before.values() if same_order else map(before.get, after)))
    changed = {key for key in candidates if before.get(key) != after[key]}
    none_removed = same_order or len(before) + sum(key not in before for key in changed) == len(after)
    return changed if none_removed else changed | (before.keys() - after.keys())


def keys_not_in(keys: Iterable[str], others: Container[str]) -> set[str]:
    """Return the keys that are not in `others`. Unlike `keys - others`, this builds no intermediate set of all keys."""
    return {*filterfalse(others.__contains__, keys)}


def parse_bool(text: str) -> bool | None:
    """Parse a boolean word, ignoring case. Return None if the word is not a boolean."""
    word = text.lower()
    return True if word in TRUE_WORDS else False if word in FALSE_WORDS else None
