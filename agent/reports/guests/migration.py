"""The check before a migration: whether all LUNs of a guest are healthy on another node.

A yes needs current and complete reports from both nodes, and these LUNs to be healthy on the target:

| LUNs                                         | otherwise |
|----------------------------------------------|-----------|
| those that the guest uses                    | no        |
| the other LUNs of their volume groups        | no        |
| those whose list of guests may omit this one | unknown   |

A guest with an image file on a LUN gets no yes, because a healthy LUN does not show that the target has the file system.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Set
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.san.graph import San
from agent.cluster.view.queries.guests import RunningGuest
from agent.reports.drift import map_differences
from agent.reports.guests.hosts import GuestHost
from agent.responses.guests import GuestTargetJson
from apply.cells.situations import split_cell
from apply.health.disk_identity import is_generic_wwid
from store.codes.entry import Severity
from store.codes.maps import NAMES_DIFFER, TRUNCATED
from store.codes.table import RISKS_DATA
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_MAP, STORAGE
from store.health.matrix import CellState, EffectiveCell, Row, read_state

SCOPE = "Not checked: local disks, other storage, networks, memory, and disks attached in the last minute."
YES, NO, UNKNOWN = "yes", "no", "unknown"


class _Veto(NamedTuple):
    """A reason against a yes, with the answer that it forces. The names of the `luns` are put before the text."""

    answer: str
    text: str
    luns: Set[str] = frozenset()
    only_if_unused: bool = False
    """Whether it does not apply to a node that already uses the LUNs."""


class MigrationCheck:
    """The answers for all guests. Each LUN is checked once per node, so that a guest costs only a few set operations."""

    def __init__(self, evidence: Evidence, san: San, hosts: Mapping[str, GuestHost], luns: Set[str] | None = None) -> None:
        """Check all LUNs, or only the `luns` that `relevant_luns` has returned for the guests in question."""
        self._evidence = evidence
        self._san = san
        self._hosts = hosts
        self._present: dict[str, set[str]] = defaultdict(set)
        self._unfit: dict[str, dict[_Veto, set[str]]] = defaultdict(lambda: defaultdict(set))
        for row in _selected(evidence.luns.by_wwid, luns):
            for node, obstacle in _check_row(row, hosts):
                self._record(node, row.id, obstacle)
        self._differing_names: dict[str, Mapping[str, str]] = {}
        for row in _selected(evidence.rows[MULTIPATH_MAP], luns):
            if names := dict(map_differences(row)).get(NAMES_DIFFER):
                self._differing_names[row.id] = names
        for error in evidence.san_errors:
            namespaces = (wwid for wwid, nqn in san.nodes[error.node].subsystems.items() if nqn in error.ids)
            self._unfit[error.node][_Veto(NO, error.template.message)].update(error.ids, namespaces)

    def healthy_on(self, guest: RunningGuest) -> list[str]:
        """Return the other nodes for which the answer is yes."""
        return [node for node in self._other_nodes(guest) if not any(self._obstacles(guest, node))]

    def targets(self, guest: RunningGuest) -> Iterator[GuestTargetJson]:
        """Yield the answer for each other node."""
        for node in self._other_nodes(guest):
            answer, reasons = YES, []
            for obstacle in self._obstacles(guest, node):
                if answer != NO:
                    answer = obstacle.answer
                names = abbreviate_list(sorted(map(self._evidence.name_of, obstacle.luns)), 3)
                reasons.append(f"{names}: {obstacle.text}" if names else obstacle.text)
            yield {"node": node, "answer": answer, "reasons": reasons}

    def are_healthy(self, luns: Set[str], node: str) -> bool:
        """Return whether all of these LUNs are known to be healthy on the node that uses them. A map in use is never removed."""
        return all(obstacle.only_if_unused for obstacle in self._unhealthy(luns, node))

    def _unhealthy(self, luns: Set[str], node: str) -> Iterator[_Veto]:
        """Yield the problems that these LUNs have on a node."""
        if missing := luns - self._present[node]:
            yield _Veto(NO, "missing", missing)
        for obstacle, unfit in self._unfit[node].items():
            if affected := luns & unfit:
                yield obstacle._replace(luns=affected)

    def _record(self, node: str, wwid: str, obstacle: _Veto | None) -> None:
        self._present[node].add(wwid)
        if obstacle is not None:
            self._unfit[node][obstacle].add(wwid)

    def _other_nodes(self, guest: RunningGuest) -> list[str]:
        return [name for name, node in self._san.nodes.items() if name != guest.node and not node.left]

    def _obstacles(self, guest: RunningGuest, node: str) -> Iterator[_Veto]:
        source, target, luns = self._hosts[guest.node], self._hosts[node], guest.luns - guest.images
        if self._san.nodes[node].maintenance:
            yield _Veto(NO, f"{node} is in maintenance")
        for doubt in (*target.doubts, *source.doubts):
            yield _Veto(UNKNOWN, doubt)
        if not self._san.nodes[node].fresh:
            return
        yield from self._unhealthy(luns, node)
        members = source.group_members(luns) | target.group_members(luns)
        for obstacle in self._unhealthy(members - luns, node):
            yield obstacle._replace(text=f"{obstacle.text} (in the same volume group)")
        for obstacle in self._unhealthy(source.unlisted - members - luns, node):
            yield _Veto(UNKNOWN, f"{obstacle.text} (possibly used by the guest)", obstacle.luns)
        if guest.images:
            yield _Veto(UNKNOWN, f"the guest has an image file on it, and the file systems of {node} are not checked", guest.images)
        if truncated := luns & source.truncated_uses:
            yield _Veto(UNKNOWN, "too many users to identify the volume group", truncated)
        for disk in guest.direct:
            yield _Veto(UNKNOWN, f"the guest uses {disk.dev} without multipath, and that name may be another disk on {node}")
        yield from self._name_obstacles(guest, node)
        yield from self._storage_obstacles(luns, guest.node, node)

    def _name_obstacles(self, guest: RunningGuest, target: str) -> Iterator[_Veto]:
        """Yield the maps that the guest may open by a name that is missing on the target, or is another LUN there."""
        for wwid in sorted(guest.maps.difference(guest.images, self._hosts[guest.node].groups_by_lun)):
            names = self._differing_names.get(wwid, {})
            here, there = names.get(guest.node), names.get(target)
            if here and there and here != there:
                yield _Veto(UNKNOWN, f"named {there} there, so the guest must not refer to /dev/mapper/{here}", {wwid})

    def _storage_obstacles(self, luns: Collection[str], source: str, target: str) -> Iterator[_Veto]:
        """Yield the storages on the LUNs that the target cannot use. It is unknown which of a LUN's storages the guest needs."""
        needed, enabled = (self._evidence.storages_on.of_luns(luns, node) for node in (source, target))
        for name in sorted(needed):
            row = self._evidence.rows[STORAGE].get(name)
            if name not in enabled:
                yield _Veto(UNKNOWN, f"storage {name} is not enabled on {target}")
            elif row is not None and target in row.nodes and row.nodes[target].state is not CellState.HEALTHY:
                yield _Veto(UNKNOWN, f"storage {name} is {row.nodes[target].state}")


