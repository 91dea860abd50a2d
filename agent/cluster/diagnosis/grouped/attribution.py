"""The rules that decide which findings are one problem. This module does no I/O.

The findings about the paths of one LUN on one node stay together. They belong to the first of these that applies:

1. the causes in the SAN that explain them, or the maintenance that does;
2. a finding that overrules the usual advice about paths, such as `wrong-disk`;
3. the cause that names this LUN;
4. the failed parts that have taken all of its paths, or the part through which its paths are sick;
5. the finding among them that names the fault best.

A storage that only repeats the state of its LUNs joins their problem. One that LVM cannot report joins that of the map that hangs.
An `nvmeof` storage joins the problem of its subsystem, if that has a down path to each of the storage's missing portals.
A guest that an I/O error has paused joins the problem of its LUN, for as long as that LUN serves no I/O on its node.
Every other finding is a problem of its own, so a risk to data or a warning against a step is never a symptom. Equal problems of several
LUNs or nodes are then merged, as far as `group_findings` does (`merging.py`).

Rule 2 also covers `path-reassigned` and a `lun retire --dead` that waits. Under rule 4, each part that is charged with the outage is
an error (`agent.cluster.san.faults.charges`). A failed port does not list a LUN that is dead for another reason, or that LUN's guests.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import NamedTuple

from agent.cluster.diagnosis.grouped.group import NO_ACCESS, Group, lead_order, on_nodes
from agent.cluster.diagnosis.grouped.merging import Bundle, general_groups, merged_groups, set_ids
from agent.cluster.diagnosis.grouped.nvme_storages import repeated_subsystem
from agent.cluster.diagnosis.impact.collect import StoragesOn, no_storages
from agent.cluster.diagnosis.impact.dead_disks import TAKES_DISK
from agent.cluster.diagnosis.outages import NO_OUTAGES, Outage, Outages, Rows
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject
from store.codes.guests import GUEST_PAUSED
from store.codes.maps import (
    ANA_INACCESSIBLE,
    CONTROLLER_LOST,
    DIRECT_PATH_DOWN,
    FLAPPING,
    IO_HANGS,
    NAMESPACE_LOST,
    PATH_LEFT_OUT,
    SUSPENDED,
)
from store.codes.storages import LVM_BLOCKED, PROXMOX_LUN_DEGRADED
from store.codes.table import (
    FOLLOWS_LUN,
    FOLLOWS_PATH_LOSS,
    FOLLOWS_SICK_PATH,
    HANGS_IO,
    HIDES_STATE,
    NAMES_PATH_FAULT,
    OVERRULES_PATHS,
)

_ABOUT_PATHS = FOLLOWS_PATH_LOSS | FOLLOWS_LUN | NAMES_PATH_FAULT | NO_ACCESS

FindingsOf = Callable[[str], Sequence[Finding]]
"""Returns the findings of a LUN or a namespace. Those of a namespace have the ID of its subsystem."""


def attribute(
    located: Iterable[Finding],
    general: Iterable[Finding],
    outages: Outages = NO_OUTAGES,
    storages_on: StoragesOn = no_storages,
    findings_of: FindingsOf = lambda _wwid: (),
    last_leads: Sequence[Finding] = (),
    rows: Rows | None = None,
) -> list[Group]:
    """Return the problems. The `general` findings have a complete message. The `located` ones still need their LUNs and nodes in it."""
    rules = _Attribution(outages, storages_on, findings_of, rows or {})
    groups = [*general_groups(general, last_leads), *rules.groups(located, last_leads)]
    set_ids(groups)
    return groups


_Owner = Group | Bundle
"""The problem that a symptom is added to: a cause, or another finding."""


class _PlacedLun(NamedTuple):
    """The worst finding about the paths of a LUN, and the problem in which rules 2 to 5 have placed it."""

    worst: Finding
    owner: _Owner


class _AlikeNodes(NamedTuple):
    """The nodes that have the same findings about the paths of a LUN, the worst first, and the same problems to add them to."""

    findings: list[Finding]
    owners: Sequence[_Owner]
    nodes: list[str]


class _Attribution:
    """One run of the rules."""

    def __init__(self, outages: Outages, storages_on: StoragesOn, findings_of: FindingsOf, rows: Rows) -> None:
        self._rows = rows
        self._findings_of = findings_of
        self._outages = outages
        self._storages_on = storages_on
        self._of_cause = {outage.id: Group(outage=outage, planned=outage.planned) for outage in outages.all_causes}
        self._bundles: list[Bundle] = []
        self._placed_luns: list[_PlacedLun] = []
        self._hanging: dict[str, dict[_Owner, None]] = defaultdict(dict)
        """By node, the problems in which I/O hangs."""

    def groups(self, findings: Iterable[Finding], last_leads: Iterable[Finding]) -> list[Group]:
        """Apply the rules. Hosts come before LUNs, and LUNs before storages, because each can explain the findings of the next."""
        of_hosts, by_resource, of_storages = [], defaultdict(list), []
        paused = []
        for item in self._without_explained(findings):
            if not item.nodes:  # the other rules work node by node
                self._bundles.append(Bundle(item))
            elif not item.ids:
                of_hosts.append(Bundle(item))
            elif item.code == GUEST_PAUSED:
                paused.append(item)
            elif item.about is Subject.STORAGE:
                of_storages.append(item)
            else:
                by_resource[item.ids].append(item)
        self._bundles += of_hosts
        for items in by_resource.values():
            self._place_resource(_without_repeats(items, of_hosts))
        self._place_paused_guests(paused)
        if of_storages:
            luns = self._luns_by_storage()
            for item in _without_repeats(of_storages, of_hosts):
                self._place_storage(item, luns)
        troubled = {name for ids in by_resource for name in ids}
        causes = [group for group in self._of_cause.values() if _is_listed(group, troubled)]
        return [*causes, *merged_groups(self._bundles, last_leads)]

    # -- rule 1 -------------------------------------------------------------------------------------------------------

    def _without_explained(self, findings: Iterable[Finding]) -> Iterator[Finding]:
        """Apply rule 1, and yield each finding for the nodes on which it does not apply."""
        outages = self._outages
        has_only_one_explanation = len(outages.causes) == 1 and not outages.maintenance
        for item in findings:
            if item.cause and has_only_one_explanation:  # a large outage need not visit each LUN on each node
                self._of_cause[item.cause].symptoms.append(item)
            elif not (item.ids and item.nodes and outages.explained):
                yield item
            elif unexplained := self._explain_by_node(item):
                yield on_nodes(item, unexplained)

    def _explain_by_node(self, item: Finding) -> list[str]:
        """Add a finding to the causes or the maintenance that explain it on each node. Return the other nodes."""
        by_cause, in_maintenance, unexplained = defaultdict(list), [], []
        for node in item.nodes:
            why = self._outages.explanation(item, node)
            if why is None:
                unexplained.append(node)
                continue
            causes = set(why.causes.values())
            if not causes:
                in_maintenance.append(node)
            # A planned cause needs no action, so it gets the finding only if no real failure shares the blame.
            unplanned = {cause for cause in causes if not self._of_cause[cause].planned}
            for cause in unplanned or causes:
                by_cause[cause].append(node)
        for cause, nodes in by_cause.items():
            self._of_cause[cause].symptoms.append(on_nodes(item, nodes))
        if in_maintenance:
            self._add_planned(on_nodes(item, in_maintenance))
        return unexplained

    def _add_planned(self, item: Finding) -> None:
        last = self._bundles[-1] if self._bundles else None  # the findings of a row arrive together
        if last is not None and (last.lead.ids, last.lead.nodes) == (item.ids, item.nodes):
            last.symptoms.append(item)
        else:
            self._bundles.append(Bundle(item, planned=True))

    # -- rules 2 to 5 -------------------------------------------------------------------------------------------------

    def _place_resource(self, items: Iterable[Finding]) -> None:
        """Place the findings of one LUN or subsystem. Each one that is not about its paths is a problem of its own."""
        about_paths, overruling = [], []
        for item in sorted(items, key=lead_order):
            if item.code in OVERRULES_PATHS:
                overruling.append(Bundle(item))
                self._bundles.append(overruling[-1])
            elif item.code in _ABOUT_PATHS:
                about_paths.append(item)
            else:
                self._bundles.append(Bundle(item))
        for alike in self._alike_nodes(about_paths, overruling):
            self._place_paths(alike)

    def _alike_nodes(self, about_paths: Sequence[Finding], overruling: Sequence[Bundle]) -> Iterable[_AlikeNodes]:
        """Choose the owners on each node, and join the nodes that are alike, so that a finding is split no further than necessary."""
        alike: dict[tuple[object, ...], _AlikeNodes] = {}
        for node in dict.fromkeys(node for item in about_paths for node in item.nodes):
            here = [item for item in about_paths if node in item.nodes]
            owners = self._owners_of_paths(here, node, overruling)
            key = (*map(id, here), *owners)
            if key not in alike:
                alike[key] = _AlikeNodes(here, owners, [])
            alike[key].nodes.append(node)
        return alike.values()

    def _owners_of_paths(self, findings: Sequence[Finding], node: str, overruling: Sequence[Bundle]) -> Sequence[_Owner]:
        """Apply rules 2 to 4. Return no owner if none of them applies."""
        for bundle in overruling:
            if node in bundle.lead.nodes:
                return [bundle]
        return [self._of_cause[outage.id] for outage in _causes_of(findings, node, self._outages)]

    def _place_paths(self, alike: _AlikeNodes) -> None:
        """Add the findings to their owners. Without an owner, apply rule 5."""
        worst, *others = (on_nodes(item, alike.nodes) for item in alike.findings)
        owners = alike.owners
        for owner in owners:
            owner.symptoms += [worst, *others]
        if not owners:
            self._bundles.append(Bundle(worst, others))
            owners = self._bundles[-1:]
        self._placed_luns += [_PlacedLun(worst, owner) for owner in owners]
        if any(item.code in HANGS_IO for item in alike.findings):
            for node in alike.nodes:
                self._hanging[node].update(dict.fromkeys(owners))

    # -- guests -------------------------------------------------------------------------------------------------------

    def _place_paused_guests(self, items: Sequence[Finding]) -> None:
        """Add each finding to the outage of its LUN on its node. Without an outage, it is a problem of its own."""
        owners = self._owners_of_outages() if items else {}
        for item in items:
            for node in item.nodes:
                outages = (other for other in self._findings_of(item.wwid) if other.code in TAKES_DISK and node in other.nodes)
                resources = [item.wwid, *(other.wwid for other in outages)]
                owner = next((owners[name, node] for name in resources if (name, node) in owners), None)
                if owner is None:
                    self._bundles.append(Bundle(on_nodes(item, [node])))
                else:
                    owner.symptoms.append(on_nodes(item, [node]))

    def _owners_of_outages(self) -> dict[tuple[str, str], _Owner]:
        """Return a problem for each LUN or subsystem that serves no I/O, by its ID and the node."""
        placed: list[tuple[Finding, _Owner]] = []
        for bundle in self._bundles:
            placed += [(item, bundle) for item in (bundle.lead, *bundle.symptoms)]
        for group in self._of_cause.values():
            placed += [(item, group) for item in group.symptoms]
        return {(item.wwid, node): owner for item, owner in placed if item.code in TAKES_DISK for node in item.nodes}

    # -- storages -----------------------------------------------------------------------------------------------------

    def _luns_by_storage(self) -> dict[tuple[str, str], list[_PlacedLun]]:
        """Return the placed LUNs by the storage that uses them and the node."""
        luns = defaultdict(list)
        for lun in self._placed_luns:
            for node in lun.worst.nodes:
                for storage in self._storages_on(lun.worst.ids[0], node):
                    luns[storage, node].append(lun)
        return luns

    def _place_storage(self, item: Finding, luns: Mapping[tuple[str, str], Sequence[_PlacedLun]]) -> None:
        """Add a storage's finding to the problems of its LUNs. On the nodes where they do not explain it, it is a problem of its own."""
        unexplained: list[str] = []
        nodes_by_owner: dict[_Owner, list[str]] = defaultdict(list)
        for node in item.nodes:
            own_luns = luns.get((item.ids[0], node), ())
            owners = self._parts_beside_dead_namespace(item, own_luns, node) or _owners_of_storage(item, own_luns)
            owners = owners or self._owners_of_subsystem(item, node)
            if item.code == LVM_BLOCKED or (item.code == IO_HANGS and not owners):
                # One is enough: equal problems of many LUNs are merged later, and would repeat the finding.
                owners = list(islice(self._hanging[node], 1))
            if not owners:
                unexplained.append(node)
            for owner in dict.fromkeys(owners):  # several LUNs can be in one problem
                nodes_by_owner[owner].append(node)
        for owner, nodes in nodes_by_owner.items():
            owner.symptoms.append(on_nodes(item, nodes))
        if unexplained:
            self._bundles.append(Bundle(on_nodes(item, unexplained)))

    def _owners_of_subsystem(self, item: Finding, node: str) -> list[_Owner]:
        """Return the problems of the subsystem whose down paths the finding of an `nvmeof` storage repeats."""
        nqn = repeated_subsystem(self._rows, item.ids[0], node) if item.code in FOLLOWS_PATH_LOSS else ""
        if not nqn:
            return []
        placed = [lun for lun in self._placed_luns if nqn in lun.worst.ids and node in lun.worst.nodes]
        # A subsystem that still works cannot explain an error.
        return [lun.owner for lun in placed if item.severity is not Severity.ERROR or lun.worst.code in NO_ACCESS]

    def _parts_beside_dead_namespace(self, item: Finding, luns: Sequence[_PlacedLun], node: str) -> list[_Owner]:
        """Return the failed parts behind a degraded storage whose subsystem is in the problem of another, dead namespace."""
        if item.code != PROXMOX_LUN_DEGRADED:
            return []
        subsystems = {lun.worst.ids[0] for lun in luns if lun.worst.about is Subject.SUBSYSTEM and lun.worst.code in NO_ACCESS}
        return [self._of_cause[outage.id] for outage in self._outages.causes if not subsystems.isdisjoint(outage.harmed.get(node, ()))]


