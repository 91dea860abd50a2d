"""Grouping of the changed cells (one resource on one node), so that the events of many LUNs need only one comparison."""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping
from operator import attrgetter

from agent.cluster.diagnosis.rows.layouts import inventories_of, layout_of
from agent.cluster.view.matrix.change_tracking import RowKey
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import MapCell
from apply.health.classify import PathClass
from store.codes.maps import PATHS_NOT_LEARNED
from store.health.cells import MULTIPATH_MAP, CellView
from store.health.matrix import CellState, EffectiveCell, Row

RowPairs = Mapping[RowKey, tuple[Row | None, Row | None]]
"""The old and the new value of each changed row."""

IGNORED_FIELDS = frozenset(
    {"alias", "redundancy", "paths", "queueing", "path_sizes", "lun_numbers", "priority", "better_group", "left_out", "acked", "path_list"}
    | {"guests", "active_group", "left_out_paths", "left_out_obstacle", "paths_arriving", "grown_from", "is_new"}
)
"""The fields of `MapDetail` whose change alone causes no event. Any other field counts. Of `path_list`, the failed paths still count."""
_event_fields = attrgetter(*(name for name in MapDetail.__struct_fields__ if name not in IGNORED_FIELDS))
_ABSENT = EffectiveCell(CellState.ABSENT, (), None)


def group_cell_changes(changes: RowPairs) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the kind, the node and the sorted ids of each group of cells that produce the same events."""
    groups: dict[tuple[str, str, Hashable], list[str]] = defaultdict(list)
    for kind, names in _rows_changed_alike(changes):
        before, after = changes[kind, names[0]]
        old_cells, new_cells = before.nodes if before else {}, after.nodes if after else {}
        for node in new_cells | old_cells:
            old, new = old_cells.get(node, _ABSENT), new_cells.get(node, _ABSENT)
            if old == new:
                continue
            if not _has_same_content(old.cell, new.cell):
                groups[kind, node, _change_key(old, new) if kind == MULTIPATH_MAP else names[0]] += names
            elif (old.state, old.reasons) != (new.state, new.reasons):
                for name in names:  # the events depend on whether each cell was reported again
                    old, new = (row.nodes[node] for row in changes[kind, name] if row)
                    groups[kind, node, _change_key(old, new)].append(name)
    for (kind, node, _), names in groups.items():
        yield kind, node, sorted(names)


def _rows_changed_alike(changes: RowPairs) -> Iterable[tuple[str, list[str]]]:
    """Group the LUNs that kept their inventories by their old and new layout. Any other row is a group of its own."""
    groups: dict[tuple[str, Hashable], list[str]] = defaultdict(list)
    for (kind, name), (before, after) in changes.items():
        if kind == MULTIPATH_MAP and before and after and _keeps_inventories(before, after):
            groups[kind, (layout_of(before), layout_of(after))].append(name)
        else:
            groups[kind, name].append(name)
    return [(kind, names) for (kind, _), names in groups.items()]


def _keeps_inventories(before: Row, after: Row) -> bool:
    return layout_of(before).reporting_nodes == layout_of(after).reporting_nodes and inventories_of(before) == inventories_of(after)


def _has_same_content(before: CellView | None, after: CellView | None) -> bool:
    """Return whether two cells of a map differ at most in their devices and times."""
    if not isinstance(before, MapCell) or not isinstance(after, MapCell):
        return False
    return before.situation is after.situation and before.inventory is after.inventory


def _change_key(old: EffectiveCell, new: EffectiveCell) -> Hashable:
    """Return everything that decides which events the change of a map produces."""
    before, after = old.cell, new.cell
    verdicts = (old.state, old.reasons, new.state, new.reasons)
    if not isinstance(before, MapCell) or not isinstance(after, MapCell):
        return verdicts, before is None, after is None
    if before.inventory is after.inventory:
        return verdicts, before.situation, after.situation, before == after
    if before.inventory.target != after.inventory.target:
        return after.id  # the paths of the two situations cannot be compared
    # The inventory matters only for whether anything but the freshness of the node has changed.
    is_same = CellState.UNKNOWN in (old.state, new.state) and same_event_fields(before, after)
    return verdicts, before.situation, after.situation, "new inventory", is_same


def same_event_fields(old: CellView | None, new: CellView | None) -> bool:
    """Return whether two cells are equal, or are known cells of a map that agree in everything that events report."""
    if old == new:
        return True
    if old is None or new is None or new.kind != MULTIPATH_MAP or (old.state, old.reasons) != (new.state, new.reasons):
        return False
    # While paths are being learned, their number is compared with the other nodes' numbers.
    if new.state == CellState.UNKNOWN or PATHS_NOT_LEARNED in new.reasons:
        return False
    before, after = old.read(MapDetail), new.read(MapDetail)
    same_failures = set(before.path_ids(PathClass.FAILED)) == set(after.path_ids(PathClass.FAILED))
    return same_failures and _event_fields(before) == _event_fields(after)
