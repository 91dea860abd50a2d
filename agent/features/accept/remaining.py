"""The warnings that remain after an acceptance, and those that it uncovers.

A lost path counts as redundancy as long as it is expected. The SAN is therefore audited again without the paths that are given up. The
weaknesses in that snapshot have the IDs that they will have when the nodes have applied the acceptance.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.removed_paths import is_on_links
from agent.cluster.san.graph import San
from agent.cluster.san.parts import Link
from agent.cluster.san.paths import Group, PathState, SanNode
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.accept.paths import cell_with_paths
from agent.features.accept.paths import PathChange
from agent.features.accept.status_ids import weaknesses_by_problem
from agent.features.accept.targets import Targets
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.acceptances.in_effect import accepted_in_effect
from agent.features.audit.checks.core.results import FoldedWarning, run_check
from agent.features.audit.checks.san_report import current_audit
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.evidence import AuditEvidence
from agent.features.audit.repairs.uncovered import SHARED_LINK_CODES
from agent.features.audit.san.setups import cabling_weaknesses
from agent.features.audit.san.weaknesses import Weakness, audit
from agent.responses.acceptances import RemainingJson
from apply.cells.multipath_map import MapDetail
from apply.health.baseline import PeerComparison, compare_path_counts
from store.codes.advice import Hint, steps_json, text_of
from store.codes.audit.files import HOST_PROBLEM
from store.codes.entry import Code, Severity
from store.codes.finding import Finding
from store.codes.maps import (
    ANA_INACCESSIBLE,
    MORE_THAN_PEERS,
    PATH_USED_DIRECTLY,
    SESSION_WITHOUT_PATH,
    SINGLE_FAILURE_DOMAIN,
    SINGLE_POINT_OF_FAILURE,
)
from store.codes.storages import SESSION_MISSING
from store.codes.table import FOLLOWS_LUN
from store.errors import abbreviate_list

_ENDED_WITH_PATHS = FOLLOWS_LUN | {SINGLE_FAILURE_DOMAIN, SESSION_WITHOUT_PATH, ANA_INACCESSIBLE}
"""The symptoms that need no mention: they end with the acceptance, or are listed as a weakness."""


def remaining_warnings(view: ClusterView, evidence: Evidence, targets: Targets, changes: Sequence[PathChange]) -> list[RemainingJson]:
    """Return the warnings on the accepted LUNs and nodes that will be reported afterwards, the new ones first."""
    remaining: list[RemainingJson] = []
    known = {weakness.id for weakness in current_audit(view).weaknesses if weakness.is_warning} | set(evidence.setups.ids.values())
    after = _san_after(view.san(), changes) if changes else San(())
    in_effect = accepted_in_effect(view)
    announced = {}
    for weakness in _weaknesses_after(view, evidence, changes, after) if changes else ():
        is_accepted = weakness.id in targets.weaknesses or weakness.accepted_reason(in_effect) is not None
        if weakness.is_warning and not is_accepted and not weakness.remedy:
            announced[weakness.id] = weakness
    for weakness, problem in _with_problem_ids(announced, targets):
        uncovered = weakness.id in announced and weakness.id not in known
        remaining.append(
            {"id": weakness.id, "problem": problem, "message": weakness.message, "hint": "", "steps": [], "uncovered": uncovered}
        )
    if changes:
        accepted = {name for name, _ in targets.warnings}
        remaining += (item for item in _shared_links_after(view, evidence, changes, after) if item["id"] not in accepted)
    remaining.sort(key=lambda item: not item["uncovered"])
    others = [*_path_warnings(view, evidence, changes), *_other_problems(evidence, targets, changes)]
    texts = {(message, text_of(hint)): (message, hint) for message, hint in others}.values()
    return [*remaining, *(_without_id(message, hint) for message, hint in texts)]


def _with_problem_ids(announced: Mapping[str, Weakness], targets: Targets) -> Iterator[tuple[Weakness, str | None]]:
    """Yield the weaknesses, each with the ID that the status will show for it. Any other weakness that such an ID covers is added."""
    others = (item for item in targets.open_weaknesses if item.id not in announced and item.id not in targets.weaknesses)
    problem_of: dict[Weakness, str | None] = dict.fromkeys(announced.values())
    for name, members in weaknesses_by_problem([*announced.values(), *others]).items() if announced else ():
        if any(item.id in announced for item in members):
            problem_of |= dict.fromkeys(members, name)
    yield from problem_of.items()


def _without_id(message: str, hint: Hint) -> RemainingJson:
    return {"id": None, "message": message, "hint": text_of(hint), "steps": steps_json(hint), "uncovered": False}


def _san_after(san: San, changes: Sequence[PathChange]) -> San:
    given_up = {(change.node, change.name): change.paths.given_up for change in changes}
    return San([_without_paths(node, given_up) for node in san.nodes.values()], san.labels, confirmed=san.confirmed)


def _shared_links_after(view: ClusterView, evidence: Evidence, changes: Sequence[PathChange], after: San) -> Iterator[RemainingJson]:
    """Yield the warnings about physical links that the changed LUNs will have."""
    nodes = sorted(set(view.fresh_nodes()) & evidence.reporters.keys())
    changed, acceptances = {(change.node, change.name) for change in changes}, Acceptances(accepted_in_effect(view))

    def warnings_in(san: San) -> dict[str, FoldedWarning]:
        facts = AuditEvidence(view, nodes, config=view.config, cluster_san=lambda: san)
        outcomes = [run_check(check, facts, acceptances) for check in CHECKS if check.code in SHARED_LINK_CODES]
        return {item.id: item for outcome in outcomes for item in outcome.warnings if item.acceptance is None}

    known = warnings_in(view.san())
    for name, item in warnings_in(after).items():
        places = {(node, lun) for place in item.places for node in place.nodes for lun in place.luns}
        if not places.isdisjoint(changed):
            message = f"{abbreviate_list(sorted({node for node, _ in places}), 6)}: {item.warning.evidence}"
            yield {"id": name, "problem": None, "message": message, "hint": "", "steps": [], "uncovered": name not in known}


def _weaknesses_after(view: ClusterView, evidence: Evidence, changes: Sequence[PathChange], after: San) -> Iterator[Weakness]:
    """Yield the weaknesses of the changed LUNs in the SAN as it will be."""
    san, changed = view.san(), {(change.node, change.name) for change in changes}
    for weakness in audit(after).weaknesses:
        if any((node, san.nodes[node].subsystems.get(lun, lun)) in changed for node in weakness.nodes for lun in weakness.luns):
            yield weakness
    warned: dict[tuple[Code, str], set[str]] = defaultdict(set)
    for change in changes:
        if SINGLE_FAILURE_DOMAIN in cell_with_paths(view, change.node, change.name).read(MapDetail).flags:
            warned[SINGLE_FAILURE_DOMAIN, change.node].add(change.name)
    for node, wwid in _outnumbering_peers(view, evidence, changes):
        warned[MORE_THAN_PEERS, node].add(wwid)
    yield from cabling_weaknesses(after, warned)


def _without_paths(node: SanNode, given_up: Mapping[tuple[str, str], Sequence[str]]) -> SanNode:
    groups = []
    for pattern, luns in node.groups:
        by_lost: dict[frozenset[tuple[str, str]], set[str]] = defaultdict(set)
        lost_links = [Link(node.name, *path[:2]) for path in pattern.paths if path.state is PathState.LOST]
        for lun in luns:
            paths = given_up.get((node.name, node.subsystems.get(lun, lun)), ())
            by_lost[frozenset(link[1:] for link in lost_links if any(is_on_links([link], node.name, path) for path in paths))].add(lun)
        for lost, members in by_lost.items():
            kept = tuple(path for path in pattern.paths if path.state is not PathState.LOST or path[:2] not in lost)
            has_one_by_design = len(kept) == 1 if lost else pattern.has_one_by_design
            groups.append(Group(pattern._replace(paths=kept, has_one_by_design=has_one_by_design), frozenset(members)))
    return replace(node, groups=tuple(groups))


def _outnumbering_peers(view: ClusterView, evidence: Evidence, changes: Sequence[PathChange]) -> Iterator[tuple[str, str]]:
    """Yield each other node that will expect more paths to a LUN than most nodes, with the LUN."""
    accepted: dict[str, dict[str, int]] = defaultdict(dict)
    for change in changes:
        accepted[change.name][change.node] = len(change.paths.kept)
    fresh = set(view.fresh_nodes()) & evidence.reporters.keys()
    for wwid in accepted.keys() & view.config.expected.keys():
        cells = {node: view.maps(node).cells.get(wwid) for node in fresh & view.config.expected[wwid].nodes}
        details = {node: cell.situation.detail for node, cell in cells.items() if cell is not None and cell.situation.detail.baseline}
        counts = {node: len(detail.baseline) for node, detail in details.items()} | accepted[wwid]
        for node in details.keys() - accepted[wwid].keys():
            peers = [count for peer, count in counts.items() if peer != node]
            is_learned = details[node].paths["expected_source"] == "learned"
            if is_learned and compare_path_counts(counts[node], counts[node], peers) is PeerComparison.MORE:
                yield node, wwid


def _path_warnings(view: ClusterView, evidence: Evidence, changes: Sequence[PathChange]) -> Iterator[tuple[str, str]]:
    """Yield what `pathmesh lun accept` warns of: a last path, and numbers of paths that an acceptance does not override."""
    places: dict[str, list[str]] = defaultdict(list)
    for change in changes:
        paths = change.paths._replace(failing=(), kept=tuple(path for path in change.paths.kept if path not in change.paths.failing))
        if len(paths.kept) == 1 or paths.configured or paths.from_proxmox:
            places[paths.warning(view.config.command_name(change.name))].append(f"{evidence.name_of(change.name)} on {change.node}")
    yield from ((f"{abbreviate_list(names, 3)}: {text}", "") for text, names in places.items() if text)


def _other_problems(evidence: Evidence, targets: Targets, changes: Sequence[PathChange]) -> Iterator[tuple[str, Hint]]:
    """Yield the symptoms that no acceptance ends, and the other problems of the same LUNs and of their nodes' iSCSI sessions."""
    codes = {code for change in changes for code in change.codes}
    neighbours = list(_neighbouring_problems(evidence, targets, changes))
    listed = {place for problem in neighbours for item in problem.findings for place in _places(item)}
    ended = _ENDED_WITH_PATHS.union(codes, (code for code, _ in targets.warnings.values()), (SINGLE_POINT_OF_FAILURE, PATH_USED_DIRECTLY))
    for problem in targets.problems:
        for symptom in problem.symptoms:
            # A finding with two causes is a symptom of both, and stays with the one that is not accepted.
            is_listed = bool(_places(symptom)) and _places(symptom) <= listed
            if symptom.code not in ended and symptom.severity is not Severity.INFO and not is_listed:
                yield symptom.message, symptom.all_steps()
    yield from ((f"problem {problem.id}: {problem.message}", problem.advice) for problem in neighbours)
    for code, item in targets.warnings.values():
        if code == HOST_PROBLEM:
            yield f"only the audit is silenced, so the status and alerts still report: {item.warning.evidence}", item.warning.cure


def _places(item: Finding) -> set[tuple[Code, str, str]]:
    return {(item.code, node, name) for node in item.nodes for name in item.ids}


def _neighbouring_problems(evidence: Evidence, targets: Targets, changes: Sequence[PathChange]) -> Iterator[Problem]:
    """Yield the problems of the changed LUNs, and of their nodes' iSCSI sessions, that the acceptance does not end."""
    accepted = {problem.id for problem in targets.problems}
    codes = {code for change in changes for code in change.codes}
    places = {(change.node, change.name) for change in changes}
    nodes = {change.node for change in changes}
    for problem in problem_list(evidence).problems if places else ():
        is_ended = problem.outage is None and problem.code in codes | {SINGLE_FAILURE_DOMAIN}
        if problem.id in accepted or problem.severity is Severity.INFO or is_ended:
            continue
        lacks_session = SESSION_MISSING in problem.codes and not nodes.isdisjoint(problem.nodes)
        if lacks_session or any((node, name) in places for node, names in problem.places.items() for name in names):
            yield problem
