"""The rules that decide which findings are one problem. This module does no I/O.

The findings about the paths of one LUN on one node stay together. They belong to the first of these that applies:

1. the causes in the SAN that explain them, or the maintenance that does;
2. a finding that overrules the usual advice about paths, such as `wrong-disk`;
3. the cause that names this LUN;
4. the failed parts that have taken all of its paths, or the part through which its paths are sick;
5. the finding among them that names the fault best.

A storage that only repeats the state of its LUNs joins their problem. Every other finding is a problem of its own, so a risk to data or
a warning against a step is never a symptom. Equal problems of several LUNs or nodes are then merged, as far as `group_findings` does.
"""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from agent.cluster.diagnosis.grouping import group_findings
from agent.cluster.diagnosis.impact.collect import StoragesOn, no_storages
from agent.cluster.diagnosis.outages import NO_OUTAGES, Outage, Outages
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject
from store.codes.maps import CONTROLLER_LOST, DIRECT_PATH_DOWN, FLAPPING, IO_HANGS, NAMESPACE_LOST, PATH_LEFT_OUT, SUSPENDED
from store.codes.table import (
    FOLLOWS_LUN,
    FOLLOWS_PATH_LOSS,
    FOLLOWS_SICK_PATH,
    HIDES_STATE,
    LACKS_DEVICE,
    NAMES_PATH_FAULT,
    OVERRULES_PATHS,
    RISKS_DATA,
    STOPS_IO,
    worst_first,
)

ID_CHARS = 8
NO_ACCESS = STOPS_IO | LACKS_DEVICE
"""The codes of a LUN that a node cannot use for lack of paths."""
_ABOUT_PATHS = FOLLOWS_PATH_LOSS | FOLLOWS_LUN | NAMES_PATH_FAULT | NO_ACCESS
_SEVERITY_RANK = {severity: rank for rank, severity in enumerate(Severity)}


@dataclass(eq=False)
class Group:
    """The ungrouped findings of one problem. Either an `outage` or the `leads` name it."""

    id: str = ""
    outage: Outage | None = None
    leads: list[Finding] = field(default_factory=list)
    symptoms: list[Finding] = field(default_factory=list)
    planned: bool = False
    """Whether the maintenance of a part explains the problem."""
    general: bool = False
    """Whether the messages of the leads are complete, so that they need no names of LUNs and nodes."""

    @property
    def findings(self) -> list[Finding]:
        """The leads and the symptoms."""
        return [*self.leads, *self.symptoms]


def attribute(
    located: Iterable[Finding], general: Iterable[Finding], outages: Outages = NO_OUTAGES, storages_on: StoragesOn = no_storages
) -> list[Group]:
    """Return the problems. The `general` findings have a complete message. The `located` ones still need their LUNs and nodes in it."""
    rules = _Attribution(outages, storages_on)
    groups = [*_general_groups(general), *rules.groups(located)]
    _set_ids(groups)
    return groups


def lead_order(item: Finding) -> tuple[object, ...]:
    """Return a sort key that puts first the finding that names a problem best."""
    return _SEVERITY_RANK[item.severity], item.code not in RISKS_DATA, item.code not in NAMES_PATH_FAULT, worst_first(item.code)


def on_nodes(item: Finding, nodes: Sequence[str]) -> Finding:
    """Return an ungrouped finding for some of its nodes."""
    return item if len(nodes) == len(item.nodes) else item._replace(nodes=tuple(nodes))


@dataclass
class _Bundle:
    """A lead with its symptoms, before equal leads are merged."""

    lead: Finding
    symptoms: list[Finding] = field(default_factory=list)
    planned: bool = False


