"""Precedence of the options in `defaults` relative to the built-in hardware table of multipath-tools.

The hardware table takes precedence over `defaults` (multipath.conf(5)) and has settings for nearly all arrays. From feature level
`DEFAULTS_PER_LUN_LEVEL` on, a value is therefore written where it takes effect: for the configured LUNs, and for no other map.
"""

from enum import Enum

from apply.options.multipath import PER_MAP


class Precedence(Enum):
    """Where a value from `defaults` is written, which determines the maps that it applies to."""

    LUNS = "in the section of each LUN that has no value of its own"
    PORTS = "before all that is known of arrays, for remote ports have no maps: it holds for all of them, also for those of other maps"
    ARRAYS = "as a default: the array's own value goes before, for it is about how the array works"
    ALL = "as a default, which nothing goes before"


_PRECEDENCE = {
    **dict.fromkeys((option.keyword for option in PER_MAP.values()), Precedence.LUNS),
    **dict.fromkeys(("fast_io_fail_tmo", "dev_loss_tmo", "eh_deadline"), Precedence.PORTS),
    **dict.fromkeys(("path_grouping_policy", "prio", "prio_args", "path_checker", "detect_prio", "detect_checker"), Precedence.ARRAYS),
    **dict.fromkeys(("detect_pgpolicy", "detect_pgpolicy_use_tpg", "all_tg_pt"), Precedence.ARRAYS),
    "features": Precedence.ARRAYS,  # includes what the array's handler needs, such as pg_init_retries, and can only be replaced as a whole
    "reservation_key": Precedence.ALL,  # no array sets a key, and moving it elsewhere would remove it from maps that are registered with it
}


def precedence_of(keyword: str) -> Precedence:
    """Return the precedence of the option with this multipath.conf keyword."""
    return _PRECEDENCE.get(keyword, Precedence.ALL)
