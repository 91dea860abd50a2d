"""The check that one name of a map means one LUN on all nodes."""

import re
from collections import defaultdict
from collections.abc import Iterator

from msgspec import UNSET

from agent.features.audit.checks.peers.compare import has_map, unchecked_maps, values_by_node, working_luns
from agent.features.audit.model import steps
from agent.features.audit.model.check import Examined, NotChecked, Result, Warn, about
from agent.features.audit.model.evidence import AuditEvidence
from apply.cells.audit.names import NameFacts
from apply.cells.audit.peers import PeerFacts
from apply.options.wwid import FRIENDLY_NAME


class _Node:
    """The names of one node's maps, and the LUNs that it sees with or without a map."""

    def __init__(self, evidence: AuditEvidence, node: str, mapped: set[str]) -> None:
        cells = evidence.cells.maps(node).cells
        self.node = node
        self.luns = {alias: wwid for wwid in mapped if (alias := cells[wwid].inventory.alias)}
        self.sees = mapped | {lun.wwid for lun in evidence.cells.visible_luns(node) if not lun.local and not lun.retired}
        self.is_held = evidence.config is not None and evidence.config.is_held(node)
        peer_facts = evidence.reading(node, PeerFacts).facts
        self._prefixes = UNSET if peer_facts is None else peer_facts.alias_prefixes
        names, error = evidence.reading(node, NameFacts)
        self._used = {used.map for used in names.names} if names is not None else set()
        self._knows_all_uses = names is not None and not names.unknown and not error

    def relies_on(self, name: str) -> bool | None:
        """Return whether an admin has chosen the name or something refers to it, or None if that is unknown."""
        if name in self._used:
            return True
        if FRIENDLY_NAME.fullmatch(name) or any(re.fullmatch(f"{re.escape(prefix)}[a-z]+", name) for prefix in self._prefixes or ()):
            return False if self._knows_all_uses else None
        # Even if `alias_prefix` is unknown, a generated name always ends in a letter.
        return None if self._prefixes is UNSET and name[-1].islower() else True


def ambiguous_names(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the names that mean different LUNs on two nodes that both see both LUNs."""
    yield from unchecked_maps(evidence)
    nodes = [_Node(evidence, node, set(mapped)) for node, mapped in values_by_node(evidence, has_map).items()]
    meanings: dict[str, dict[str, list[_Node]]] = defaultdict(lambda: defaultdict(list))
    for own in nodes:
        for name, wwid in own.luns.items():
            meanings[name][wwid].append(own)
    for own in nodes:
        examined = working_luns(evidence, own.node).intersection(own.luns.values())
        for name, wwid in sorted(own.luns.items()):
            others = [other for theirs, users in meanings[name].items() if theirs != wwid and theirs in own.sees for other in users]
            # A trial renames maps on the canaries only.
            rivals = [other for other in others if wwid in other.sees and other.is_held == own.is_held]
            reliance = {node.relies_on(name) for node in (own, *rivals)} if rivals else set()
            if True in reliance:
                yield Warn(own.node, about("the name {name} means different LUNs on these nodes", name=name), luns=[wwid], key=name)
            elif None in reliance:
                examined.discard(wwid)
                yield NotChecked(
                    own.node,
                    "the name means another LUN on another node, and it is unknown whether it is used",
                    [wwid],
                    settle=steps.SHOW_USERS,
                )
        if examined:
            yield Examined(own.node, len(examined))
