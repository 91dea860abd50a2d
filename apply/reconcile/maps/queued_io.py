"""Protection of queued I/O against a `reconfigure`.

`reconfigure` may rebuild the table of a map that has no path left, using the configured queueing. If nothing sets `no_path_retry`
any more, all queued I/O fails at that moment. Such a LUN therefore keeps the option until a path serves I/O again.

A rollback is no decision of an admin, so it does not shorten the queueing of such a map either.
"""

from collections.abc import Mapping
from dataclasses import replace

from apply.files.header import strip_header, with_header
from apply.files.main_file import MainFile, lun_section_text
from apply.files.render import RenderedFile
from apply.health.classify import SERVING, has_path, path_classes
from apply.memo import PerKeyCache
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile.maps.disabled_queueing import queueing_settings
from apply.syntax.reader import Statement
from store.codes.finding import Finding
from store.codes.host import WAITING_IO
from store.codes.table import hint_for

_OPTION = "no_path_retry"


def may_have_queued_io(mpath: Map) -> bool:
    """Return whether I/O may be queued on a map until a path returns."""
    return mpath.queues and not has_path(mpath, SERVING) and bool(path_classes(mpath))


def queued_io_at_risk(
    present: MainFile,
    wanted: MainFile,
    live: DaemonSnapshot,
    *,
    writes: bool,
    overrides_lose: bool = False,
    cache: PerKeyCache[Map, bool] | None = None,
) -> dict[str, str]:
    """Return the maps whose queued I/O the `wanted` main file would fail, by WWID, each with the `no_path_retry` that preserves it.

    `present` is the managed file that is in effect. `writes` means that the daemon will be reconfigured anyway. `overrides_lose`
    means that the overrides no longer set the option. The map's actual behaviour decides rather than the managed file, because the
    array's own value may have taken precedence. `cache` is a cache of `may_have_queued_io`.
    """
    at_risk, queued = {}, (cache or PerKeyCache(may_have_queued_io))(live.maps)
    for wwid in filter(queued.get, queued):
        mpath = live.maps[wwid]
        before = present.options_of(wwid).get(_OPTION)
        is_dropped = before is not None or overrides_lose or (writes and mpath.queueing == "-")
        if _OPTION not in wanted.options_of(wwid) and is_dropped:
            at_risk[wwid] = "queue" if before is None or mpath.queueing in ("on", "-") else before
    return at_risk


def overrides_drop_queueing(before: str, after: str) -> bool:
    """Return whether the overrides set `no_path_retry` anywhere `before`, and nowhere `after`."""
    return _OPTION in before and _OPTION not in after


def with_retained_queueing(main: MainFile, values: Mapping[str, str]) -> MainFile:
    """Return the main file with these `no_path_retry` values retained. A LUN without a section does not get one."""
    retained = {wwid: {**main.luns[wwid], _OPTION: value} for wwid, value in values.items() if wwid in main.luns}
    return replace(main, luns={**main.luns, **retained})


def queueing_lost_by_rollback(live: DaemonSnapshot, present: Statement, restored: Statement) -> dict[str, str]:
    """Return the maps whose queued I/O the `restored` files could fail sooner than the `present` ones, each with its `no_path_retry`."""
    arrays = {wwid: mpath.device for wwid, mpath in live.maps.items() if may_have_queued_io(mpath)}
    loaded, now, later = (queueing_settings(config, arrays) for config in (live.config, present, restored))
    lost = {}
    for wwid in arrays:
        value = loaded[wwid] if loaded[wwid].isdecimal() and int(loaded[wwid]) else "queue"
        is_unchanged = now[wwid] == later[wwid] and live.maps[wwid].queueing != "-"
        lasts_as_long = later[wwid] == "queue" or (later[wwid].isdecimal() and value.isdecimal() and int(later[wwid]) >= int(value))
        if not is_unchanged and not lasts_as_long:
            lost[wwid] = value
    return lost


def keeping_queued_io(overrides: RenderedFile | None, values: Mapping[str, str]) -> RenderedFile:
    """Return the file of the overrides with these `no_path_retry` values, by WWID. A section in the main file would claim the map."""
    sections = (lun_section_text({"wwid": wwid, _OPTION: value}) for wwid, value in sorted(values.items()))
    text = "\n".join(["# I/O was queued on these maps when a change was rolled back.", "multipaths {", *sections, "}\n"])
    verified = overrides or RenderedFile(b"", 0o644)
    return replace(verified, content=with_header(f"{strip_header(verified.content).decode()}\n{text}"))


def queued_io_errors(names: Mapping[str, str]) -> list[Finding]:
    """Return an error for each map (WWID to name) whose option cannot be retained, because the managed file has no section for it."""
    loses = "is queued until a path is usable, and would be lost if multipathd reloaded its configuration now"
    return [
        Finding(WAITING_IO, f"I/O on the map {name} {loses}", hint_for(WAITING_IO, MAP=name, WWID=wwid), ids=(wwid,))
        for wwid, name in sorted(names.items())
    ]
