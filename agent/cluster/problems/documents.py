"""The parts of a grouped problem's JSON that need the view: its start and its paths."""

import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import product
from operator import attrgetter
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList, problem_list
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.reasons.connect import connect_caveats, connect_commands
from agent.cluster.diagnosis.reasons.lookup import UNKNOWN, ExplainedPaths, Reasons
from agent.cluster.diagnosis.reasons.steps import describe
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.diagnosis.removed_paths import is_on_links
from agent.cluster.problems.collector import Problems
from agent.cluster.san.parts import Link
from agent.cluster.san.ports import path_ends
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.state_since import StateSince
from agent.cluster.view.san.path_labels import path_labeller
from agent.cluster.view.san.reasons import current_reasons
from agent.responses.problems import ClusterProblemJson, ListedProblemJson, ProblemDetailsJson, ProblemPathJson
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.path_reasons import Reason
from apply.cells.situations import MapCell
from apply.health.classify import USABLE
from apply.host.identity.transports import is_nvme
from store.codes.advice import steps_json
from store.codes.table import FOLLOWS_PATH_LOSS, NAMES_PATH_FAULT, OVERRULES_PATHS, STOPS_IO
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import RollUp

_ABOUT_PATHS = FOLLOWS_PATH_LOSS | NAMES_PATH_FAULT | OVERRULES_PATHS | STOPS_IO
_MAY_HAVE_A_REASON = ("failed", "suspect", "lost", "flapping")


class _UnwellPath(NamedTuple):
    node: str
    id: str
    state: str


class _FailedPart(NamedTuple):
    id: str
    reason: str
    links: Collection[tuple[str, str, str]]


def problems_including(evidence: Evidence, in_maintenance: str) -> list[Problem]:
    """Return the problems of the status, with those of a node in maintenance that the evidence includes, if one is named."""
    problems = {problem.id: problem for problem in problem_list(evidence).problems}
    for problem in list_including(evidence, in_maintenance).problems if in_maintenance else ():
        if in_maintenance in problem.nodes:
            problems[problem.id] = problem
    return sorted(problems.values(), key=attrgetter("urgency"))


def list_including(evidence: Evidence, in_maintenance: str) -> ProblemList:
    """Return the list in which a node in maintenance that the evidence includes has problems too."""
    listing = ProblemList(replace(evidence, grouped=None))
    for problem in listing.problems:
        if in_maintenance in problem.nodes:
            problem.is_passing = True  # the paths may return after the maintenance, and `pathmesh accept` leaves the node out
    return listing


def problem_json(problem: Problem, source: Problems) -> ClusterProblemJson:
    """Return a problem with its start, which `source` knows."""
    return problem.json(problem_since(problem, source).json())


def listed_problem_json(problem: Problem, source: Problems) -> ListedProblemJson:
    """Return a problem with its codes, for a report that has no other place for them."""
    return {**problem_json(problem, source), "codes": list(problem.notable_codes)}


def problem_details_json(problem: Problem, source: Problems) -> ProblemDetailsJson:
    """Return a problem in full."""
    symptoms = [item.json() for item in problem.symptoms]
    summary = problem_json(problem, source)
    advice = problem.advice_in_details
    summary["hint"], summary["steps"] = advice.text, steps_json(advice)
    return {**summary, "symptoms": symptoms, "paths": _paths_json(problem, source), "requested": None}


def problem_since(problem: Problem, source: Problems) -> StateSince:
    """Return the start by the wall clock. The time since which a LUN is down outlasts a restart, so it replaces an inexact start."""
    now = time.monotonic()
    start = source.recorder.starts.of(problem, now)
    since = StateSince(time.time() - (now - start.at), start.before)
    if not start.before:
        return since
    matrix = source.view.matrix
    rows = (matrix.rows(MULTIPATH_MAP).get(item.wwid) for item in problem.findings if item.code in STOPS_IO)
    down = [matrix.state_since(row.kind, row.id) for row in rows if row is not None and row.state in (RollUp.FAILED, RollUp.PARTIAL)]
    return min([since, *down])


