"""The names in /dev/mapper that a write takes from a LUN or gives to one, and the warnings about the guests and files that use them."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.audit.facts import read_facts
from apply.cells.audit.names import NameFacts
from apply.cells.map_names import MapNameFacts
from apply.cells.node_maps import NodeMaps
from apply.config.message_aliases import section_finding
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import WWID_PREFIX, Changes, Document, Options
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS

_MAX_USERS_LISTED, _MAX_NODES_LISTED = 50, 8


class NameChange(NamedTuple):
    """A LUN's configured name before and after a write. A name is empty if the LUN is not configured, or is disabled."""

    wwid: str
    old: str
    new: str


class Renames(NamedTuple):
    """The changed names of one write. `maps` has each node's maps from before the write, which a node may apply at any moment."""

    changes: Sequence[NameChange] = ()
    maps: Mapping[str, NodeMaps] = {}
    local_aliases: Mapping[str, Mapping[str, str]] = {}
    """The aliases in each node's own files, by WWID."""
    generated: Mapping[str, Mapping[str, str]] = {}
    """Each node's `MapNameFacts.generated`."""
    refreshed: Collection[str] | None = None
    """The nodes that have read their facts again for this write, or None if they were not asked."""

    def with_local_names(self, cells: ReportedCells) -> "Renames":
        """Return a copy that knows which names take over where the write leaves a LUN without an alias."""
        if all(change.new != change.wwid for change in self.changes):
            return self
        facts = {node: name_facts(cells, node) for node in self.maps}
        managing = [node for node in facts if not cells.node_facts(node).monitor_only]
        return self._replace(
            local_aliases={node: of_node.local_aliases for node, of_node in facts.items()},
            generated={node: facts[node].generated for node in managing if facts[node].generated},
        )

    def fails_on(self, change: NameChange, node: str) -> bool:
        """Return whether multipathd would generate the LUN's name on a node, which fails the apply there."""
        return change.new == change.wwid and change.wwid in self.generated.get(node, {})

    def next_name(self, change: NameChange, node: str) -> str:
        """Return the name that the LUN's map is to have on a node."""
        if self.fails_on(change, node):
            return map_name(self.maps[node], change.wwid)
        return self.local_aliases.get(node, {}).get(change.wwid, change.new) if change.new == change.wwid else change.new

    def leaves_all_names(self, change: NameChange) -> bool:
        """Return whether the LUN has maps, and each of them already has its next name."""
        names = {node: name for node, maps in self.maps.items() if (name := map_name(maps, change.wwid))}
        return bool(names) and all(name == self.next_name(change, node) for node, name in names.items())

    def lost_names(self, change: NameChange, node: str) -> set[str]:
        """Return the names that no longer lead to the LUN on a node. An unconfigured map can have another name on each node."""
        return {change.old, map_name(self.maps[node], change.wwid)} - {self.next_name(change, node), ""}

    def given_name(self, change: NameChange, node: str) -> str:
        """Return the alias that the LUN gets on a node, or an empty string. A WWID can never have meant another LUN."""
        return "" if change.new in (change.wwid, map_name(self.maps[node], change.wwid)) else change.new

    @property
    def renames_a_map(self) -> bool:
        """Whether a LUN that has a name gets another one."""
        return any(change.new and self.lost_names(change, node) for change in self.changes for node in self.maps)

    def concerns(self, node: str) -> bool:
        """Return whether a name changes on a node."""
        return any(self.lost_names(change, node) or self.given_name(change, node) for change in self.changes)


def find_renames(before: Document, changes: Changes, cells: ReportedCells) -> Renames:
    """Return the names that the changes affect. Call this before they are submitted."""
    changed = []
    for key, options in changes.items():
        if key.startswith(WWID_PREFIX):
            wwid = key.removeprefix(WWID_PREFIX)
            old, new = configured_name(wwid, before.get(key)), configured_name(wwid, options)
            if old != new:
                changed.append(NameChange(wwid, old, new))
    return Renames(sorted(changed), {node: cells.maps(node) for node in cells.node_names()}) if changed else Renames()


def name_facts(cells: ReportedCells, node: str) -> MapNameFacts:
    """Return the facts that a node last reported, or none."""
    return read_facts(cells.cell(node, AUDIT_FACTS, MapNameFacts.SUBJECT), MapNameFacts).facts or MapNameFacts()


def map_name(maps: NodeMaps, wwid: str) -> str:
    """Return the name that a LUN's map has on a node, or an empty string if there is no map."""
    cell = maps.cells.get(wwid)
    return "" if cell is None or cell.state == "missing" else cell.inventory.map_name or wwid


