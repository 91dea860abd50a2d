"""The comparison of the settings that are in effect for a LUN on its nodes."""

from collections.abc import Iterator, Mapping

from agent.audit.check import NotChecked, Result, Warn
from agent.audit.checks.peers.compare import has_map, outliers, shared_luns, unsettled_maps, values_by_node
from agent.audit.evidence import AuditEvidence
from apply.cells.audit.peers import PeerFacts
from apply.cells.node_maps import NodeMaps


def settings_positions(facts: PeerFacts, maps: NodeMaps) -> dict[str, int | None]:
    """Return the position of each map's entry in `facts.settings`, or None if there is no entry for its array."""
    usual = {(entry.vendor, entry.product): position for position, entry in enumerate(facts.settings) if not entry.luns}
    positions = {wwid: usual.get((cell.inventory.vendor, cell.inventory.product)) for wwid, cell in maps.cells.items()}
    for position, entry in enumerate(facts.settings):
        positions.update(dict.fromkeys(entry.luns, position))
    return positions


def different_settings(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the nodes on which a setting differs from that of most nodes."""
    yield from unsettled_maps(evidence)
    facts, mapped = evidence.facts(PeerFacts), values_by_node(evidence, has_map)
    columns = {}
    for node, own in facts.items():
        positions = settings_positions(own, evidence.cells.maps(node))
        columns[node] = {wwid: positions[wwid] for wwid in mapped[node]}
        if unread := [wwid for wwid, position in columns[node].items() if position is None]:
            yield NotChecked(node, "the node has not read the settings of the map yet", unread)
    for entries, luns in shared_luns(columns):
        yield from _differences({node: facts[node].settings[position].values for node, position in entries.items()}, luns)


def _differences(settings: Mapping[str, Mapping[str, str]], luns: list[str]) -> Iterator[Warn]:
    first, *others = settings.values()
    if all(other == first for other in others):
        return
    for keyword in sorted(set[str]().union(*settings.values())):
        values = {node: own[keyword] for node, own in settings.items() if keyword in own}
        for node, usual in outliers(values):
            yield Warn(node, f'{keyword} is "{values[node]}", but "{usual}" on another node', luns=luns, key=f"{keyword}={values[node]}")
