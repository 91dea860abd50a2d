"""The check that no boot activates a thin pool or a snapshot that belongs to another node.

For each family (see `Family`) that a node's boot activates, the first row that applies decides:

| the family | result |
|--|--|
| is active on another node, or was at its last report | warning |
| is active on this node | passes, and the other nodes have to leave it alone |
| is activated by another node's boot too | warning |
| is in a group with this node's system ID | passes |
| is on a LUN of a node whose facts are missing, or there is no cluster to ask | not checked |
| otherwise | passes |

Plain volumes get only a note, because cluster file systems need them on every node.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property

from msgspec import UNSET

from agent.features.audit.checks.core.objects import unusable_luns
from agent.features.audit.checks.core.results import NEEDS_CLUSTER
from agent.features.audit.model import steps
from agent.features.audit.model.check import Check, Examined, NotChecked, Note, Objects, Result, Statement, Warn, about, extended
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.boot import AutoactivatedGroup, AutoactivationFacts, Family, ListBasis
from apply.cells.audit.current_mounts import CurrentMountFacts
from apply.cells.audit.mounts import NeededGroupFacts
from apply.volumes.activation.list_step import list_step
from apply.volumes.activation.volume_list import list_without
from store.codes.audit.boot import POOL_AUTOACTIVATION
from store.codes.entry import Effect
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS

_MAX_LISTED = 3


class _Report:
    """The last report of one node. That of an unreachable node counts too, because its volumes may still be active."""

    def __init__(self, evidence: AuditEvidence, node: str) -> None:
        self.node = node
        self._evidence = evidence
        facts, self.error = evidence.reading(node, AutoactivationFacts)
        self.facts = facts or AutoactivationFacts()
        # A node without such a cell is doubtful only for the families that other nodes know.
        self.has_failed = bool(self.error) and evidence.cells.cell(node, AUDIT_FACTS, AutoactivationFacts.SUBJECT) is not None
        now, now_error = evidence.reading(node, CurrentMountFacts)
        now = now or CurrentMountFacts()
        self._active = {(item.target, lun) for item in (*(now.pools or ()), *(now.snapshots or ())) for lun, _ in item.volumes}
        self.is_complete = not (self.error or now_error or now.snapshots is UNSET or now.omitted_pools or now.omitted_snapshots)

    @cached_property
    def luns(self) -> set[str]:
        """The LUNs that the node sees, with or without a map."""
        cells = self._evidence.cells
        unmapped = {lun.wwid for lun in cells.visible_luns(self.node)} | {disk.wwid for disk in cells.direct_disks(self.node).disks}
        return cells.lun_ids(self.node) | unmapped

    @property
    def fragile_luns(self) -> set[str]:
        """The LUNs with a family that the node has active, or that its boot activates. If its LVM has failed, that may be any."""
        if self.has_failed:
            return self.luns
        at_boot = {lun for group in self.facts.groups if group.families for lun in group.luns}
        return at_boot | {lun for _, lun in self._active}

    def has_active(self, group: AutoactivatedGroup, family: Family) -> bool:
        return any((f"{group.name}/{name}", lun) in self._active for name in family.names for lun in group.luns)

    def activates(self, group: AutoactivatedGroup, family: Family) -> bool:
        same = (own for own in self.facts.groups if own.name == group.name and not set(own.luns).isdisjoint(group.luns))
        return any(not set(own.names).isdisjoint(family.names) for other in same for own in other.families)

    def needs(self, group: AutoactivatedGroup, family: Family) -> bool:
        """Return whether the boot mounts a volume of the family."""
        facts = self._evidence.reading(self.node, NeededGroupFacts).facts or NeededGroupFacts()
        needed = {volume.name for own in facts.groups if own.name == group.name for volume in own.volumes}
        return not needed.isdisjoint(family.volumes)


def _autoactivated(evidence: AuditEvidence) -> Iterator[Result]:
    reports = {node: _Report(evidence, node) for node in evidence.cells.node_names()}
    for node in evidence.nodes:
        own = reports[node]
        peers = [report for report in reports.values() if report is not own]
        yield from _unread_luns(evidence, own, peers)
        yield from _warnings(own, peers)
        shared = 0
        for group in own.facts.groups:
            sharers = [peer for peer in peers if not peer.luns.isdisjoint(group.luns)]
            shared += bool(sharers)
            if group.has_system_id:
                continue  # it is this host's own, so other hosts leave the group alone
            yield from _doubts(evidence, own, sharers, group)
            if sharers and group.has_plain:
                yield Note(node, f"the boot activates plain volumes of {group.name}, even those that another node uses", group.luns)
        if shared:
            yield Examined(node, shared)


def _unread_luns(evidence: AuditEvidence, own: _Report, peers: Sequence[_Report]) -> Iterator[NotChecked]:
    """Yield the reasons why a node's LVM may not have listed a family of another node."""
    of_peers = set[str]().union(*(peer.fragile_luns for peer in peers))
    luns = sorted(of_peers & own.luns) if of_peers else []
    if (luns and own.error) or (own.has_failed and evidence.config is None):
        yield NotChecked(own.node, own.error, luns)
    elif luns:
        for doubt, members in unusable_luns(evidence, own.node):
            if unusable := sorted(set(luns).intersection(members)):
                yield NotChecked.of(own.node, doubt, unusable)


