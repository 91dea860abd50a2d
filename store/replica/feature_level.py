"""The cluster's feature level: the set of features that all members are known to support. Only an operator raises it.

Each node reports the highest level that it supports. Edits of a new kind, or with new keys, may be written only after the level
that introduced them is persisted. Otherwise a member with an older version would store and relay them without applying them.

An edit's kind is validated against the level in the edit's own causal past, so that nodes of all versions reach the same result. A
kind from a later level than that is impossible. Without this rule, a single editor could make every node believe that it is out of
date.
"""

from collections.abc import Mapping
from enum import Enum

from store.document import Options
from store.replica.edits import CHANGE, LATE, RESOLVE

FIRST_LEVEL = 1
"""The level of a cluster that has never been raised."""
DEFAULTS_PER_LUN_LEVEL = 2
"""From this level on, `defaults` take effect on every configured LUN. See `apply.config.defaults_placement`."""
ALL_RELEASES_LEVEL = 2
"""From this level on, options are rendered for every multipath-tools release that supports them. Below it, some are omitted."""
VALUE_BEATS_DELETION_LEVEL = 2
"""From this level on, a value wins over a concurrent deletion until the conflict is resolved. See `store.replica.registers.pick_winner`."""
TRUST_LEVEL = 3
"""The level that introduces revocation, key rotation (see `store.replica.auth`) and a size limit for a member's own registration."""
RECHECK_WWID_LEVEL = 4
"""From this level on, `recheck_wwid yes` is the default on every host that Pathmesh configures. See `apply.config.recheck_wwid`."""
DISK_ACCEPTANCES_LEVEL = 4
"""From this level on, admins can confirm a disk and accept a smaller size. See `apply.health.maps.disk_risks`."""
SAN_LEVEL = 5
"""From this level on, admins can write the `san/` keys: labels of ports, maintenance of parts and accepted findings."""
TASKS_LEVEL = 6
"""From this level on, nodes run tasks: they rescan, resize and retire LUNs on request. See `apply.tasks.entry`."""
BACKPORTS_LEVEL = 6
"""From this level on, options are also rendered for a multipathd that has them as a back-port. See `apply.config.backports`."""
ARRAYS_LEVEL = 7
"""From this level on, admins can name arrays, confirm labels and state that parts are independent."""
TRIALS_LEVEL = 9
"""From this level on, a change can be tried on some nodes while the others are held. See `store.replica.trials`."""
STANDBY_PATHS_LEVEL = 10
"""From this level on, admins can accept the inaccessible paths of an NVMe subsystem as standby paths."""
NVMEOF_LEVEL = 11
"""From this level on, the configuration can have storages of the type `nvmeof`."""
MAX_LEVEL = 11
"""The highest level that this version supports. Each feature has its own constant above."""
LEVEL_KEY = "cluster/level"
KIND_LEVELS: Mapping[str, int] = {CHANGE: FIRST_LEVEL, RESOLVE: FIRST_LEVEL, LATE: FIRST_LEVEL}
"""The edit kinds that this version knows, each with the level that introduced it."""


class KindSupport(Enum):
    """Whether this version supports an edit's kind."""

    KNOWN = "this version implements the kind"
    LATER = "the kind belongs to a later version, so its effect is unknown"
    IMPOSSIBLE = "no version that could have written the edit has this kind, so it has no effect in any version"


def classify_kind(kind: str, level: int) -> KindSupport:
    """Classify the kind of an edit that was written at the given level."""
    introduced = KIND_LEVELS.get(kind)
    if introduced is None:
        return KindSupport.LATER if level > MAX_LEVEL else KindSupport.IMPOSSIBLE
    return KindSupport.KNOWN if introduced <= level else KindSupport.IMPOSSIBLE


def level_value(level: int) -> dict[str, str]:
    """Return the options that store a level under `LEVEL_KEY`."""
    return {"level": str(level)}


def read_level(value: Options | None) -> int:
    """Return the persisted level, or the first level if it is missing or invalid."""
    text = (value or {}).get("level", "")
    return max(FIRST_LEVEL, int(text)) if text.isascii() and text.isdigit() and len(text) <= 6 else FIRST_LEVEL


def rendering_level(level: int) -> int:
    """Return the level that introduced the rendering rules which apply at `level`."""
    changes = (FIRST_LEVEL, DEFAULTS_PER_LUN_LEVEL, RECHECK_WWID_LEVEL, BACKPORTS_LEVEL)
    return max(introduced for introduced in changes if introduced <= max(level, FIRST_LEVEL))


def members_below_level(level: int, reported: Mapping[str, int | None]) -> tuple[str, ...]:
    """Return the sorted names of the members not known to support `level`. `reported` has each member's highest level, or None."""
    return tuple(sorted(name for name, highest in reported.items() if highest is None or highest < level))
