"""The refusal of a write that takes a name from a map while a guest's configuration has it. `apply.volumes.names.guests` has the rule.

Only a node that manages its host and would change the name counts. A silent node keeps the name itself, so it does not block the write.
"""

from collections.abc import Collection, Iterator

from agent.cluster.view.reported_cells import ReportedCells
from agent.edits.renames import NameChange, Renames, map_name, name_facts
from apply.cells.audit.facts import read_facts
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.multipath_map import MapDetail
from apply.config.message_aliases import section_finding
from apply.volumes.names.guests import GuestDisk, describe_disks, replacement_step
from apply.volumes.names.model import Rename
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.document import WWID_PREFIX
from store.health.cells import AUDIT_FACTS
from store.shell import shell_command


class NodeGuests:
    """The names that the guests of one node use, according to its last report."""

    def __init__(self, cells: ReportedCells, node: str) -> None:
        facts = read_facts(cells.cell(node, AUDIT_FACTS, NameFacts.SUBJECT), NameFacts).facts or NameFacts()
        self._used: dict[str, list[UsedName]] = {}
        for used in facts.names:
            for name in used.map_names:
                self._used.setdefault(name, []).append(used)

    def disks(self, name: str) -> list[GuestDisk]:
        """Return the guests' disks that have the name of a LUN's map."""
        return [GuestDisk(guest, f"/dev/mapper/{used.name}") for used in self._used.get(name, ()) for guest in used.guests or ()]


def takes_a_name(renames: Renames, cells: ReportedCells) -> bool:
    """Return whether a map may lose its name on a node that manages its host."""
    nodes = _managing(renames, cells)
    return any(_present_name(renames, change, node) not in ("", change.new) for node in nodes for change in renames.changes)


def nodes_losing_a_name(renames: Renames, cells: ReportedCells) -> set[str]:
    """Return the nodes that would rename or remove a map, whether or not its name is used."""
    renames = renames.with_local_names(cells)
    return {node for node in _managing(renames, cells) if any(_renames_on(node, renames, cells))}


def guest_errors(renames: Renames, cells: ReportedCells, fresh: Collection[str]) -> list[Finding]:
    """Return an error for each LUN and node on which a guest would lose its disk. `fresh` are the nodes that are not silent."""
    errors = []
    renames = renames.with_local_names(cells)
    for node in _managing(renames, cells):
        if node not in fresh:
            continue
        guests = NodeGuests(cells, node)
        for rename in _renames_on(node, renames, cells):
            if disks := guests.disks(rename.old):
                message = "the map must keep the name {map!r}, because on {node}, {reason}"
                hint = replacement_step(rename, disks)
                if not rename.new:
                    retire = shell_command("pathmesh", "lun", "retire", rename.wwid, "--dead", "--dry-run")
                    hint += f". If the array has removed the LUN, see `{retire}`"
                facts = {"map": rename.old, "node": node, "reason": describe_disks(disks)}
                errors.append(
                    section_finding("guest-uses-name", WWID_PREFIX + rename.wwid, message, "alias", hint, Severity.ERROR, **facts)
                )
    return errors


def _managing(renames: Renames, cells: ReportedCells) -> list[str]:
    return [node for node in sorted(renames.maps) if not cells.node_facts(node).monitor_only]


def _renames_on(node: str, renames: Renames, cells: ReportedCells) -> Iterator[Rename]:
    own_aliases = name_facts(cells, node).local_aliases
    for change in renames.changes:
        present = _present_name(renames, change, node)
        # The host's own files can go on naming the map of a removed LUN.
        following = renames.next_name(change, node) if change.new else own_aliases.get(change.wwid)
        if present not in ("", following):
            yield Rename(change.wwid, present, renames.next_name(change, node))


def _present_name(renames: Renames, change: NameChange, node: str) -> str:
    """Return the name of a LUN's map on a node. A map that the node has lost returns under its configured name."""
    maps = renames.maps[node]
    if name := map_name(maps, change.wwid):
        return name
    cell = maps.cells.get(change.wwid)
    return change.old if cell is not None and cell.read(MapDetail).baseline else ""