def configured_name(wwid: str, options: Options | None) -> str:
    """Return the name that a LUN's section gives it, or an empty string if the LUN is not configured or is disabled."""
    return "" if options is None or "disable" in options else options.get("alias", wwid)


def user_warnings(renames: Renames, facts: Mapping[str, NameFacts]) -> Iterator[Finding]:
    """Yield a warning for each LUN that loses a used name, and for each that gets one. `facts` has the reports by node."""
    users_by_node = {node: _users_by_map_name(node_facts) for node, node_facts in facts.items() if node_facts.names}
    for change in renames.changes:
        losing: dict[str, list[str]] = defaultdict(list)
        getting: dict[str, list[str]] = defaultdict(list)
        for node, users in users_by_node.items():
            for user in {user for name in renames.lost_names(change, node) for user in users.get(name, ())}:
                losing[user].append(node)
            for user in users.get(renames.given_name(change, node), ()):
                getting[user].append(node)
        key = WWID_PREFIX + change.wwid
        if losing:
            message = "these guests and files use the name that the LUN loses: {users}"
            link = f"/dev/disk/by-id/dm-uuid-mpath-{change.wwid} (for partition N, dm-uuid-partN-mpath-{change.wwid})"
            hint = f"Change them to {link}" if change.new else "Change them, or give the name to the LUN that replaces this one,"
            hint += " before the guest or the host starts again"
            yield section_finding("used-name-lost", key, message, "alias", hint, users=_describe(losing))
        if getting:
            message = "these guests and files use the name {alias}, and will get this LUN as their disk: {users}"
            hint = "If they need another disk, change them before the guest or the host starts again"
            yield section_finding("used-name-given", key, message, "alias", hint, alias=change.new, users=_describe(getting))


def local_name_warnings(renames: Renames) -> Iterator[Finding]:
    """Yield a warning for each LUN that the write leaves without an alias, and that the files of a host then name."""
    for change in renames.changes:
        failing = []
        renamed = []
        for node in sorted(renames.maps):
            name = renames.next_name(change, node)
            if renames.fails_on(change, node):
                place = renames.generated[node][change.wwid]
                failing.append(f"{node} ({place})" if place else node)
            elif name not in (change.new, map_name(renames.maps[node], change.wwid)):
                renamed.append(f"{name!r} on {node}")
        key = WWID_PREFIX + change.wwid
        if failing:
            nodes = abbreviate_list(failing, _MAX_NODES_LISTED)
            message = "without an alias, user_friendly_names names the map, so the apply will fail on {nodes}"
            hint = "Give the LUN an alias, or remove that line from the host's file"
            yield section_finding("friendly-name", key, message, "alias", hint, nodes=nodes)
        if renamed:
            message = "the host's own files then name the map: {names}"
            names = abbreviate_list(renamed, _MAX_NODES_LISTED)
            yield section_finding("alias-changed", key, message, "alias", "To use another name, set an alias", names=names)


def unchecked_notes(reasons: Mapping[str, str]) -> Iterator[Finding]:
    """Yield one note about the nodes whose guests and files are not all known. `reasons` has the reason by node."""
    nodes_by_reason = defaultdict(list)
    for node, reason in sorted(reasons.items()):
        nodes_by_reason[reason].append(node)
    if places := [f"{abbreviate_list(nodes, _MAX_NODES_LISTED)} ({reason})" for reason, nodes in nodes_by_reason.items()]:
        message = "guests and files that use a changed name were not checked on {nodes}"
        hint = "On these nodes, search the guests' configurations, /etc/fstab and /etc/crypttab for the name"
        yield finding_at("used-names-unchecked", "", message, "", hint, Severity.INFO, nodes=abbreviate_list(places, _MAX_NODES_LISTED))


def _users_by_map_name(facts: NameFacts) -> dict[str, set[str]]:
    users: dict[str, set[str]] = defaultdict(set)
    for used in facts.names:
        for name in used.map_names - {""}:
            users[name].update(used.users)
    return users


def _describe(nodes_by_user: Mapping[str, Sequence[str]]) -> str:
    users = [f"{user} on {abbreviate_list(sorted(nodes), _MAX_NODES_LISTED)}" for user, nodes in sorted(nodes_by_user.items())]
    more = f"; and {len(users) - _MAX_USERS_LISTED} more" if len(users) > _MAX_USERS_LISTED else ""
    return "; ".join(users[:_MAX_USERS_LISTED]) + more