def _paths_json(problem: Problem, source: Problems) -> list[ProblemPathJson]:
    """Return the paths that do not work well. A part of the SAN has only those that lead through it."""
    if problem.outage is None and _ABOUT_PATHS.isdisjoint(problem.codes):
        return []
    view = source.view
    luns_by_path = _luns_by_path(problem, view)
    label = path_labeller(view)
    reasons = current_reasons(view, view.fresh_nodes())
    other_parts = _parts_with_other_reasons(problem)
    entries = []
    for path, luns in sorted(luns_by_path.items()):
        link = Link(path.node, *path_ends(path.id))
        by_reason = reasons.of_link(link, luns) if path.state in _MAY_HAVE_A_REASON else [ExplainedPaths(link, luns, UNKNOWN)]
        for explained in by_reason:
            entries.append(_path_json(path, label(path.id), explained, reasons, other_parts, view))
    return entries


def _luns_by_path(problem: Problem, view: ClusterView) -> dict[_UnwellPath, set[str]]:
    """Return the problem's paths that do not work well, each with the LUNs and subsystems that have it in this state."""
    own_links = problem.outage.links if problem.outage is not None and problem.outage.parts else None
    luns = defaultdict(set)
    for node, names in problem.places_of_paths.items():
        known: dict[object, list[_UnwellPath]] = {}
        for rows, name in product(map(view.matrix.rows, KINDS_WITH_PATHS), names):
            row = rows.get(name)
            cell = row.nodes[node].cell if row is not None and node in row.nodes else None
            if cell is None:
                continue
            # Maps with the same situation and target have the same paths.
            key = (cell.situation, cell.inventory.target) if isinstance(cell, MapCell) else cell.key
            if key not in known:
                paths = (_UnwellPath(node, *path) for path in _unwell_paths(cell.read(MapDetail)))
                known[key] = [path for path in paths if own_links is None or _leads_over(own_links, node, path.id)]
            for path in known[key]:
                luns[path].add(name)
    return luns


def _path_json(
    path: _UnwellPath, name: str, explained: ExplainedPaths, reasons: Reasons, other_parts: Sequence[_FailedPart], view: ClusterView
) -> ProblemPathJson:
    """Return the entry of a path, for those of its LUNs that share one reason."""
    _, luns, entry = explained
    if path.state == "flapping" and Reason.REQUESTS_TOO_LARGE not in (entry.reason, *entry.candidates):
        entry = UNKNOWN  # the other reasons concern the LUNs whose path is down at the moment, which are listed as failed
    owners = (part.id for part in other_parts if part.reason == entry.reason and _leads_over(part.links, path.node, path.id))
    owner = next(owners, "")
    lost = reasons.lost_connections(explained)
    return {
        "node": path.node,
        "id": path.id,
        "name": name,
        "state": path.state,
        "luns": sum(_disk_count(view, path.node, lun) for lun in luns),
        "reason": entry.reason or None,
        "candidates": list(entry.candidates),
        "why": describe(entry) + (f" (this belongs to problem {owner})" if owner else ""),
        "evidence": list(entry.evidence),
        "commands": [command for settings in lost for command in connect_commands(settings)],
        "caveats": {command: text for settings in lost for command, text in connect_caveats(settings)},
    }


def _parts_with_other_reasons(problem: Problem) -> list[_FailedPart]:
    """Return the problems of failed parts whose next step follows from another reason. They may share paths with this problem."""
    own_reason = problem.reason_step.reason if problem.reason_step else ""
    parts = []
    for other in problem_list(problem.evidence).problems:
        if other.id == problem.id or other.outage is None or not other.outage.parts:
            continue
        if other.reason_step is not None and other.reason_step.reason not in ("", own_reason):
            parts.append(_FailedPart(other.id, other.reason_step.reason, other.outage.links))
    return parts


def _leads_over(links: Collection[tuple[str, str, str]], node: str, path: str) -> bool:
    """Return whether a path uses one of the links. If the kernel chose a controller's source address, only the link has that."""
    return is_on_links(links, node, path) if is_nvme(path) else (node, *path_ends(path)) in links


def _disk_count(view: ClusterView, node: str, name: str) -> int:
    """Return the number of a subsystem's namespaces on a node, including the lost ones, or 1 for a LUN."""
    if (cell := view.cell(node, NVME_SUBSYSTEM, name)) is None:
        return 1
    detail = cell.read(SubsystemDetail)
    return (detail.namespace_count or 0) + (detail.lost_namespace_count or 0)


def _unwell_paths(detail: MapDetail) -> Iterator[tuple[str, str]]:
    yield from ((path.id, path.cls) for path in detail.path_list if path.cls not in USABLE)
    listed = {"lost": detail.missing_paths, "slow": detail.slow_paths, "erring": detail.erring_paths, "flapping": detail.flapping_paths}
    yield from ((path, state) for state, paths in listed.items() for path in paths or ())