def relevant_luns(guests: Iterable[RunningGuest], hosts: Mapping[str, GuestHost]) -> set[str]:
    """Return the LUNs on which the answers for these guests depend."""
    luns: set[str] = set()
    for guest in guests:
        luns.update(guest.luns, hosts[guest.node].unlisted, *(host.group_members(guest.luns) for host in hosts.values()))
    return luns


def _selected(rows: Mapping[str, Row], luns: Set[str] | None) -> list[Row]:
    return [row for wwid, row in rows.items() if luns is None or wwid in luns]


def map_state(effective: EffectiveCell) -> CellState:
    """Return the state of a map. For a map that the configuration does not ask for, return the state of its paths."""
    if effective.state is CellState.UNEXPECTED and effective.cell is not None:
        return read_state(split_cell(effective.cell).situation.detail.health or "")
    return effective.state


def _check_row(row: Row, hosts: Mapping[str, GuestHost]) -> Iterator[tuple[str, _Veto | None]]:
    """Yield each node of a row, with the reason why a guest should not use the LUN there, if any."""
    # The diagnosis does not compare with a node in maintenance, but that is the node that guests usually leave.
    cells = {node: split_cell(item.cell) for node, item in row.nodes.items() if item.cell and item.state is not CellState.UNKNOWN}
    largest = max((cell.inventory.size_bytes or 0 for cell in cells.values()), default=0)
    is_writable = any(cell.situation.detail.read_only is False for cell in cells.values())
    is_at_risk = any(not RISKS_DATA.isdisjoint(effective.reasons) for effective in row.nodes.values())
    is_at_risk |= any(item.code in RISKS_DATA for item in row.findings)
    is_generic = is_generic_wwid(row.id)
    problems = {node: item.message for item in reversed(row.findings) if item.severity is not Severity.INFO for node in item.nodes}
    for node, effective in row.nodes.items():
        state, obstacle = map_state(effective), None
        if state in (CellState.UNKNOWN, CellState.PENDING) or TRUNCATED in effective.reasons:
            obstacle = _Veto(UNKNOWN, "state unknown")
        elif is_at_risk:
            obstacle = _Veto(NO, "data at risk")
        elif state is not CellState.HEALTHY:
            obstacle = _Veto(NO, state.value)
        elif node in problems:
            obstacle = _Veto(NO, problems[node])
        elif cells[node].situation.detail.has_new_block:
            obstacle = _Veto(UNKNOWN, "a path is blocked")
        elif (cells[node].inventory.size_bytes or 0) < largest:
            obstacle = _Veto(NO, "smaller than on another node")
        elif is_writable and cells[node].situation.detail.read_only:
            obstacle = _Veto(NO, "read-only")
        elif effective.state is CellState.UNEXPECTED and not hosts[node].monitor_only:
            obstacle = _Veto(UNKNOWN, "not configured for this node, so its map may be removed", only_if_unused=True)
        elif is_generic:
            obstacle = _Veto(UNKNOWN, "the WWID is not unique, so the node may see a different disk")
        yield node, obstacle
