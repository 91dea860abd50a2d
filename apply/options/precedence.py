"""How far an option of `defaults` reaches, beside what multipath-tools know of arrays.

Their table of arrays goes before `defaults` (multipath.conf(5)), and has settings for nearly all of them. So from the feature level
`SETTINGS_REACH_LUNS` on a value is written where it holds: for the LUNs of the configuration, and for no other map.
"""

from enum import Enum

from apply.options.multipath import PER_MAP


class Reach(Enum):
    """Where a value of `defaults` is written, and so for what it holds."""

    LUNS = "in the section of each LUN that has no value of its own"
    PORTS = "before all that is known of arrays, for remote ports have no maps: it holds for all of them, also for those of other maps"
    ARRAYS = "as a default: the array's own value goes before, for it is about how the array works"
    ALL = "as a default, which nothing goes before"


_REACH = {
    **dict.fromkeys((option.keyword for option in PER_MAP.values()), Reach.LUNS),
    **dict.fromkeys(("fast_io_fail_tmo", "dev_loss_tmo", "eh_deadline"), Reach.PORTS),
    **dict.fromkeys(("path_grouping_policy", "prio", "prio_args", "path_checker", "detect_prio", "detect_checker"), Reach.ARRAYS),
    **dict.fromkeys(("detect_pgpolicy", "detect_pgpolicy_use_tpg", "all_tg_pt"), Reach.ARRAYS),
    "features": Reach.ARRAYS,  # they carry what the array's handler needs, such as pg_init_retries, and are taken or replaced as a whole
    "reservation_key": Reach.ALL,  # no array has one; and moved elsewhere it would be taken from maps that are registered with it
}


def reach_of(keyword: str) -> Reach:
    """How far the option with this name in multipath.conf reaches."""
    return _REACH.get(keyword, Reach.ALL)
