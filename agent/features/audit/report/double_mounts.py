"""The problems of the file systems and thin pools that several nodes use now, and of the mounts that remain of a double mount.

They are no warnings of a check. Only a remainder can be accepted. Each proven double use is also an event and an incident.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from agent.cluster.events.matrix_events import Drafts, EventDraft
from agent.cluster.problems.sources import Contribution, Scope
from agent.cluster.view.cluster_view import ClusterView
from agent.features.audit.acceptances.remainders import acceptance_key, is_accepted
from agent.features.audit.model.mount_remainders import Remainder, remainders
from agent.features.audit.model.rival_mounts import Compared, DoubleMount, Mounter, MountReports, double_mounts
from gossip.events import Publish
from store.codes.finding import Finding, Source, Subject, finding
from store.codes.mounts import MOUNT_OUTDATED, MOUNTED_BESIDE_WRITER, MOUNTED_TWICE, POOL_ACTIVE_TWICE, POOL_USED_TWICE
from store.codes.table import FORBIDS_REASSURANCE
from store.errors import abbreviate_list

_MAX_LISTED = 6


class DoubleMounts:
    """The `ProblemSource`. A problem names an offline node or one in maintenance too, because its mount harms the others."""

    def __init__(self) -> None:
        self._mounts = MountReports()
        self._pools = MountReports(Compared.POOLS)

    def __call__(self, scope: Scope) -> Contribution:
        view = scope.view
        mounts = self._mounts.read(view)
        pools = self._pools.read(view)
        reports = [*mounts.values(), *pools.values()]
        rivals = {rival.node for report in reports for mount in (*report.with_rivals, *report.ended) for rival in mount.rivals}
        if not rivals and not any(report.overwritten for report in reports):
            return Contribution()
        doubles = double_mounts(mounts, view.fresh_nodes())
        of_mounts = [_mount_finding(mount) for mount in doubles]
        of_remainders = [remainder_finding(item) for item in remainders(mounts, doubles) if not is_accepted(item, view.config.san)]
        of_pools = [_pool_finding(pool) for pool in double_mounts(pools, view.fresh_nodes())]
        findings = [*of_mounts, *of_remainders, *of_pools]
        watched = {*scope.nodes, *scope.silent}
        starting = [node for node in scope.nodes if node in rivals and mounts[node].facts is None]
        shown = [item for item in findings if item.code in FORBIDS_REASSURANCE or not watched.isdisjoint(item.nodes)]
        return Contribution(shown, undecided_nodes=starting, damage=[*of_mounts, *of_pools])


class DoubleUseEvents:
    """The `EventSource`. It logs a double use when it is proven, and again when its code or one of its sides changes."""

    kinds: Sequence[str] = ("double-use",)

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._sources = ((MountReports(), _mount_finding), (MountReports(Compared.POOLS), _pool_finding))
        self._logged: Collection[tuple[str, ...]] = ()

    def start(self, history: Iterable[Mapping[str, Any]]) -> None:
        """Adopt the double uses in the stored reports, which the previous run has logged."""
        self._logged = self._current().keys()

    def on_change(self, change: Publish) -> Drafts:
        """Return the events that a change causes."""
        drafts: Drafts = defaultdict(list)
        if not change.health and not change.freshness:
            return drafts
        current = self._current()
        for key, item in current.items():
            if key not in self._logged:
                message = f"LUN {self._view.config.model.alias_or_wwid(item.wwid)}: {item.message}"
                drafts["double-use"].append(EventDraft(message, {"code": item.code, "wwid": item.wwid, "nodes": list(item.nodes)}))
        self._logged = current.keys()
        return drafts

    def _current(self) -> dict[tuple[str, ...], Finding]:
        """Return the proven double uses, by their code and the tokens of their sides."""
        current = {}
        for reports, finding_of in self._sources:
            for double in double_mounts(reports.read(self._view), self._view.fresh_nodes()):
                item = finding_of(double)
                current[item.code, *(side.token for side in double.mounters)] = item
        return current


def remainders_of(view: ClusterView, findings: Iterable[Finding]) -> dict[str, Remainder]:
    """Return the current remainders that the findings report, by the key of their acceptance."""
    keys = {source.key for item in findings for source in item.sources}
    reports = MountReports().read(view)
    current = remainders(reports, double_mounts(reports, view.fresh_nodes()))
    return {key: item for item in current if (key := acceptance_key(*item)) in keys}


def remainder_finding(remainder: Remainder) -> Finding:
    """Return the finding that reports a remainder."""
    node, mount = remainder
    others = abbreviate_list(sorted(mount.co_writers), _MAX_LISTED)
    message = "data at risk: a file system is still mounted {place}, after {others} had it mounted for writing too"
    place = _place(Mounter.of(node, mount))
    item = finding(MOUNT_OUTDATED, message, about=Subject.LUN, ids=[remainder.lun], nodes=[node], place=place, others=others)
    return item._replace(sources=(Source(node, acceptance_key(node, mount), remainder.lun),))


def _place(side: Mounter) -> str:
    place = f"on {side.node} at {side.target}"
    return f"{place} (in a container, or unmounted lazily)" if side.is_hidden else place


def _mount_finding(mount: DoubleMount) -> Finding:
    writers = abbreviate_list([_place(side) for side in mount.writers], _MAX_LISTED)
    readers = abbreviate_list([_place(side) for side in mount.mounters if side.read_only], _MAX_LISTED)
    code, risk = (MOUNTED_TWICE, "data at risk: ") if len(mount.writers) > 1 else (MOUNTED_BESIDE_WRITER, "")
    template = risk + "one file system is mounted for writing {writers}" + (", and read-only {readers}" if readers else "")
    nodes = [side.node for side in mount.mounters]
    return finding(code, template, about=Subject.LUN, ids=[mount.lun], nodes=nodes, writers=writers, readers=readers)


def _pool_finding(pool: DoubleMount) -> Finding:
    nodes = [side.node for side in pool.mounters]
    users = [side.node for side in pool.mounters if side.is_open]
    code, risk = (POOL_USED_TWICE, "data at risk: ") if len(users) > 1 else (POOL_ACTIVE_TWICE, "")
    template = risk + "thin pool {pool} is active on {active}" + (", and has open volumes on {used}" if users else "")
    active, used = abbreviate_list(nodes, _MAX_LISTED), abbreviate_list(users, _MAX_LISTED)
    return finding(code, template, about=Subject.LUN, ids=[pool.lun], nodes=nodes, pool=pool.mounters[0].target, active=active, used=used)
