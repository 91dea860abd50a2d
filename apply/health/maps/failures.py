"""The paths that have failed since the last poll, including those that already work again. This module does no I/O."""

from collections.abc import Collection, Mapping

from apply.health.classify import PathClass, classify_path
from apply.multipathd.topology import Map

_DOWN = frozenset({PathClass.FAILED, PathClass.SUSPECT})


def failed_since(before: Mapping[str, Map], now: Mapping[str, Map], interrupted: Collection[str]) -> set[str]:
    """Return the devices that have been down between two lists of maps, each by WWID. The kernel holds the I/O of the `interrupted`.

    multipathd counts the failures for each map only. If no path explains a new failure, each path of that map may have had it.
    """
    failed = set(interrupted)
    for wwid, mpath in now.items():
        former = before.get(wwid)
        if mpath == former:
            continue
        down = _down(mpath)
        down_before = _down(former) if former is not None else set()
        counted_before = former.path_faults if former is not None else 0
        is_counter_reset = mpath.path_faults < counted_before  # by a `reconfigure`, or a restart of multipathd
        new_failures = mpath.path_faults if is_counter_reset else mpath.path_faults - counted_before
        if new_failures > len(down - down_before):
            failed.update(path.dev for _, path in mpath.paths())
        failed |= down | down_before
    return failed


def _down(mpath: Map) -> set[str]:
    return {path.dev for _, path in mpath.paths() if classify_path(path)[0] in _DOWN}
