"""I/O that waits for a path, and what loading a configuration would do to it. Pure.

With no path left, `reconfigure` may make the table of a map anew, and then with the queueing that is configured: where nothing sets
`no_path_retry` any more, all I/O that waits is lost at that moment. So such a LUN keeps the option until a path serves I/O again.
"""

from collections.abc import Mapping
from dataclasses import replace

from apply.cells.apply_outcome import ApplyError
from apply.files.main_file import MainFile
from apply.health.classify import SERVING, has_path, path_classes
from apply.memo import ByKey, found_in
from apply.multipathd.topology import Live, Map
from store.codes.host import WAITING_IO
from store.codes.table import advice

_OPTION = "no_path_retry"


def is_waited_for(found: Map) -> bool:
    """Whether I/O may be waiting for a path of a map."""
    return found.queues and not has_path(found, SERVING) and bool(path_classes(found))


_waited_for = ByKey(is_waited_for)


def endangered(present: MainFile, wanted: MainFile, live: Live, *, writes: bool, overrides_lose: bool = False) -> dict[str, str]:
    """The maps whose waiting I/O the `wanted` main file would lose, by WWID, with the `no_path_retry` that goes on as it is.

    `present` is our file as it is in effect; `writes` says that the daemon is going to read its files anyway, `overrides_lose` that the
    overrides set the option no longer. What a map does counts, not what our file says: the array's own value may have gone before that.
    """
    found, waited_for = {}, _waited_for(live.maps)
    for wwid in found_in(waited_for):
        each = live.maps[wwid]
        before = present.options_of(wwid).get(_OPTION)
        goes = before is not None or overrides_lose or (writes and each.queueing == "-")
        if _OPTION not in wanted.options_of(wwid) and goes:
            found[wwid] = "queue" if before is None or each.queueing in ("on", "-") else before
    return found


def overrides_lose(before: str, after: str) -> bool:
    """Whether the overrides' text set `no_path_retry` anywhere, and does so no longer."""
    return _OPTION in before and _OPTION not in after


def keeping(main: MainFile, values: Mapping[str, str]) -> MainFile:
    """The main file in which these LUNs keep their value; one that has no section there gets none."""
    kept = {wwid: {**main.luns[wwid], _OPTION: value} for wwid, value in values.items() if wwid in main.luns}
    return replace(main, luns={**main.luns, **kept})


def refused(names: Mapping[str, str]) -> list[ApplyError]:
    """The errors for maps (WWID to name) that our file does not name, so that it cannot keep anything for them."""
    loses = "waits for a path, and would be lost if multipathd read its files now"
    return [
        ApplyError(WAITING_IO, f"I/O on the map {name} {loses}", advice(WAITING_IO, MAP=name), wwid=wwid)
        for wwid, name in sorted(names.items())
    ]
