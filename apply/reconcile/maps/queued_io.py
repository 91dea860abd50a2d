"""Protection of queued I/O against a `reconfigure`.

`reconfigure` may rebuild the table of a map that has no path left, using the configured queueing. If nothing sets `no_path_retry`
any more, all queued I/O fails at that moment. Such a LUN therefore keeps the option until a path serves I/O again.

A rollback is no decision of an admin, so it does not shorten the queueing of such a map either. Nor is the winner of a
conflict, so a map in use keeps its longer queueing until an admin has resolved the conflict, even while all its paths work.
multipathd queues for `no_path_retry` times the polling interval, which all maps share. With another interval, the map gets the count
that lasts as long.
"""

import math
from collections.abc import Mapping
from dataclasses import replace

from apply.config.option_conflicts import DEFAULT_POLLING_INTERVAL
from apply.files.header import strip_header, with_header
from apply.files.main_file import MainFile, lun_section_text
from apply.files.render import OVERRIDES_DROP_IN, RenderedFile, rendered_text
from apply.health.classify import SERVING, has_path, path_classes
from apply.memo import PerKeyCache
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile import probes
from apply.reconcile.maps.disabled_queueing import queueing_settings
from apply.reconcile.names.prediction import NextMaps
from apply.reconcile.plan import Action, Decision, Plan
from apply.reconcile.probes import Planning
from apply.syntax.effective_value import array_settings, printed_values
from apply.syntax.reader import Statement, read_confs
from store.codes.finding import Finding
from store.codes.host import QUEUEING_KEPT, WAITING_IO
from store.codes.table import advice_for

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


def keep_queued_io(plan: Plan, cache: PerKeyCache[Map, bool] | None = None) -> Planning[Plan]:
    """Retain `no_path_retry` for LUNs with queued I/O. The plan waits for the maps that the managed file cannot protect.

    An unused map has no queued I/O.
    """
    live = plan.snapshot
    rendered = plan.target.rendered
    old, new = (rendered_text(files.get(OVERRIDES_DROP_IN)) for files in (plan.host.saved, rendered.files))
    lose = overrides_drop_queueing(old, new)
    values = queued_io_at_risk(plan.host.saved_main, rendered.main, live, writes=plan.reconfigures, overrides_lose=lose, cache=cache)
    retained = {wwid: value for wwid, value in values.items() if plan.main is not None and wwid in rendered.main.luns}
    result = replace(_retaining(plan, retained), queueing=retained) if retained else plan
    unprotected = {wwid: live.names[wwid] for wwid in values.keys() - retained.keys() if result.reconfigures}
    used = yield from probes.MAP_USERS(unprotected)
    errors = queued_io_errors({wwid: unprotected[wwid] for wwid in used})
    return replace(result, decision=Decision(Action.POSTPONE, tuple(errors))) if errors else result


def keep_longer_queueing(plan: Plan) -> Planning[Plan]:
    """Retain the queueing time of the maps in use whose queueing the winner of an open conflict would shorten."""
    if not (plan.target.contested or plan.target.contested_defaults) or not plan.changes.has_changes:
        return plan
    values = _shortened_by_conflict(plan, plan.snapshot)
    used = yield from probes.MAP_USERS({wwid: plan.snapshot.names[wwid] for wwid in values})
    notes = {wwid: _kept_queueing_note(wwid, name, values[wwid], use) for wwid, (name, use) in used.items()}
    return replace(_retaining(plan, {wwid: values[wwid] for wwid in used}), longer_queueing=notes) if used else plan


def _retaining(plan: Plan, values: Mapping[str, str]) -> Plan:
    rendered = plan.target.rendered
    return plan.with_target(replace(plan.target, rendered=rendered.with_main(with_retained_queueing(rendered.main, values))))


def _shortened_by_conflict(plan: Plan, live: DaemonSnapshot) -> dict[str, str]:
    """Return the maps that a conflict would let fail sooner, each with the `no_path_retry` that keeps its time."""
    desired = plan.target
    rendered = desired.rendered
    now, later = (NextMaps(live, plan.host.texts_with(files)) for files in (plan.host.saved, rendered.files))
    shortened = {}
    of_host = printed_values(*read_confs(plan.host.foreign.values()).sections("defaults"))
    longest_interval = max((_interval({**of_host, **defaults}) for defaults in desired.contested_defaults), default=0)
    for wwid in sorted(live.maps.keys() & rendered.main.luns.keys()):
        before, after = now.settings(wwid), later.settings(wwid)
        seconds = _count(before) * _interval(before)
        if wwid not in desired.contested:  # its count is an admin's decision, so only the interval is in doubt
            seconds = min(seconds, _count(after) * longest_interval) if longest_interval else 0
        # multipathd does not show the built-in value that applies once the array's line has left the overrides.
        had_line = _OPTION in array_settings(plan.host.saved_overrides, *live.array_of(wwid))
        has_line = _OPTION in array_settings(rendered.overrides, *live.array_of(wwid))
        is_unknown = had_line and not has_line and _OPTION not in {*rendered.main.luns[wwid], *rendered.main.overrides}
        if seconds > (0 if is_unknown else _count(after) * _interval(after)):
            shortened[wwid] = "queue" if seconds == math.inf else str(math.ceil(seconds / _interval(after)))
    return shortened


def _kept_queueing_note(wwid: str, name: str, value: str, use: str) -> Finding:
    message = (
        f"the map {name} keeps its queueing time with no-path-retry {value} until the conflict is resolved, because it is in use: {use}"
    )
    return Finding(QUEUEING_KEPT, message, ids=(wwid,))


def _interval(settings: Mapping[str, str]) -> int:
    """Return the polling interval in seconds. multipathd limits it to the maximum, and derives it from that if it is not set."""
    texts = (settings.get(keyword, "") for keyword in ("polling_interval", "max_polling_interval"))
    usual, longest = (int(text) if text.isdecimal() else 0 for text in texts)
    if not longest:
        return usual or DEFAULT_POLLING_INTERVAL
    return min(usual, longest) or max(longest // 4, 1)


def _count(settings: Mapping[str, str]) -> float:
    retries = settings.get(_OPTION) or ("queue" if "queue_if_no_path" in settings.get("features", "") else "fail")
    if retries == "queue":
        return math.inf
    return int(retries) if retries.isdecimal() else 0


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
        Finding(WAITING_IO, f"I/O on the map {name} {loses}", advice_for(WAITING_IO, MAP=name, WWID=wwid), ids=(wwid,))
        for wwid, name in sorted(names.items())
    ]
