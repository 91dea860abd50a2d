"""The IDs under which the status lists the weaknesses of the SAN. They are known before the status does, as while LUNs are recovering."""

from collections import defaultdict
from collections.abc import Iterable

from agent.cluster.diagnosis.grouped.attribution import attribute
from agent.cluster.view.cluster_view import ClusterView
from agent.features.audit.acceptances.in_effect import accepted_in_effect
from agent.features.audit.san.weaknesses import Weakness
from store.codes.finding import Source, Subject, finding
from store.codes.maps import PATH_USED_DIRECTLY, SINGLE_POINT_OF_FAILURE


def open_weaknesses(view: ClusterView, weaknesses: Iterable[Weakness]) -> list[Weakness]:
    """Return those of the weaknesses that are not accepted."""
    in_effect = accepted_in_effect(view)
    return [weakness for weakness in weaknesses if weakness.accepted_reason(in_effect) is None]


def weaknesses_by_problem(weaknesses: Iterable[Weakness]) -> dict[str, list[Weakness]]:
    """Return the weaknesses that each problem will stand for, by its ID. Pass all that are open, because equal ones are one problem."""
    of_luns, of_nodes, by_id = [], [], {}
    for weakness in weaknesses:
        by_id[weakness.id], sources = weakness, (Source("", weakness.id),)
        if weakness.code and weakness.code != PATH_USED_DIRECTLY:
            findings = (finding(weakness.code, about=Subject.LUN, ids=[lun], nodes=weakness.nodes) for lun in sorted(weakness.luns))
            of_luns += [item._replace(sources=sources) for item in findings]
        elif weakness.unlike_peers:
            of_nodes.append(finding(SINGLE_POINT_OF_FAILURE, weakness.message, nodes=weakness.unlike_peers)._replace(sources=sources))
    problems: dict[str, dict[str, Weakness]] = defaultdict(dict)
    for group in attribute(of_luns, of_nodes):
        for item in (*group.leads, *group.symptoms):
            problems[group.id] |= {source.key: by_id[source.key] for source in item.sources}
    return {name: list(members.values()) for name, members in problems.items()}