class _Attribution:
    """One run of the rules."""

    def __init__(self, outages: Outages, storages_on: StoragesOn) -> None:
        self._outages = outages
        self._storages_on = storages_on
        self._of_cause = {outage.id: Group(outage=outage, planned=outage.planned) for outage in outages.all_causes}
        self._bundles: list[_Bundle] = []
        self._owners: list[tuple[Finding, Group | _Bundle]] = []
        """The worst finding of each LUN whose paths rules 2 to 5 have placed, with its problem."""

    def groups(self, findings: Iterable[Finding]) -> list[Group]:
        """Apply the rules."""
        of_hosts, by_resource, of_storages = [], defaultdict(list), []
        for item in (rest for whole in findings for rest in self._without_explained(whole)):
            if not item.nodes:  # the other rules work node by node
                self._bundles.append(_Bundle(item))
            elif not item.ids:
                of_hosts.append(_Bundle(item))
            elif item.about is Subject.STORAGE:
                of_storages.append(item)
            else:
                by_resource[item.ids].append(item)
        self._bundles += of_hosts
        for items in by_resource.values():
            self._place_resource([rest for item in items for rest in _without_repeats(item, of_hosts)])
        users = self._owners_by_storage() if of_storages else {}
        for item in (rest for whole in of_storages for rest in _without_repeats(whole, of_hosts)):
            self._place_storage(item, users)
        troubled = {name for ids in by_resource for name in ids}
        return [*(group for group in self._of_cause.values() if _is_listed(group, troubled)), *_merged(self._bundles)]

    def _without_explained(self, item: Finding) -> Iterator[Finding]:
        """Apply rule 1, and yield the finding for the nodes on which it does not apply."""
        outages = self._outages
        if item.cause and len(outages.causes) == 1 and not outages.maintenance:  # a large outage need not visit each LUN on each node
            self._of_cause[item.cause].symptoms.append(item)
            return
        if not (item.ids and item.nodes and outages.explained):
            yield item
            return
        by_cause, planned, others = defaultdict(list), [], []
        for node in item.nodes:
            why = outages.explanation(item, node)
            causes = set(why.causes.values()) if why else set()
            if why is None:
                others.append(node)
            elif not causes:
                planned.append(node)
            for cause in {cause for cause in causes if not self._of_cause[cause].planned} or causes:
                by_cause[cause].append(node)
        for cause, nodes in by_cause.items():
            self._of_cause[cause].symptoms.append(on_nodes(item, nodes))
        if planned:
            self._add_planned(on_nodes(item, planned))
        if others:
            yield on_nodes(item, others)

    def _add_planned(self, item: Finding) -> None:
        last = self._bundles[-1] if self._bundles else None  # the findings of a row arrive together
        if last is not None and (last.lead.ids, last.lead.nodes) == (item.ids, item.nodes):
            last.symptoms.append(item)
        else:
            self._bundles.append(_Bundle(item, planned=True))

    def _place_resource(self, items: Sequence[Finding]) -> None:
        about_paths = sorted((item for item in items if item.code in _ABOUT_PATHS and item.code not in OVERRULES_PATHS), key=lead_order)
        own = [_Bundle(item) for item in sorted(items, key=lead_order) if item not in about_paths]
        self._bundles += own
        overruling = [bundle for bundle in own if bundle.lead.code in OVERRULES_PATHS]
        alike: dict[tuple[object, ...], tuple[list[Finding], list[Group | _Bundle], list[str]]] = {}
        for node in dict.fromkeys(node for item in about_paths for node in item.nodes):
            here = [item for item in about_paths if node in item.nodes]
            owners: list[Group | _Bundle] = [*[bundle for bundle in overruling if node in bundle.lead.nodes][:1]]
            owners = owners or [*self._causes_of(here, node)]
            alike.setdefault((*map(id, here), *map(id, owners)), (here, owners, []))[2].append(node)
        for here, owners, nodes in alike.values():
            worst, *others = (on_nodes(item, nodes) for item in here)
            for owner in owners:
                owner.symptoms += [worst, *others]
            if not owners:
                owners = [bundle := _Bundle(worst, others)]
                self._bundles.append(bundle)
            self._owners += [(worst, owner) for owner in owners]

    def _causes_of(self, findings: Sequence[Finding], node: str) -> list[Group]:
        """Apply rules 3 and 4 to the findings about the paths of a LUN, the worst first."""
        worst = findings[0]
        outages, ids = self._outages, set(worst.ids)

        def harming(candidates: Iterable[Outage]) -> list[Outage]:
            return [outage for outage in candidates if not ids.isdisjoint(outage.harmed.get(node, ()))]

        # The nodes notice a dead LUN one after the other, and a node with a failed port may be unable to tell.
        dead_elsewhere = [outage for outage in outages.lun_causes if not all(map(ids.isdisjoint, outage.harmed.values()))]
        if worst.code == DIRECT_PATH_DOWN:
            found = [outage for outage in outages.causes if any((node, name) in outage.direct for name in ids)]
        elif worst.code == FLAPPING or worst.code in FOLLOWS_SICK_PATH:  # rule 1 applies to these only if no other path is down
            found = harming(outage for outage in outages.causes if outage.sick and outage.flapping == (worst.code == FLAPPING))
        elif worst.code == NAMESPACE_LOST and all(item.code != CONTROLLER_LOST for item in findings):
            found = harming(outages.lun_causes)  # the array has removed the namespaces, and every port works
        elif worst.code in NO_ACCESS:
            found = harming(outages.lun_causes) or harming(outage for outage in outages.causes if not outage.sick) or dead_elsewhere
        else:
            found = dead_elsewhere if _has_down_path(worst) else []
        return [self._of_cause[outage.id] for outage in found]

    def _owners_by_storage(self) -> dict[tuple[str, str], list[tuple[Finding, Group | _Bundle]]]:
        users = defaultdict(list)
        for item, owner in self._owners:
            for node in item.nodes:
                for storage in self._storages_on(item.ids[0], node):
                    users[storage, node].append((item, owner))
        return users

    def _place_storage(self, item: Finding, users: dict[tuple[str, str], list[tuple[Finding, Group | _Bundle]]]) -> None:
        """Add a storage's finding to the problems of its LUNs. Only a LUN without access explains an error, and only a cause a login."""
        alone: list[str] = []
        joined: dict[int, tuple[Group | _Bundle, list[str]]] = {}
        for node in item.nodes:
            found = users.get((item.ids[0], node), [])
            lost = [owner for lun, owner in found if lun.code in NO_ACCESS]
            if item.code in FOLLOWS_LUN:
                owners = lost or [owner for _, owner in found if item.severity is not Severity.ERROR]
            elif item.code in FOLLOWS_PATH_LOSS:
                owners = [owner for owner in lost if isinstance(owner, Group) and owner.outage and owner.outage.parts]
            else:
                owners = []
            if not owners:
                alone.append(node)
            for key, owner in {id(owner): owner for owner in owners}.items():
                joined.setdefault(key, (owner, []))[1].append(node)
        for owner, nodes in joined.values():
            owner.symptoms.append(on_nodes(item, nodes))
        if alone:
            self._bundles.append(_Bundle(on_nodes(item, alone)))


