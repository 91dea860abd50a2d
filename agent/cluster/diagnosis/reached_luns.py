"""The rule that no step offers to remove a LUN that another node still reaches. This module does no I/O.

It applies when a finding is shown. Before the grouping, it would split a problem by the LUNs that other nodes have, and change its ID.
"""

from collections.abc import Collection, Mapping

from agent.cluster.diagnosis.redundancy import usable_paths
from store.codes.advice import Advice
from store.codes.finding import Finding
from store.codes.maps import PATH_TRANSITIONING
from store.codes.table import OVERRULES_PATHS, STOPS_IO
from store.health.matrix import Row

_DOUBTS_THE_PATHS = OVERRULES_PATHS | STOPS_IO


def is_reached_by_others(row: Row | None, nodes: Collection[str]) -> bool:
    """Return whether a node other than these is known to have a working path to the LUN, and not to another disk in its place."""
    if row is None:
        return False
    others = (cell for node, cell in row.nodes.items() if node not in nodes)
    # A path in transition does not count as usable, but the array still presents the LUN there.
    with_paths = (cell for cell in others if usable_paths(cell) or PATH_TRANSITIONING in cell.reasons)
    return any(_DOUBTS_THE_PATHS.isdisjoint(cell.reasons) for cell in with_paths)


def without_removal(item: Finding, maps: Mapping[str, Row]) -> Finding:
    """Return a finding, grouped or not, without its offer to retire LUNs if another node reaches one. `maps` are all rows."""
    if not isinstance(item.advice, Advice) or not (named := [step.retires for step in item.advice.steps if step.retires]):
        return item
    if any(is_reached_by_others(maps.get(wwid), item.nodes) for wwid in item.ids or named):
        return item._replace(advice=item.advice.only(lambda step: not step.retires))
    return item
