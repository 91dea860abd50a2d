"""The prediction of what the nodes do with a write's renames, from their last reports: where they wait, and which must be refused.

Each node decides for itself (`apply.reconcile.names.keeper`), so an outdated report cannot harm a node that has that rule.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property

from agent.cluster.view.queries.too_old import refuse_if_too_old
from agent.cluster.view.queries.unapplied import apply_detail, postponed_removals
from agent.cluster.view.reported_cells import ReportedCells
from agent.edits.names.guests import NodeGuests, nodes_losing_a_name
from agent.edits.renames import NameChange, Renames, configured_name, map_name, name_facts
from apply.cells.map_names import KeptName, MapNameFacts
from apply.cells.multipath_map import MapDetail
from apply.config.message_aliases import section_finding
from apply.volumes.names.filters import filter_obstacle
from apply.volumes.names.guests import guest_obstacle
from apply.volumes.names.md_members import md_obstacle
from apply.volumes.names.model import Blocker, Rename, step_for_tools
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.codes.host import NAME_KEPT
from store.codes.table import hint_for
from store.document import WWID_PREFIX, Document
from store.errors import abbreviate_list

_MAX_LISTED = 8
_MAX_STEPS = 4


class _Node:
    """The report of one node that manages its host."""

    def __init__(self, name: str, renames: Renames, cells: ReportedCells) -> None:
        self.name = name
        self.maps = renames.maps[name]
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

    @cached_property
    def _guests(self) -> NodeGuests:
        return NodeGuests(self._cells, self.name)

    def guest_obstacle(self, rename: Rename) -> Blocker | None:
        """Return why the node keeps a name for its guests, or None."""
        disks = self._guests.disks(rename.old)
        return guest_obstacle(rename, disks) if disks else None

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

    def obstacles(self, wwid: str, new_name: str) -> list[Blocker]:
        """Return why a map would not get a new name. An empty step stands for the general advice."""
        rename = Rename(wwid, map_name(self.maps, wwid), new_name)
        by_md = md_obstacle(rename, self._facts.md_listings.get(wwid, ()))
        obstacles = [obstacle for obstacle in (self.guest_obstacle(rename), by_md, self._filter_obstacle(rename)) if obstacle]
        kept = self.kept.get(wwid) if wwid not in self._facts.obstacles else None
        # The step of a kept name is for an earlier rename, and the facts are newer.
        if not (kept and kept.step) and (reason := self.obstacle(wwid)):
            obstacles.insert(0, Blocker(reason, step_for_tools((self._facts.cluster_tools or {}).get(wwid, ()))))
        return obstacles

    def why_name_stays(self, rename: Rename) -> str:
        """Return why a map would not release its name to another LUN, or an empty string."""
        wwid = rename.wwid
        if reason := self.obstacle(wwid):
            return reason
        if rename.new in ("", wwid) and self._facts.local_aliases.get(wwid) == rename.old:
            return "the host's own multipath files have that alias"
        if rename.new and (obstacles := self.obstacles(wwid, rename.new)):
            return "; ".join(obstacle.reason for obstacle in obstacles)
        if rename.is_removal and self.uses(wwid):
            return f"it is in use ({abbreviate_list(self.uses(wwid), 3)})"
        if obstacle := self.guest_obstacle(rename) or md_obstacle(rename, self._facts.md_listings.get(wwid, ())):
            return obstacle.reason
        # The node's own verdict also covers the reasons that no fact shows, such as a unit that is bound to the map.
        postponed = postponed_removals(self._cells, self.name).get(wwid) if rename.is_removal else None
        return f"the node reports: {postponed.message}" if postponed else ""

    def _filter_obstacle(self, rename: Rename) -> Blocker | None:
        if self._facts.filters is None:
            return None
        try:
            return filter_obstacle(self._facts.filters, rename, self._facts.filtered.get(rename.wwid, ()))
        except ValueError:  # a pattern that only a later version can read
            return None


def moves_a_name(renames: Renames, cells: ReportedCells) -> bool:
    """Return whether a LUN gets a name that another one has on any node."""
    return any(_moves(renames, cells))


def rename_errors(renames: Renames, cells: ReportedCells, after: Document) -> list[Finding]:
    """Return the errors that forbid a write. `after` is the configuration that it would leave."""
    errors = []
    for change, node, holder in _moves(renames, cells):
        next_name = configured_name(holder, after.get(WWID_PREFIX + holder))
        if reason := node.why_name_stays(Rename(holder, change.new, next_name, is_quick=not next_name)):
            message = "the name {alias!r} would mean two disks: on {node}, the map of {other_lun} keeps it, because {reason}"
            hint = f"Choose another alias, or first rename or remove the old LUN and wait until {node.name} has released the name"
            facts = {"alias": change.new, "node": node.name, "other_lun": holder, "reason": reason}
            errors.append(finding_at("name-still-used", WWID_PREFIX + change.wwid, message, "alias", hint, Severity.ERROR, **facts))
    return errors


def check_none_too_old(renames: Renames, cells: ReportedCells, members: Collection[str]) -> None:
    """Raise `UsageError` if a member that is too old would take a name from a map, by a rename or by the removal of its LUN."""
    refuse_if_too_old(cells, nodes_losing_a_name(renames, cells).intersection(members), "rename a map")


def rename_warnings(renames: Renames, cells: ReportedCells) -> Iterator[Finding]:
    """Yield a warning for each LUN whose rename waits somewhere."""
    waiting: dict[str, list[str]] = {}
    kept: dict[str, str] = {}
    steps: dict[str, dict[str, list[str]]] = {}
    for change, node in _renamed_maps(renames, cells):
        if obstacles := node.obstacles(change.wwid, renames.next_name(change, node.name)):
            reasons = "; ".join(obstacle.reason for obstacle in obstacles)
            kept[change.wwid] = map_name(node.maps, change.wwid)
            waiting.setdefault(change.wwid, []).append(f"{node.name} keeps the name {kept[change.wwid]!r} ({reasons})")
            for obstacle in obstacles:
                steps.setdefault(change.wwid, {}).setdefault(obstacle.step, []).append(node.name)
    for wwid, places in waiting.items():
        message = "the rename will wait: {reasons}"
        hint, listed = _joined_steps(steps[wwid]), abbreviate_list(places, _MAX_LISTED)
        yield section_finding("rename-waits", WWID_PREFIX + wwid, message, "alias", hint, map=kept[wwid], reasons=listed)


def _joined_steps(nodes_by_step: Mapping[str, Sequence[str]]) -> str:
    steps = {step or hint_for(NAME_KEPT): nodes for step, nodes in nodes_by_step.items()}
    if len(steps) == 1:
        return next(iter(steps))
    return ". ".join([f"For {abbreviate_list(nodes, _MAX_LISTED)}: {step}" for step, nodes in steps.items()][:_MAX_STEPS])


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
