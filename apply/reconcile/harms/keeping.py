"""The values that single maps keep, so that the rest of a configuration can apply. `comparison` says which maps need one.

    state       event                                                          next state
    not kept    a `reconfigure` is due, and would harm the map's queueing      kept, in the last drop-in (`apply.files.queueing_file`)
    not kept    a `reconfigure` has just shortened it, and found no path       kept, with the time that it had before
    kept        the other files give it as much, or the map is gone            not kept
    kept        the cause ends; for an outage, a path has worked for a minute  not kept

Otherwise no further map keeps a value, so neither an outage nor an upgrade changes a file. If the polling interval
changes, the map gets the count that lasts as long.
"""

import math
from collections.abc import Collection, Mapping
from dataclasses import replace

from apply.cells.kept_queueing import Cause, KeptQueueing
from apply.files.queueing_file import KeptValues, with_kept_values
from apply.files.render import RenderedFile
from apply.multipathd.topology import DaemonSnapshot
from apply.reconcile.desired import with_files
from apply.reconcile.harms.comparison import QueueingHarm, compare, own_queueing_of_root, queueing_harms, working_since
from apply.reconcile.plan import Keeping, Plan
from apply.reconcile.probes import Planning
from apply.syntax.queueing import FLUSH, RETRIES, retries_lasting


def keep_queueing(plan: Plan) -> Planning[Plan]:
    """Return the plan with the values that maps must keep, and without those that they no longer need."""
    live = plan.snapshot
    files = plan.target.rendered.files
    present = plan.host.kept_values
    if not plan.reconfigures:
        examined = live.maps.keys() & {*present, *plan.host.former_queueing}
        keeping = yield from _keeping(plan, live, files, examined, used=plan.host.kept_by_outage)
        if _values(keeping) == present:
            return replace(plan, keeping=keeping)
    keeping = yield from _keeping(plan, live, files, live.maps)
    return replace(plan, keeping=keeping).with_target(with_files(plan.target, with_kept_values(files, _values(keeping))))


def plan_rollback(plan: Plan, live: DaemonSnapshot) -> Planning[tuple[Mapping[str, RenderedFile], Keeping]]:
    """Return the files of a rollback: the verified ones, with the values that the maps of a new snapshot must keep.

    Every map counts as used, because a rollback may end an outage and must not wait for the search for users.
    """
    keeping = yield from _keeping(plan, live, plan.host.saved, live.maps, used=live.maps)
    return with_kept_values(plan.host.saved, _values(keeping)), keeping


def _keeping(
    plan: Plan, live: DaemonSnapshot, files: Mapping[str, RenderedFile], wwids: Collection[str], used: Collection[str] = ()
) -> Planning[Keeping]:
    """Return what these maps must keep against the managed `files`. The users of the `used` ones are not asked for again."""
    harms: Mapping[str, QueueingHarm] = {}
    if wwids:
        comparison = yield from compare(plan, live, plan.host.texts_with(with_kept_values(files, {})))
        harms = yield from queueing_harms(plan, comparison, wwids, used)
    kept = {wwid: _kept(wwid, harm, live) for wwid, harm in sorted(harms.items())}
    # A map that is released stays watched, because this plan may have to wait.
    watched = {wwid for wwid, harm in harms.items() if harm.cause is Cause.OUTAGE} | (plan.host.kept_by_outage & live.maps.keys())
    since = yield from working_since(plan, live, watched)
    own = own_queueing_of_root(plan, live)
    return Keeping(kept, since, {wwid: -1 if time.seconds == math.inf else int(time.seconds) for wwid, time in own.items()})


def _kept(wwid: str, harm: QueueingHarm, live: DaemonSnapshot) -> KeptQueueing:
    retries = retries_lasting(harm.least, harm.after.interval) if harm.shortens else ""
    # Releases before 0.9.9 know only yes and no, and later ones warn about those words.
    has_new_words = live.config.merged("defaults").get(FLUSH) in ("always", "unused", "never")
    flush = ("unused" if has_new_words else "no") if harm.flushes else ""
    return KeptQueueing(wwid, live.names[wwid], harm.cause.value, retries, flush)


def _values(keeping: Keeping) -> KeptValues:
    sections = {wwid: {RETRIES: item.retries, FLUSH: item.flush} for wwid, item in keeping.kept.items()}
    return {wwid: {keyword: value for keyword, value in section.items() if value} for wwid, section in sections.items()}
