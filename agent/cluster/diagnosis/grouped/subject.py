"""The subject of a problem, for monitoring systems. This module does no I/O.

A monitoring system takes a changed label for a new problem. The subject therefore names only what the problem's ID is derived from:
the first part of a cause, or the first resource and the first node. It has no counts, and no names of further resources.
"""

from collections.abc import Callable

from agent.cluster.diagnosis.grouped.problem import Problem
from store.codes.finding import Finding, Subject

_NOUNS = {Subject.LUN: "LUN", Subject.STORAGE: "storage", Subject.SUBSYSTEM: "subsystem"}


def problem_subject(problem: Problem, name_of: Callable[[str], str]) -> str:
    """Return a phrase such as `array port CT0.FC0`, `LUN vm-01 on n2` or `node n3`."""
    outage = problem.outage
    if outage is None:
        return _place(min(problem.group.leads, key=_first_place), name_of)
    if outage.parts:
        return outage.first_part
    return f"LUN {name_of(outage.luns[0])}" if len(outage.luns) == 1 else "several LUNs"


def _first_place(lead: Finding) -> tuple[str, ...]:
    return lead.key, lead.option, min(lead.ids, default=""), min(lead.nodes, default="")


def _place(lead: Finding, name_of: Callable[[str], str]) -> str:
    key, _, resource, node = _first_place(lead)
    if resource:
        name = name_of(resource) if lead.about is Subject.LUN else resource
        title = f"{_NOUNS[lead.about]} {name}" if lead.about in _NOUNS else name
        return f"{title} on {node}" if node else title
    if node:
        return f"node {node}"
    return f"configuration section {key}" if key else "cluster"