def _causes_of(findings: Sequence[Finding], node: str, outages: Outages) -> list[Outage]:
    """Apply rules 3 and 4 to the findings about the paths of a LUN on one node, the worst first."""
    worst = findings[0]
    ids = set(worst.ids)

    def harming(candidates: Iterable[Outage]) -> list[Outage]:
        return [outage for outage in candidates if not ids.isdisjoint(outage.harmed.get(node, ()))]

    def dead_on_any_node() -> list[Outage]:
        # The nodes notice a dead LUN one after the other, and a node with a failed port may be unable to tell.
        return [outage for outage in outages.lun_causes if not all(map(ids.isdisjoint, outage.harmed.values()))]

    if worst.code == DIRECT_PATH_DOWN:
        return [outage for outage in outages.causes if any((node, name) in outage.direct for name in ids)]
    is_flapping = worst.code == FLAPPING
    if is_flapping or worst.code in FOLLOWS_SICK_PATH:  # rule 1 applies to these only if no other path is down
        return harming(outage for outage in outages.causes if outage.sick and outage.flapping == is_flapping)
    if worst.code == NAMESPACE_LOST and all(item.code != CONTROLLER_LOST for item in findings):
        # The array has removed the namespaces, and every port works. Each has a cause, but one finding names them all.
        return harming(outages.lun_causes)[:1]
    if worst.code == ANA_INACCESSIBLE and not worst.offers_acceptance:  # the problem of a part could not be accepted
        return harming(outage for outage in outages.causes if outage.is_refused and not outage.planned)
    if worst.code in NO_ACCESS:
        failed_parts = (outage for outage in outages.causes if not outage.sick)
        return harming(outages.lun_causes) or harming(failed_parts) or dead_on_any_node()
    if _has_down_path(worst):
        return dead_on_any_node()
    return []


