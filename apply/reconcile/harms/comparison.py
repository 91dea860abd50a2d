"""The comparison of each map with its forecast. It asks what a `reconfigure` will do to the map, and never why it is sent.

    the map would                          if it                                              then
    queue for less time, or flush sooner   is in use, and no path has worked for a minute     it keeps the value (`keeping`)
                                           is in use, and no admin has chosen the new value   it keeps the value
                                           is below the root file system                      it keeps what the host's own files give it
    lose a path that has not failed        is in use                                          the apply waits (`waits`)
    lose the settings of its own section   is in use, queues, and has no path device          the apply waits
    appear                                 has another node's thin pool                       the apply waits
                                           has an open path device                            a note
    get a shorter `dev_loss_tmo` or such   would keep its queueing                            a note

A *harm* is a row of this table. The users of a map are costly to find, so they are asked for last, and only for maps with a harm.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from apply.cells.kept_queueing import Cause
from apply.health.classify import SERVING, classify_path
from apply.multipathd.topology import DaemonSnapshot, Map
from apply.reconcile import probes
from apply.reconcile.harms.built_in import confirmed, remembered
from apply.reconcile.harms.forecast import MapFate, forecast, next_queueing, present_queueing
from apply.reconcile.harms.next_paths import NextPaths
from apply.reconcile.plan import Plan
from apply.reconcile.probes import Planning
from apply.syntax.queueing import FLUSH, RETRIES, Queueing, is_shorter, retry_count

RECOVERY_SECONDS = 60.0
"""How long a path must have worked before an outage is over. Paths often fail again while a controller or a switch restarts."""


class QueueingHarm(NamedTuple):
    """A map that must have the time and the flushing of `least`, and would get `after`."""

    cause: Cause
    least: Queueing
    after: Queueing

    @property
    def shortens(self) -> bool:
        """Whether the time is too short."""
        return is_shorter(self.after, self.least)

    @property
    def flushes(self) -> bool:
        """Whether the deletion of the last path would newly end the queueing."""
        return self.after.flushes and not self.least.flushes and self.least.seconds > 0

    @property
    def is_real(self) -> bool:
        """Whether the map is worse off in either way."""
        return self.shortens or self.flushes


class Comparison(NamedTuple):
    """The maps of the snapshot `live`, and their forecast. All mappings are by WWID."""

    live: DaemonSnapshot
    before: Mapping[str, Queueing]
    after: Mapping[str, MapFate]
    root_harms: Mapping[str, QueueingHarm]

    def shortened(self) -> dict[str, Queueing]:
        """Return the present queueing of each map that queues now, and whose time gets shorter."""
        changed = (wwid for wwid, fate in self.after.items() if fate.queueing != self.before[wwid] and self.live.maps[wwid].queues)
        return {wwid: self.before[wwid] for wwid in changed if is_shorter(self.after[wwid].queueing, self.before[wwid])}


def compare(plan: Plan, live: DaemonSnapshot, texts: Mapping[str, str]) -> Planning[Comparison]:
    """Compare the maps with what these files, given by path and in reading order, will make of them."""
    properties = yield from probes.UDEV_PROPERTIES(NextPaths(live, texts).devices_to_ask())
    before = present_queueing(live)
    before |= {wwid: former for wwid, former in plan.host.former_queueing.items() if wwid in before and is_shorter(before[wwid], former)}
    after = forecast(live, texts, confirmed(plan.host.records.committed.built_in, live.config), properties)
    return Comparison(live, before, after, _root_harms(plan, live, texts, before))


def queueing_harms(
    plan: Plan, comparison: Comparison, wwids: Collection[str], used: Collection[str] = ()
) -> Planning[dict[str, QueueingHarm]]:
    """Return the harm to the queueing of each of these maps that has one. The `used` maps are known to be in use."""
    live = comparison.live
    changed = (wwid for wwid in wwids if comparison.after[wwid].queueing != comparison.before[wwid])
    possible = {wwid: QueueingHarm(Cause.OUTAGE, comparison.before[wwid], comparison.after[wwid].queueing) for wwid in changed}
    worse = {wwid: harm for wwid, harm in possible.items() if harm.is_real}
    causes = yield from protection_causes(plan, live, worse)
    users = yield from probes.MAP_USERS({wwid: live.names[wwid] for wwid in causes if wwid not in used})
    harms = {wwid: worse[wwid]._replace(cause=cause) for wwid, cause in causes.items() if wwid in used or wwid in users}
    for wwid, of_root in comparison.root_harms.items():
        if wwid in wwids:
            harms[wwid] = stronger_harm(of_root, harms.get(wwid))
    return harms


def protection_causes(plan: Plan, live: DaemonSnapshot, wwids: Collection[str]) -> Planning[dict[str, Cause]]:
    """Return why each of these maps must keep its queueing if it is in use. The others are left out."""
    since = yield from working_since(plan, live, wwids)
    causes = {}
    for wwid in wwids:
        was_in_outage = wwid in plan.host.kept_by_outage
        holds_io = wwid not in since and (live.maps[wwid].queues or wwid in plan.host.former_queueing)
        is_recovering = was_in_outage and plan.host.now - since.get(wwid, plan.host.now) < RECOVERY_SECONDS
        if holds_io or is_recovering:
            causes[wwid] = Cause.OUTAGE
        elif plan.target.waits:
            causes[wwid] = Cause.WAITING
        elif plan.target.choices.is_contested(wwid):
            causes[wwid] = Cause.CONFLICT
    return causes


def working_since(plan: Plan, live: DaemonSnapshot, wwids: Collection[str]) -> Planning[dict[str, float]]:
    """Return the time since which each of these maps has had a working path, as far as it was watched. The others are left out.

    After a silent failure, the paths look sound for 10 s or more. Only the I/O that hangs shows it.
    """
    host = plan.host
    blocked = (yield from probes.BLOCKED_DEVICES(host)) if wwids else ()
    devices = {wwid: live.maps[wwid].sysfs for wwid in wwids if working_paths(live.maps[wwid], blocked)}
    stalled = yield from probes.STALLED_DEVICES(set(devices.values()))
    return {wwid: min(host.working_since.get(wwid, host.now), host.now) for wwid, device in devices.items() if device not in stalled}


def working_paths(mpath: Map, blocked: Collection[str]) -> set[str]:
    """Return the devices that carry a map's I/O now. A standby path carries none until the array fails over."""
    return {path.dev for _, path in mpath.paths() if classify_path(path)[0] in SERVING and path.dev not in blocked}


