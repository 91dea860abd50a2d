"""Preservation of the settings and lines of LUNs that are no longer configured, but whose maps are in use or left to a task.

The edit that creates the task also removes the LUN from the configuration. Until the task has checked this host, the map may be in use
or have queued I/O, so it keeps its name and its options. The edit alone then changes no file and needs no `reconfigure`.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from apply.config import recheck_wwid
from apply.files.allow_list import AllowList
from apply.files.header import with_body
from apply.files.main_file import read_main_file
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, Rendered, RenderedFile, keeping_overrides, rendered_text
from apply.reconcile import probes
from apply.reconcile.desired import DesiredState, leaving_names, wanted_names
from apply.reconcile.plan import Plan, Pruning, UsedMaps
from apply.reconcile.probes import Planning
from apply.syntax.reader import read_conf
from apply.volumes.names.model import Rename
from store.codes.finding import Finding
from store.codes.host import PRUNE_DEFERRED

WRITTEN_BACK = "in use: multipathd added the WWID again"


def with_leaving_luns(
    desired: DesiredState, verified: Mapping[str, RenderedFile], owned: Collection[str]
) -> Planning[tuple[DesiredState, UsedMaps]]:
    """Return the desired state with the removed LUNs whose map names must stay, and the name and user of each such map.

    `verified` are the files that were last in effect. Their overrides stay if the stored ones have errors. `owned` are the LUNs whose
    allow-list lines are managed.
    """
    leaving = leaving_names(desired, verified, owned) if desired.rendering else {}
    used = yield from probes.MAP_USERS(leaving)
    removals = [Rename(wwid, name, "", is_quick=True) for wwid, name in leaving.items() if wwid not in used]
    verdicts = yield from probes.RENAME_VERDICTS(removals)
    # A retired LUN never returns, so a guest gains nothing from its name.
    released = {wwid for wwid in desired.retired if wwid in verdicts and verdicts[wwid].is_for_guests}
    obstacles = {wwid: verdict.obstacle for wwid, verdict in verdicts.items() if verdict.obstacle and wwid not in released}
    staying = {**used, **{wwid: (leaving[wwid], obstacle) for wwid, obstacle in obstacles.items()}}
    rendered = desired.rendering({wwid: leaving[wwid] for wwid in staying}) if desired.rendering and staying else desired.rendered
    valid = keeping_overrides(rendered, verified.get(OVERRIDES_DROP_IN))
    target = replace(desired, rendered=valid, retained={**obstacles, **desired.retained})
    if staying and desired.may_remove:  # otherwise the LUN may only be missing from a restored database, and the plan must wait
        return with_saved_sections(target, verified, staying), staying
    return target, staying


def check_pruning(plan: Plan, allowed: AllowList, now: float) -> Planning[Pruning]:
    """Return which of the plan's unwanted lines may be removed now. A missing line needs no check."""
    rows = {wwid: plan.host.records.owned[wwid] for wwid in plan.changes.prune if wwid in allowed.active}
    causes = {wwid: WRITTEN_BACK for wwid, row in rows.items() if row.deferred_until > now and not plan.force}
    used = yield from probes.MAP_USERS({wwid: row.name for wwid, row in rows.items() if wwid not in causes})
    causes |= {wwid: f"in use: {use}" for wwid, (_, use) in used.items()}
    postponed = (postponed_removal(wwid, cause) for wwid, cause in (*plan.changes.retained.items(), *sorted(causes.items())))
    return Pruning(tuple(wwid for wwid in plan.changes.prune if wwid not in causes), tuple(postponed))


def postponed_removal(wwid: str, cause: str) -> Finding:
    """Return the error about an unwanted line that stays."""
    return Finding(PRUNE_DEFERRED, f"removal of {wwid} from the allow-list is postponed: {cause}", ids=(wwid,))


def with_retiring_luns(desired: DesiredState, verified: Mapping[str, RenderedFile]) -> DesiredState:
    """Return the desired state with the sections that the retiring LUNs have in the `verified` files.

    An alias that another LUN is to get is not preserved. If nothing else is configured, the whole teardown waits for the task.
    """
    if not desired.retiring or MAIN_DROP_IN not in verified:
        return desired
    if desired.empty:
        saved = read_main_file(rendered_text(verified[MAIN_DROP_IN]))
        if not desired.may_remove and saved.luns.keys() - desired.retiring:
            return desired  # the plan waits, because a restored node that counted as in sync could later remove these LUNs
        overrides = read_conf(rendered_text(verified.get(OVERRIDES_DROP_IN)))
        return replace(desired, rendered=Rendered(dict(verified), (), saved, overrides), empty=False)
    return with_saved_sections(desired, verified, desired.retiring)


def with_saved_sections(desired: DesiredState, verified: Mapping[str, RenderedFile], wwids: Collection[str]) -> DesiredState:
    """Return the desired state with the sections that these LUNs have in the `verified` main file."""
    saved, rendered = read_main_file(rendered_text(verified[MAIN_DROP_IN])), desired.rendered
    sections = {wwid: saved.luns[wwid] for wwid in wwids if wwid in saved.luns}
    if not sections:
        return desired
    taken = set(wanted_names(desired).values())
    main = replace(rendered.main, luns={**rendered.main.luns, **sections})
    main = main.without_aliases([wwid for wwid, section in sections.items() if section.get("alias") in taken])
    if desired.empty:  # the options that a LUN's section cannot contain must outlast the last configured LUN
        protection = {keyword: value for keyword, value in saved.defaults.items() if keyword == recheck_wwid.KEYWORD}
        main = replace(main, defaults={**protection, **main.defaults}, overrides=saved.overrides)
    file = rendered.files[MAIN_DROP_IN]
    has_key = any("reservation_key" in section for section in sections.values())
    file = RenderedFile(with_body(file.content, main.text()), verified[MAIN_DROP_IN].mode & file.mode if has_key else file.mode)
    return replace(desired, rendered=replace(rendered, main=main, files={**rendered.files, MAIN_DROP_IN: file}))
