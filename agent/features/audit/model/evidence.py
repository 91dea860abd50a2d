"""The input of all checks of the audit."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from agent.cluster.diagnosis.file_owners import FileOwners, owner_warning
from agent.cluster.san.caveats import Caveat, caveat
from agent.cluster.san.graph import San
from agent.cluster.san.paths import SanNode
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.queries.file_owners import reported_owners
from agent.cluster.view.queries.unmapped_luns import UnmappedLuns
from agent.cluster.view.reported_cells import ReportedCells
from agent.cluster.view.san.index import san_of_cells
from agent.features.audit.model import steps
from agent.features.audit.model.namespaces import NodeNamespaces
from agent.responses.audit import AuditCureJson
from apply.cells.audit.facts import FactsT, Reading, read_facts
from store.codes.advice import Advice, steps_json
from store.codes.finding import Finding
from store.codes.maps import DETACHING
from store.document import Options
from store.health.cells import AUDIT_FACTS

MAPS_UNKNOWN = "maps-unknown"
"""The code of each of the `map_gaps`."""
_DAEMON_STATES = {
    "not-installed": caveat(MAPS_UNKNOWN, "multipath-tools is not installed", "If the host has SCSI LUNs, install multipath-tools"),
    "down": caveat(MAPS_UNKNOWN, "multipathd is not running", "Start multipathd, unless it was stopped on purpose"),
}
_NO_ANSWER = caveat(
    MAPS_UNKNOWN,
    "multipathd does not answer, or refuses this user",
    "Check `systemctl status multipathd` <place:on that node>, and run Pathmesh as root",
)


@dataclass(frozen=True, eq=False)
class AuditEvidence:
    """The reports of all nodes, or those of one host without an agent."""

    cells: ReportedCells
    nodes: Sequence[str]
    """The sorted nodes to check: those with a current report, outside maintenance."""
    skipped: Mapping[str, Caveat] = field(default_factory=dict)
    """The other nodes, each with the reason why it is not checked."""
    config: ConfigView | None = None
    """The cluster's configuration, or None for `pathmesh audit --local`."""
    name_of: Callable[[str], str] = str
    """Returns the display name of a LUN."""
    problems: Sequence[Finding] = ()
    """The diagnosed problems of the hosts that no other check reports."""
    label_ports: Callable[[str], str] = str
    """Adds the names of ports to a text of the report. Checks do not use it, so that a new name changes no warning's ID."""
    cluster_san: Callable[[], San] | None = None
    """Returns the agent's snapshot of the SAN, which has the labels and need not be built again."""
    accepted: Mapping[str, Options] | None = None
    """The acceptances that no repair has ended. By default, all in `config` count."""
    _readings: dict[tuple[str, str], Reading[Any]] = field(default_factory=dict, init=False)

    @cached_property
    def san(self) -> San:
        """The SAN that the reports describe."""
        return self.cluster_san() if self.cluster_san is not None else san_of_cells(self.cells)

    @property
    def san_nodes(self) -> list[SanNode]:
        """The paths and ports of the nodes to check."""
        return [self.san.nodes[node] for node in self.nodes if node in self.san.nodes]

    @cached_property
    def map_gaps(self) -> Mapping[str, Caveat]:
        """The nodes whose maps are not all known, each with the reason."""
        gaps = {}
        for node in self.nodes:
            facts = self.cells.node_facts(node)
            if facts.daemon != "running":
                gaps[node] = _DAEMON_STATES.get(facts.daemon, _NO_ANSWER)
            elif facts.omits_maps or not self.cells.maps(node).complete:
                gaps[node] = caveat(MAPS_UNKNOWN, "the node does not report all of its maps", steps.REMOVE_UNNEEDED)
        return gaps

    def lacks_tools(self, node: str) -> bool:
        """Return whether multipath-tools is known not to be installed on a node."""
        return self.cells.node_facts(node).daemon == "not-installed"

    @cached_property
    def mapped(self) -> Mapping[str, set[str]]:
        """The WWIDs of each checked node's maps, including those whose state is unknown, and without those that are being detached."""
        mapped: dict[str, set[str]] = {node: set() for node in self.nodes}
        for node in self.nodes:
            for situation, wwids in self.cells.maps(node).groups.items():
                if situation.fields.state != "missing" and DETACHING not in situation.fields.reasons:
                    mapped[node].update(wwids)
        return mapped

    @cached_property
    def without_map(self) -> UnmappedLuns:
        """The SAN LUNs to which the nodes have paths and no map."""
        return UnmappedLuns(self.cells, self.config, self.skipped)

    @cached_property
    def namespaces(self) -> Mapping[str, NodeNamespaces]:
        """The native NVMe namespaces of each checked node."""
        return {node: NodeNamespaces(self.cells, node) for node in self.nodes}

    @cached_property
    def file_owners(self) -> FileOwners:
        """The owners of the checked nodes' files."""
        return reported_owners(self.cells, self.nodes)

    def with_owners(self, cure: Advice, finding: str, nodes: Iterable[str]) -> Advice:
        """Return the cure for a finding on these nodes, preceded by the owner of each file that it edits."""
        return Advice.of(owner_warning(cure.text, finding, nodes, self.file_owners), cure)

    def cure_json(self, cure: Advice, finding: str, nodes: Iterable[str]) -> AuditCureJson:
        """Return the result of `with_owners` as a response has it."""
        advice = self.with_owners(cure, finding, nodes)
        return {"cure": advice.text, "steps": steps_json(advice)}

    def reading(self, node: str, facts_type: type[FactsT]) -> Reading[FactsT]:
        """Return a node's facts of one subject, with the reason if they are missing or out of date."""
        key = (node, facts_type.SUBJECT)
        if key not in self._readings:
            self._readings[key] = read_facts(self.cells.cell(node, AUDIT_FACTS, facts_type.SUBJECT), facts_type)
        return self._readings[key]

    def facts(self, facts_type: type[FactsT]) -> dict[str, FactsT]:
        """Return the facts of each checked node that has them. `Check.needs` reports the other nodes."""
        readings = {node: self.reading(node, facts_type) for node in self.nodes}
        return {node: reading.facts for node, reading in readings.items() if reading.facts is not None}
