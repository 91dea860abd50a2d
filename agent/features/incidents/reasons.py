"""The reason of an incident's down paths, and the next step while it lasts. Only the reason is stored, because commands go out of date.

An incident has a reason only if all its failures had the same one. Its course shows each reason at its time.
"""

from collections.abc import Iterable, Sequence, Set
from typing import NamedTuple

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.reasons.lookup import Reasons
from agent.cluster.diagnosis.reasons.steps import reason_step
from agent.features.incidents.faults import SeenFault
from agent.features.incidents.model import ACCESS
from agent.responses.incidents import IncidentDetailJson
from apply.cells.path_reasons import Reason
from store.codes.advice import NO_ADVICE, Advice


class KnownReason(NamedTuple):
    """The most common reason with its code, the number of links that have it, the codes of all reasons, and their LUNs."""

    sentence: str = ""
    code: str = ""
    links: int = 0
    codes: frozenset[str] = frozenset()
    luns: frozenset[str] = frozenset()


def current_reason(faults: Sequence[SeenFault], reasons: Reasons, failed_links: Set[tuple[str, str, str]]) -> KnownReason:
    """Return why the paths of these faults are down. `failed_links` are all links that the failure has had so far."""
    paths = []
    for fault in faults if reasons else ():
        if fault.headline.family == ACCESS:
            paths += [item for item in reasons.of_problem(fault.affected) if item.link in fault.links and item not in paths]
    # The kernel deletes a connection that stays down. That is a consequence, so it neither replaces an earlier reason nor counts beside it.
    paths = [item for item in paths if item.entry.reason != Reason.NOT_CONNECTED] or paths
    step = reason_step(paths, reasons, "")
    if step is None or not step.reason:
        return KnownReason()
    if step.reason == Reason.NOT_CONNECTED:
        return KnownReason(step.fact, step.reason, luns=frozenset[str]().union(*(item.luns for item in paths)))
    links = {item.link for item in paths if item.entry.reason == step.reason}
    nodes, ports = {link.node for link in links}, {link.array_port for link in links}
    if step.key.endswith(".alone") and any(port in ports and node not in nodes for node, _, port in failed_links):
        step = step._replace(key=step.reason)  # the other nodes have only recovered sooner
    known = [item for item in paths if item.entry.reason]
    luns = frozenset[str]().union(*(item.luns for item in known))
    return KnownReason(step.fact, step.reason, len(links), frozenset(item.entry.reason for item in known), luns)


def next_step(incident: IncidentDetailJson, problems: Iterable[Problem]) -> Advice:
    """Return the next step of the current problem of an ongoing incident, if a reason has chosen it."""
    luns = {lun["id"] for lun in incident["luns"]}
    for problem in problems:
        if problem.outage is not None and problem.outage.parts:
            is_same = incident["subject"]["id"] in problem.outage.parts
        else:
            is_same = incident["subject"]["kind"] not in ("part", "node")
            is_same &= any(not luns.isdisjoint(problem.places.get(node, ())) for node in incident["nodes"])
        if is_same and problem.reason_step is not None:
            return problem.advice
    return NO_ADVICE