def _has_down_path(worst: Finding) -> bool:
    """Return whether the worst finding about a LUN's paths reports a path that the array does not serve.

    A suspended map and a path that was left out are faults of the host, and a mere count of paths describes the cabling.
    """
    return worst.code == IO_HANGS or (worst.code in NAMES_PATH_FAULT and worst.code not in (SUSPENDED, PATH_LEFT_OUT))


def _without_repeats(item: Finding, of_hosts: Sequence[_Bundle]) -> Iterator[Finding]:
    """Add a resource's finding to a host's problem that it repeats, such as a multipathd that is down. Yield it for the other nodes."""
    nodes = list(item.nodes)
    for host in of_hosts:
        follows_unknown_map = host.lead.code in HIDES_STATE and item.code in FOLLOWS_LUN and item.severity is not Severity.ERROR
        if (host.lead.code == item.code or follows_unknown_map) and (common := [node for node in nodes if node in host.lead.nodes]):
            host.symptoms.append(on_nodes(item, common))
            nodes = [node for node in nodes if node not in common]
    if nodes:
        yield on_nodes(item, nodes)


def _is_listed(group: Group, troubled: set[str]) -> bool:
    """Return whether a cause is a problem. One that names LUNs is not, if another problem has taken their findings."""
    outage = group.outage
    return outage is not None and bool(outage.parts or group.symptoms or troubled.isdisjoint((*outage.luns, *outage.subsystems)))


def _merged(bundles: Iterable[_Bundle]) -> Iterator[Group]:
    alike: dict[tuple[object, ...], list[_Bundle]] = defaultdict(list)
    for bundle in bundles:
        lead = bundle.lead
        alike[lead.code, lead.severity, lead.message, lead.hint, lead.about, bool(lead.nodes), bundle.planned].append(bundle)
    for same in alike.values():
        extents = group_findings((bundle.lead._replace(cause="") for bundle in same), str)
        if len(extents) == 1:
            symptoms = [item for bundle in same for item in bundle.symptoms]
            yield Group(leads=[bundle.lead for bundle in same], symptoms=symptoms, planned=same[0].planned)
        else:
            yield from (_part_of(same, extent) for extent in extents)


def _part_of(bundles: Sequence[_Bundle], extent: Finding) -> Group:
    """Return the group for the LUNs and nodes of a grouped finding."""
    group, ids, nodes = Group(planned=bundles[0].planned), set(extent.ids), set(extent.nodes)
    for bundle in bundles:
        lead = bundle.lead
        if (lead.ids and ids.isdisjoint(lead.ids)) or nodes.isdisjoint(lead.nodes):
            continue
        lead = lead._replace(ids=tuple(name for name in lead.ids if name in ids))
        for target, items in ((group.leads, [lead]), (group.symptoms, bundle.symptoms)):
            target += [on_nodes(item, common) for item in items if (common := [node for node in item.nodes if node in nodes])]
    return group


def _general_groups(findings: Iterable[Finding]) -> list[Group]:
    """Return a group for each finding. The configuration's warnings of one kind share a group, because there can be thousands."""
    groups: dict[object, Group] = {}
    for index, item in enumerate(findings):
        is_mergeable = bool(item.key) and item.severity is not Severity.ERROR
        groups.setdefault((item.code, item.severity, item.option) if is_mergeable else index, Group(general=True)).leads.append(item)
    return list(groups.values())


def _set_ids(groups: Sequence[Group]) -> None:
    """Derive each ID from the cause, or from the code and the first place. It is the same on all nodes, whatever the words."""
    subjects = [_subject(group) for group in groups]
    counts = Counter(subjects)
    for group, subject in zip(groups, subjects, strict=True):
        words = subject if counts[subject] == 1 else (*subject, group.leads[0].message, group.leads[0].hint)
        group.id = hashlib.sha256("\n".join(("problem", *words)).encode(errors="replace")).hexdigest()[:ID_CHARS]


def _subject(group: Group) -> tuple[str, ...]:
    if group.outage is not None:
        return (group.outage.id,)
    return min((lead.code, lead.key, lead.option, min(lead.ids, default=""), min(lead.nodes, default="")) for lead in group.leads)