def _conflict(own: _Report, peers: Sequence[_Report], group: AutoactivatedGroup, family: Family) -> str:
    """Return why a node must not activate a family, as the end of a sentence, or an empty string."""
    if users := [peer.node for peer in peers if peer.has_active(group, family)]:
        return f"which is active on {abbreviate_list(users, _MAX_LISTED)}"
    if not own.has_active(group, family) and any(peer.activates(group, family) for peer in peers):
        return "and so does the boot of another node"
    return ""


def _warnings(own: _Report, peers: Sequence[_Report]) -> Iterator[Warn]:
    families = [(group, family) for group in own.facts.groups for family in group.families]
    conflicts = [(group, family, why) for group, family in families if (why := _conflict(own, peers, group, family))]
    # One list leaves out all of them, because a host has only one.
    unwanted = [(group, family) for group, family, _ in conflicts if not own.needs(group, family)]
    step = _list_step(own, unwanted) if unwanted else ""
    for group, family, why in conflicts:
        if own.needs(group, family):
            cure = f"The boot of {own.node} mounts one of its volumes. Let no other node have it active, or remove that entry from fstab"
        elif any(peer.has_active(group, family) for peer in peers):
            cure = step
        else:
            cure = f"Skip this step on the one node that is to use it. {step}"
        yield Warn(
            own.node, extended(_activates(group, family), ", {conflict}", conflict=why), cure, group.luns, f"{group.name}/{family.names[0]}"
        )


def _list_step(own: _Report, unwanted: Sequence[tuple[AutoactivatedGroup, Family]]) -> str:
    basis: ListBasis | None = own.facts.basis
    volumes = {f"{group.name}/{name}" for group, family in unwanted for name in family.volumes}
    volume_list = list_without(volumes, basis.volumes, basis.groups, basis.present) if basis is not None else None
    return list_step(own.node, volume_list, {group.name for group, _ in unwanted})


def _doubts(evidence: AuditEvidence, own: _Report, sharers: Sequence[_Report], group: AutoactivatedGroup) -> Iterator[NotChecked]:
    """Yield a result for each family that is not active here, and may belong to a node that does not say so."""
    for family in group.families:
        if own.has_active(group, family) or _conflict(own, sharers, group, family):
            continue
        fact = f"{_activates(group, family)}, which is not active now"
        if evidence.config is None:
            yield NotChecked(own.node, f"{fact}, and {NEEDS_CLUSTER.why}", group.luns, settle=steps.USE_CLUSTER)
        elif unknown := [peer.node for peer in sharers if not peer.is_complete]:
            reason = f"{fact}, and {unknown[0]} has the LUN too, but does not report its volumes"
            yield NotChecked(own.node, reason, group.luns, settle=f"Upgrade Pathmesh on {unknown[0]}, or fix its other results first")


def _activates(group: AutoactivatedGroup, family: Family) -> Statement:
    kind = "thin pool" if family.is_pool else "snapshot"
    return about("the boot activates {kind} {volume}", volume=f"{group.name}/{family.names[0]}", kind=kind)


CHECK = Check(
    POOL_AUTOACTIVATION,
    "No boot activates a thin pool or a snapshot of another node",
    "Two nodes change its metadata without knowing of each other, which loses data",
    _autoactivated,
    objects=Objects("volume group"),
    failover=Effect.NONE,
    reboot=Effect.NEEDED,
    needs=(CurrentMountFacts,),
)
