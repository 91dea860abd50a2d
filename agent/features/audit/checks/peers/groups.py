"""The checks of path groups and priorities. They never compare which paths a node prefers, because that differs between sites."""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from agent.features.audit.checks.core.objects import PATH_DOWN
from agent.features.audit.checks.peers.compare import (
    UP,
    count_examined,
    has_map,
    is_working,
    outliers,
    shared_by_config,
    shared_luns,
    situations,
    unchecked_maps,
    values_by_node,
)
from agent.features.audit.checks.peers.settings import settings_positions
from agent.features.audit.model import steps
from agent.features.audit.model.check import Examined, NotChecked, Note, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.failover import ASYMMETRIC, UNIFORM, FailoverFacts
from apply.cells.audit.peers import PeerFacts
from apply.cells.situations import Situation
from apply.health.classify import USABLE, PathClass
from apply.health.maps.priorities import NON_OPTIMIZED, OPTIMIZED
from store.codes.precautions import RECONFIGURE

NO_PRIORITY = "a path is down or has no priority"
_CONSTANT = frozenset({1})
"""The priorities of `prio const`."""
_SEPARATE_STANDBY = (
    "If the array is in a takeover, repeat the audit afterwards. Otherwise set the `prio` that its vendor recommends together with "
    f"`path_grouping_policy group_by_prio`, or set `path_grouping_policy failover`. Then {RECONFIGURE}"
)
"""With one priority for all paths, the code's own step would form the same group again."""


def ignored_alua(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the maps with a constant priority, where another node, the hardware handler or the device shows that the array has ALUA."""
    yield from _unknown_priorities(evidence)
    columns = values_by_node(evidence, _priorities)
    ignoring = _constant_despite_alua(evidence, columns)
    for node, column in columns.items():
        constant = {wwid for wwid, values in column.items() if values == _CONSTANT}
        failover = evidence.reading(node, FailoverFacts)
        reported = {wwid: group.alua for group in failover.facts.groups for wwid in group.luns} if failover.facts else {}
        ignoring[node].update(wwid for wwid in constant if reported.get(wwid) == ASYMMETRIC)
        if ignoring[node]:
            yield Warn(node, "all paths have priority 1, although the array supports ALUA", luns=sorted(ignoring[node]))
        constant -= ignoring[node]
        if uniform := sorted(wwid for wwid in constant if reported.get(wwid) == UNIFORM):
            yield Note(node, "all paths have priority 1, which fits only while all ALUA port groups have the same state", uniform)
        if unknown := constant - reported.keys():
            reason = failover.error or "the node has not read yet whether the LUN reports ALUA"
            yield NotChecked(node, reason, sorted(unknown), settle="" if failover.error else steps.WAIT)
        checked = {wwid for situation, luns in evidence.cells.maps(node).groups.items() if _has_priorities(situation) for wwid in luns}
        yield from count_examined(evidence, {node: checked.intersection(column) - unknown})


def _constant_despite_alua(evidence: AuditEvidence, columns: Mapping[str, Mapping[str, frozenset[int]]]) -> dict[str, set[str]]:
    """Return by node the LUNs with a constant priority, although another node or the hardware handler shows that they have ALUA."""
    ignoring: dict[str, set[str]] = defaultdict(set)
    for priorities, luns in shared_luns(columns):
        if any(values & (OPTIMIZED | NON_OPTIMIZED) for values in priorities.values()):
            for node, values in priorities.items():
                if values == _CONSTANT:
                    ignoring[node].update(luns)
    for node, facts in evidence.facts(PeerFacts).items():
        if not any(entry.ignores_alua for entry in facts.settings):
            continue
        for wwid, position in settings_positions(facts, evidence.cells.maps(node)).items():
            if position is not None and facts.settings[position].ignores_alua and columns[node].get(wwid) == _CONSTANT:
                ignoring[node].add(wwid)
    return ignoring


def mixed_groups(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the path groups in which optimized paths share the I/O with non-optimized paths, or any active paths with standby paths."""
    yield from _unknown_priorities(evidence)
    for node, situation, luns in situations(evidence):
        if not has_map(situation):
            continue
        if _has_priorities(situation):
            yield Examined(node, len(luns))
        optimized, others = set(), set()
        for path in situation.detail.path_list:
            priority = situation.fields.priorities.get(path.id) if path.cls in UP else None
            if priority in OPTIMIZED:
                optimized.add(path.group)
            elif priority in NON_OPTIMIZED or path.cls == PathClass.STANDBY.value:
                others.add(path.group)
        if optimized & others:
            yield Warn(node, "one path group contains both optimized and non-optimized paths", luns=luns)
        elif not _groups_with(situation, PathClass.ACTIVE) & _groups_with(situation, PathClass.STANDBY):
            continue
        elif not _may_be_in_takeover(situation):
            yield Warn(node, "one path group contains both active and standby paths", _SEPARATE_STANDBY, luns)
        elif _has_priorities(situation):  # otherwise it is already listed as not checked
            yield NotChecked(node, "the array seems to be in a takeover", luns, settle=steps.WAIT_FOR_STATE)


def _groups_with(situation: Situation, path_class: PathClass) -> set[int]:
    """Return the groups that have a path of this class. The number 0 means that the node does not report the group."""
    return {path.group for path in situation.detail.path_list if path.cls == path_class.value} - {0}


def _may_be_in_takeover(situation: Situation) -> bool:
    """Return whether a path is down, being checked or in a transition. The other paths then change their states one by one."""
    return any(path.cls not in USABLE or path.access_state for path in situation.detail.path_list)


def different_groups(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the nodes that group the paths of the highest priority unlike the other nodes."""
    yield from _unknown_priorities(evidence)
    for layouts, luns in shared_by_config(evidence, values_by_node(evidence, _layout)):
        yield from (Examined(node, len(luns)) for node in layouts)
        for node, usual in outliers(layouts):
            own = layouts[node]
            text = about("the paths of the highest priority are in {layout}, but in {usual} on another node", layout=own, usual=usual)
            yield Warn(node, text, luns=luns, key=own)


def _has_priorities(situation: Situation) -> bool:
    """Return whether all paths have a current priority. A path that is down keeps an old one, or has none."""
    return all(path.cls in UP and situation.fields.priorities.get(path.id, -1) >= 0 for path in situation.detail.path_list)


def _unknown_priorities(evidence: AuditEvidence) -> Iterator[NotChecked]:
    yield from unchecked_maps(evidence)
    for node, situation, luns in situations(evidence):
        if is_working(situation) and not _has_priorities(situation):
            step = "Restore the path. If it is up, check the array's `prio` in `multipathd show config`"
            yield NotChecked(node, NO_PRIORITY, luns, settle=step, cause=PATH_DOWN)


def _priorities(situation: Situation) -> frozenset[int]:
    """Return the priorities of the active paths. A standby path has priority 1 with ALUA, too."""
    return frozenset(situation.fields.priorities.get(path, -1) for path in situation.detail.path_ids(PathClass.ACTIVE))


def _layout(situation: Situation) -> str | None:
    """Describe the grouping of the best paths. Return None if it is unknown, or if there is only one such path."""
    if not _has_priorities(situation):
        return None
    priorities, paths = situation.fields.priorities, situation.detail.path_list
    best = max(priorities[path.id] for path in paths)
    groups = [path.group for path in paths if priorities[path.id] == best]
    if len(groups) < 2:
        return None
    return "one group" if len(set(groups)) == 1 else "separate groups"
