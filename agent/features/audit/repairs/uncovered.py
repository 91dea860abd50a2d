"""The acceptances of weaknesses that the loss of a path has uncovered. They end when the node expects the path again.

    state of an acceptance   event                                                           next state
    lasting                  it silences a LUN whose paths were accepted on this node        watched
    watched                  such a LUN expects more paths, and the weakness remains         watched
    watched                  such a LUN expects more paths, and the weakness is gone         ended

The weakness already disappears when the path appears. The acceptance remains until the path is expected, because a path that
fails before that is not reported either.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from agent.cluster.view.cluster_view import ClusterView
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.checks.core.results import run_check
from agent.features.audit.checks.san_report import all_weaknesses
from agent.features.audit.checks.table import CHECKS
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.multipath_map import MapDetail
from store.codes.audit.boot import SINGLE_INTERFACE
from store.codes.audit.failover import SINGLE_PHYSICAL_PORT
from store.codes.maps import SINGLE_FAILURE_DOMAIN, SINGLE_POINT_OF_FAILURE
from store.document import ACCEPTED_PREFIX

SHARED_LINK_CODES = frozenset({SINGLE_INTERFACE, SINGLE_PHYSICAL_PORT})
"""The checks that can warn once a lost path is no longer expected."""
_UNCOVERED_CODES = SHARED_LINK_CODES | {SINGLE_POINT_OF_FAILURE, SINGLE_FAILURE_DOMAIN}

PathCounts = dict[str, int]
"""The number of expected paths of some LUNs and subsystems."""


class Watches(NamedTuple):
    """The acceptances that are still watched, and those that have ended, by ID."""

    watched: dict[str, PathCounts]
    ended: list[str]


def may_be_uncovered(view: ClusterView, code: str, nodes: Iterable[str], luns: Collection[str]) -> bool:
    """Return whether the acceptance of this weakness would end with the return of a path."""
    return code in _UNCOVERED_CODES and any(_accepted_luns(view, node) & _owners(view, node, luns) for node in nodes)


async def watch_uncovered(view: ClusterView, before: Mapping[str, PathCounts]) -> Watches:
    """Advance the states of the acceptances on this node."""
    node = view.own_name
    if node in view.maintenance() or not (before or _accepted_luns(view, node)):
        return Watches(dict(before), [])
    silenced = await _silenced_luns(view)
    counts = {name: len(detail.baseline) for names, detail in _details(view, node) for name in names}
    accepted, watched, ended = _accepted_luns(view, node), dict(before), []
    for name, luns in silenced.items():
        known = before.get(name, {})
        if current := _owners(view, node, luns) & (accepted | known.keys()):
            # A LUN whose state is unknown reports no expected paths.
            watched[name] = {lun: max(counts.get(lun, 0), known.get(lun, 0)) for lun in current}
    for name in before.keys() - silenced.keys():
        if any(counts.get(lun, 0) > count for lun, count in before[name].items()):
            del watched[name]
            ended.append(name)
    return Watches(watched, ended)


async def _silenced_luns(view: ClusterView) -> dict[str, Collection[str]]:
    """Return the LUNs of this node's accepted weaknesses, by the ID of the acceptance."""
    weaknesses = await all_weaknesses(view)
    node, stored = view.own_name, view.config.san
    silenced: dict[str, Collection[str]] = {}
    for weakness in weaknesses:
        if node in weakness.nodes and (weakness.code or SINGLE_POINT_OF_FAILURE) in _UNCOVERED_CODES:
            silenced |= {key.removeprefix(ACCEPTED_PREFIX): weakness.luns for key in weakness.keys if key in stored}
    acceptances, evidence = Acceptances(stored), AuditEvidence(view, [node], config=view.config, cluster_san=view.san)
    for check in CHECKS:
        if check.code in SHARED_LINK_CODES and check.code in acceptances.codes:
            warnings = run_check(check, evidence, acceptances).warnings
            silenced |= {item.id: item.places[0].luns for item in warnings if item.acceptance is not None}
    return silenced


def _details(view: ClusterView, node: str) -> Iterator[tuple[Collection[str], MapDetail]]:
    for situation, wwids in view.situations(node):
        yield wwids, situation.detail


def _accepted_luns(view: ClusterView, node: str) -> set[str]:
    """Return the LUNs and subsystems of a node that have an acceptance of their paths."""
    return {name for names, detail in _details(view, node) if detail.acked is not None for name in names}


def _owners(view: ClusterView, node: str, luns: Iterable[str]) -> set[str]:
    """Return the LUNs, with each namespace replaced by its subsystem."""
    san_node = view.san().nodes.get(node)
    return {san_node.subsystems.get(lun, lun) for lun in luns} if san_node is not None else set()