def _owners_of_storage(item: Finding, luns: Sequence[_PlacedLun]) -> list[_Owner]:
    """Return the problems that explain a storage's finding, from those of the storage's LUNs on one node."""
    without_access = [lun.owner for lun in luns if lun.worst.code in NO_ACCESS]
    if item.code in FOLLOWS_LUN:
        # A LUN that still works cannot explain an error.
        if without_access or item.severity is Severity.ERROR:
            return without_access
        return [lun.owner for lun in luns]
    if item.code in FOLLOWS_PATH_LOSS:
        # A missing login is not caused by a LUN, but a failed part can cause both.
        return [owner for owner in without_access if _is_failed_part(owner)]
    return []


def _is_failed_part(owner: _Owner) -> bool:
    return isinstance(owner, Group) and owner.outage is not None and bool(owner.outage.parts)


def _has_down_path(worst: Finding) -> bool:
    """Return whether the worst finding about a LUN's paths reports a path that the array does not serve.

    A suspended map and a path that was left out are faults of the host, and a mere count of paths describes the cabling.
    """
    return worst.code == IO_HANGS or (worst.code in NAMES_PATH_FAULT and worst.code not in (SUSPENDED, PATH_LEFT_OUT))


def _without_repeats(findings: Iterable[Finding], of_hosts: Sequence[Bundle]) -> Iterator[Finding]:
    """Add each finding to the hosts' problems that it repeats, such as a multipathd that is down. Yield it for the other nodes."""
    for item in findings:
        nodes = list(item.nodes)
        for host in of_hosts:
            if not _repeats(item, host.lead):
                continue
            if common := [node for node in nodes if node in host.lead.nodes]:
                host.symptoms.append(on_nodes(item, common))
                nodes = [node for node in nodes if node not in common]
        if nodes:
            yield on_nodes(item, nodes)


def _repeats(item: Finding, of_host: Finding) -> bool:
    """Return whether a resource's finding adds nothing to a finding about its host."""
    if item.code == of_host.code:
        return True
    # A host that cannot query multipathd explains a storage's warning. An error must stay visible as a problem of its own.
    return of_host.code in HIDES_STATE and item.code in FOLLOWS_LUN and item.severity is not Severity.ERROR


def _is_listed(group: Group, troubled: set[str]) -> bool:
    """Return whether a cause is a problem. One that names LUNs is not, if another problem has taken their findings."""
    outage = group.outage
    if outage is None:
        return False
    if outage.parts or group.symptoms:
        return True
    return troubled.isdisjoint((*outage.luns, *outage.subsystems))