def own_queueing_of_root(plan: Plan, live: DaemonSnapshot) -> dict[str, Queueing]:
    """Return the queueing that the host's own files give to each map below the root file system."""
    roots = plan.host.root_maps & live.maps.keys()
    return next_queueing(live, plan.host.foreign, remembered(plan.host.records.committed.built_in), roots) if roots else {}


def _root_harms(plan: Plan, live: DaemonSnapshot, texts: Mapping[str, str], before: Mapping[str, Queueing]) -> dict[str, QueueingHarm]:
    own = own_queueing_of_root(plan, live)
    # Both sides assume the same built-in values, so that files which change nothing for the map never count as a harm.
    later = next_queueing(live, texts, remembered(plan.host.records.committed.built_in), own) if own else {}
    harms = {}
    for wwid, after in later.items():
        least = own[wwid]
        if after == least:
            continue
        if not least.is_known and is_shorter(least._replace(is_known=True), before[wwid]):
            least = before[wwid]._replace(flushes=least.flushes)
        harm = root_harm(least._replace(is_known=True), after, plan.target.choices.own_options(wwid))
        if harm.is_real:
            harms[wwid] = harm
    return harms


def root_harm(own: Queueing, after: Queueing, chosen: Mapping[str, str]) -> QueueingHarm:
    """Return the possible harm to a root disk that the host's files give its `own` queueing. The LUN's `chosen` options do none."""
    is_time_chosen = RETRIES in chosen and after.is_known and retry_count(chosen[RETRIES]) == after.retries
    least = (after if is_time_chosen else own)._replace(flushes=own.flushes or FLUSH in chosen)
    return QueueingHarm(Cause.ROOT, least, after)


def stronger_harm(of_root: QueueingHarm, other: QueueingHarm | None) -> QueueingHarm:
    """Return one harm that prevents both. It is that of the root file system, which lasts, unless the other one keeps more."""
    if other is None:
        return of_root
    keeps_more = is_shorter(of_root.least, other.least)
    least = (other if keeps_more else of_root).least._replace(flushes=of_root.least.flushes and other.least.flushes)
    return QueueingHarm(other.cause if keeps_more or (other.flushes and not of_root.flushes) else Cause.ROOT, least, other.after)
