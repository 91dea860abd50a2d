"""The problems of the status without its LUNs and nodes, so that the web page can reload them after every change."""

import time
from collections import Counter

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.impact.collect import impact_on_node
from agent.cluster.problems.causes import causes_json
from agent.cluster.problems.documents import problem_json
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.time_format import format_timestamp
from agent.node import Node
from agent.reports.silences import maintenance_json
from agent.reports.watched import watched_json
from agent.responses.headlines import HeadlineJson, HeadlineProblemJson, HeadlinesJson, ReasonStepJson
from store.codes.advice import steps_json
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject
from store.codes.table import HANGS_IO
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import RollUp

MAX_ERRORS = 20
MAX_PROBLEMS = 50
"""How many problems are listed. The others are counted."""
MAX_NAMES = 4


async def headlines_json(node: Node) -> HeadlinesJson:
    """Return the state, problems, errors and causes that the status has now."""
    view = node.view
    evidence = await node.problems.current()
    diagnosis = node.problems.diagnose_and_record(evidence)
    errors = [finding for finding in diagnosis.findings if finding.severity is Severity.ERROR]
    listed = [_headline(view, evidence, error) for error in errors[:MAX_ERRORS]]
    problems = problem_list(evidence).problems
    return {
        "generated": format_timestamp(time.time()),
        "cluster_state": diagnosis.state.value,
        "maintenance": maintenance_json(view),
        "watched": watched_json(node, evidence, problems),
        "problems": [headline_problem(node, evidence, problem) for problem in problems[:MAX_PROBLEMS]],
        "omitted_problems": dict(Counter(problem.severity.value for problem in problems[MAX_PROBLEMS:])),
        "errors": listed,
        "omitted": len(errors) - len(listed),
        "causes": causes_json(view, evidence),
    }


def headline_problem(node: Node, evidence: Evidence, problem: Problem) -> HeadlineProblemJson:
    """Return a problem with the facts from which the web page translates it."""
    outage = problem.outage
    if outage is None:
        resources = sorted({resource for lead in problem.group.leads for resource in lead.ids})
    else:  # the problem lists NVMe subsystems, but the page names their namespaces
        resources = sorted(outage.luns if outage.subsystems else set(outage.luns).intersection(problem.ids))
    return {
        **problem_json(problem, node.problems),
        "names": [evidence.name_of(resource) for resource in resources[:MAX_NAMES]],
        "count": len(resources),
        "paths_left": outage.own_paths_left if outage and not outage.remainder.is_charged_to_others else None,
        "io_waits": not HANGS_IO.isdisjoint(problem.codes),
        "standard_step": problem.advice.key or None,
        "reason_step": _reason_step(problem),
    }


def _reason_step(problem: Problem) -> ReasonStepJson | None:
    step = problem.reason_step
    if step is None or not problem.is_advised_by_reason_alone:
        return None
    return {"key": step.key, "values": dict(step.values), "candidates": list(step.candidates), "has_others": step.has_others}


def _headline(view: ClusterView, evidence: Evidence, error: Finding) -> HeadlineJson:
    maps = evidence.rows[MULTIPATH_MAP] if error.about is Subject.LUN else {}
    rows = [maps[wwid] for wwid in error.ids if wwid in maps]
    down = [row for row in rows if row.state in (RollUp.FAILED, RollUp.PARTIAL)]
    first = min((view.matrix.state_since(row.kind, row.id) for row in down), default=None)
    affects = []
    for name in error.nodes if rows or error.about is Subject.SUBSYSTEM else ():
        affected = rows or evidence.luns.on_node(name, error.ids, lambda codes: error.code in codes)
        disks = [disk for disk in view.direct_disks(name).disks if disk.wwid in error.ids]
        affects.append(impact_on_node(name, affected, evidence.storages_on, disks))
    advice = error.all_steps()
    return {
        "code": error.code,
        "message": error.message,
        "hint": advice.text,
        "steps": steps_json(advice),
        "names": [evidence.name_of(resource) for resource in error.ids[:MAX_NAMES]],
        "count": len(error.ids),
        "nodes": list(error.nodes),
        "since": None if first is None or first.before else format_timestamp(first.at),
        "affects": affects,
    }
