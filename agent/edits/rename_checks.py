"""The prediction of what the nodes do with a write's renames, from their last reports: where they wait, and which must be refused.

Each node decides for itself (`apply.reconcile.names.keeper`), so an outdated report cannot harm a node that has that rule.
"""

from collections.abc import Iterator
from functools import cached_property

from agent.cluster.view.queries.unapplied import apply_detail
from agent.cluster.view.reported_cells import ReportedCells
from agent.edits.renames import NameChange, Renames, configured_name, map_name, name_facts
from apply.cells.map_names import KeptName, MapNameFacts
from apply.cells.multipath_map import MapDetail
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.host import NAME_KEPT
from store.codes.table import hint_for
from store.document import WWID_PREFIX, Document
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS

_MAX_LISTED = 8


class _Node:
    """The report of one node that manages its host."""

    def __init__(self, name: str, renames: Renames, cells: ReportedCells) -> None:
        self.name = name
        self.maps = renames.maps[name]
        self.is_older = cells.cell(name, AUDIT_FACTS, MapNameFacts.SUBJECT) is None
        self._cells = cells

    @cached_property
    def kept(self) -> dict[str, KeptName]:
        """The names that the node keeps already, by WWID."""
        return {item.wwid: item for item in apply_detail(self._cells, self.name).kept or ()}

    @cached_property
    def holders(self) -> dict[str, str]:
        """The LUN that has each name."""
        return {map_name(self.maps, wwid): wwid for wwid in self.maps.cells} | {item.name: wwid for wwid, item in self.kept.items()}

    @cached_property
    def _facts(self) -> MapNameFacts:
        return name_facts(self._cells, self.name)

    def uses(self, wwid: str) -> list[str]:
        """Return the users of a map in the form of `apply.volumes.usage`."""
        cell = self.maps.cells.get(wwid)
        return list(cell.read(MapDetail).used_by or ()) if cell is not None else []

    def obstacle(self, wwid: str) -> str:
        """Return why a map must keep its name, or an empty string."""
        if reason := self._facts.obstacles.get(wwid):
            return reason
        if wwid in self.kept:
            return self.kept[wwid].reason
        return next((f"it is mounted on {use.removeprefix('mount:')}" for use in self.uses(wwid) if use.startswith("mount:")), "")


def moves_a_name(renames: Renames, cells: ReportedCells) -> bool:
    """Return whether a LUN gets a name that another one has on any node."""
    return any(_moves(renames, cells))


def rename_errors(renames: Renames, cells: ReportedCells, after: Document) -> list[Finding]:
    """Return the errors that forbid a write. `after` is the configuration that it would leave."""
    errors = []
    for change, node, holder in _moves(renames, cells):
        reason = node.obstacle(holder)
        is_configured = bool(configured_name(holder, after.get(WWID_PREFIX + holder)))
        if not reason and not is_configured and node.uses(holder):
            reason = f"it is in use ({abbreviate_list(node.uses(holder), 3)})"
        if reason:
            message = f"the name {change.new!r} would mean two disks: on {node.name}, the map of {holder} keeps it, because {reason}"
            hint = f"Choose another alias, or first rename or remove the old LUN and wait until {node.name} has released the name"
            errors.append(finding_at("name-still-used", WWID_PREFIX + change.wwid, message, "alias", hint))
    for change, node in _renamed_maps(renames, cells):
        # A LUN that is added without an alias usually keeps the name from the host's own files, which an older agent does not report.
        is_certain = bool(change.old) or change.new != change.wwid
        if node.is_older and is_certain and (reason := node.obstacle(change.wwid)):
            message = f"LUN {change.wwid}: the older agent on {node.name} would rename the map although {reason}, which can end that mount"
            hint = f"Upgrade Pathmesh on {node.name}, or unmount the file system there first"
            errors.append(finding_at("rename-ends-mount", WWID_PREFIX + change.wwid, message, "alias", hint))
    return errors


def rename_warnings(renames: Renames, cells: ReportedCells) -> Iterator[Finding]:
    """Yield a warning for each LUN whose rename waits somewhere, and for each that an older agent renames without a check."""
    waiting: dict[str, list[str]] = {}
    unguarded: dict[str, list[str]] = {}
    for change, node in _renamed_maps(renames, cells):
        if node.is_older:
            unguarded.setdefault(change.wwid, []).append(node.name)
        elif reason := node.obstacle(change.wwid):
            waiting.setdefault(change.wwid, []).append(f"{node.name} keeps the name {map_name(node.maps, change.wwid)!r} ({reason})")
    for wwid, places in waiting.items():
        message = f"LUN {wwid}: the rename will wait: {abbreviate_list(places, _MAX_LISTED)}"
        yield finding_at("rename-waits", WWID_PREFIX + wwid, message, "alias", hint_for(NAME_KEPT), Severity.WARNING)
    for wwid, nodes in unguarded.items():
        message = (
            f"LUN {wwid}: the older agent on {abbreviate_list(nodes, _MAX_LISTED)} renames the map immediately, "
            f"which closes an encrypted volume on it and ends any mount that the node has not reported"
        )
        yield finding_at("rename-unguarded", WWID_PREFIX + wwid, message, "alias", "Upgrade Pathmesh there first", Severity.WARNING)


def _managing_nodes(renames: Renames, cells: ReportedCells) -> Iterator[_Node]:
    return (_Node(name, renames, cells) for name in renames.maps if not cells.node_facts(name).monitor_only)


def _moves(renames: Renames, cells: ReportedCells) -> Iterator[tuple[NameChange, _Node, str]]:
    """Yield each change whose alias another LUN has on a node, with that LUN."""
    aliased = [change for change in renames.changes if change.new not in ("", change.wwid)]
    for node in _managing_nodes(renames, cells) if aliased else ():
        for change in aliased:
            holder = node.holders.get(change.new, change.wwid)
            if holder != change.wwid:
                yield change, node, holder


def _renamed_maps(renames: Renames, cells: ReportedCells) -> Iterator[tuple[NameChange, _Node]]:
    for node in _managing_nodes(renames, cells):
        for change in renames.changes:
            if change.new and map_name(node.maps, change.wwid) not in ("", renames.next_name(change, node.name)):
                yield change, node
