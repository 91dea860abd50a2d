"""The reason of an incident's down paths, and the next step while it lasts. Only the reason is stored, because commands go out of date."""

from collections.abc import Iterable
from typing import NamedTuple

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.reasons.lookup import Reasons
from agent.cluster.diagnosis.reasons.steps import reason_step
from agent.features.incidents.faults import Fault
from agent.features.incidents.model import ACCESS
from agent.responses.incidents import IncidentDetailJson


class KnownReason(NamedTuple):
    """A reason with its sentence, and the number of links that have it."""

    code: str = ""
    sentence: str = ""
    links: int = 0


def refined_reason(before: KnownReason, fault: Fault, reasons: Reasons) -> KnownReason:
    """Return the latest reason of a fault in its widest form. The nodes recover one after the other, which does not narrow it."""
    if not reasons or fault.headline.family != ACCESS:
        return before
    paths = [item for item in reasons.of_problem(fault.affected) if item.link in fault.links]
    step = reason_step(paths, reasons, "")
    if step is None or not step.reason:
        return before
    current = KnownReason(step.reason, step.fact, sum(item.entry.reason == step.reason for item in paths))
    return before if current.code == before.code and current.links < before.links else current


def next_step(incident: IncidentDetailJson, problems: Iterable[Problem]) -> str | None:
    """Return the next step of the current problem of an ongoing incident, if a reason has chosen it."""
    luns = {lun["id"] for lun in incident["luns"]}
    for problem in problems:
        if problem.outage is not None and problem.outage.parts:
            is_same = incident["subject"]["id"] in problem.outage.parts
        else:
            is_same = incident["subject"]["kind"] not in ("part", "node")
            is_same &= any(not luns.isdisjoint(problem.places.get(node, ())) for node in incident["nodes"])
        if is_same and problem.reason_step is not None:
            return problem.next_step
    return None
