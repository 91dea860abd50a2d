"""The last steps of the grouping: equal problems of several LUNs or nodes become one, and each gets its ID. This module does no I/O."""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from agent.cluster.diagnosis.grouped.group import Group, restricted_to
from agent.cluster.diagnosis.grouping import case_of, group_findings
from store.codes.entry import Severity
from store.codes.finding import Finding

ID_CHARS = 8


@dataclass(eq=False)
class Bundle:
    """A lead with its symptoms, before equal leads are merged."""

    lead: Finding
    symptoms: list[Finding] = field(default_factory=list)
    planned: bool = False


def merged_groups(bundles: Iterable[Bundle], last_leads: Iterable[Finding]) -> Iterator[Group]:
    """Yield one group for the bundles with equal leads, or several if `group_findings` keeps their LUNs and nodes apart.

    The `last_leads` of silent nodes take part in that, so that a silence changes neither the groups nor their IDs.
    """
    of_silent_nodes = _by_likeness(map(Bundle, last_leads))
    for likeness, same in _by_likeness(bundles).items():
        last = of_silent_nodes.get(likeness, [])
        extents = group_findings((bundle.lead._replace(cause="") for bundle in (*same, *last)), str)
        if len(extents) == 1:
            symptoms = [item for bundle in same for item in bundle.symptoms]
            leads = [bundle.lead for bundle in same]
            yield Group(leads=leads, symptoms=symptoms, planned=same[0].planned, last_leads=[bundle.lead for bundle in last])
            continue
        for extent in extents:
            group = _part_of(same, extent)
            group.last_leads = _part_of(last, extent).leads if last else ()
            if group.leads:
                yield group


def _by_likeness(bundles: Iterable[Bundle]) -> dict[tuple[object, ...], list[Bundle]]:
    alike: dict[tuple[object, ...], list[Bundle]] = defaultdict(list)
    for bundle in bundles:
        lead = bundle.lead
        alike[case_of(lead), bool(lead.nodes), bundle.planned].append(bundle)
    return alike


def _part_of(bundles: Sequence[Bundle], extent: Finding) -> Group:
    """Return the group for the LUNs and nodes of a grouped finding."""
    group, ids, nodes = Group(planned=bundles[0].planned), set(extent.ids), set(extent.nodes)
    for bundle in bundles:
        lead = bundle.lead
        is_about_other_luns = bool(lead.ids) and ids.isdisjoint(lead.ids)
        if is_about_other_luns or nodes.isdisjoint(lead.nodes):
            continue
        lead = lead._replace(ids=tuple(name for name in lead.ids if name in ids))
        group.leads += restricted_to(nodes, [lead])
        group.symptoms += restricted_to(nodes, bundle.symptoms)
    return group


def general_groups(findings: Iterable[Finding], last_leads: Sequence[Finding]) -> list[Group]:
    """Return a group for each finding. The configuration's warnings of one kind share a group, because there can be thousands."""
    groups: dict[object, Group] = {}
    for index, item in enumerate(findings):
        is_mergeable = bool(item.key) and item.severity is not Severity.ERROR
        key = (item.code, item.severity, item.option) if is_mergeable else index
        group = groups.setdefault(key, Group(general=True))
        group.leads.append(item)
        if item.nodes and item.ungrouped_message:  # its source has merged the equal findings of several nodes
            group.last_leads = [last for last in last_leads if (last.code, last.ungrouped_message) == (item.code, item.ungrouped_message)]
    return list(groups.values())


def set_ids(groups: Sequence[Group]) -> None:
    """Derive each ID from the cause, or from the code and the first place. It is the same on all nodes, whatever the words.

    A maintenance therefore leaves an ID alone, unless the hosts cannot tell two situations apart:

    - The part in maintenance goes down and hides the fault, as a controller hides that of its own port.
    - The maintenance of a down part begins or ends, and that part forms one wider part with the failed one, as two controllers do.
    - The same for an array port that went down within 30 seconds of the other fabric, which looks like its controller.
    - The return of the part shows that another of the named possibilities has failed.
    - Two faults share links, and no host knows their order: all have rebooted, or a further link failed while their agents were stopped.
    """
    subjects = [_subject(group) for group in groups]
    counts = Counter(subjects)
    for group, subject in zip(groups, subjects, strict=True):
        words = subject
        if counts[subject] > 1:  # the previous release derives the same ID from these texts
            words = (*subject, group.leads[0].message, group.leads[0].hint)
        group.id = hashlib.sha256("\n".join(("problem", *words)).encode(errors="replace")).hexdigest()[:ID_CHARS]


def _subject(group: Group) -> tuple[str, ...]:
    if group.outage is not None:
        return (group.outage.id,)
    leads = (*group.leads, *group.last_leads)
    return min((lead.code, lead.key, lead.option, min(lead.ids, default=""), min(lead.nodes, default="")) for lead in leads)
