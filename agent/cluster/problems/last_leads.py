"""The problems in the last reports of the nodes that do not report, as far as the IDs of the other nodes' problems depend on them.

Equal findings of several nodes are one problem, whose ID has the first of its LUNs and nodes. That node may fall silent, which must not
change the ID. These findings are therefore grouped with the current ones, but are neither shown nor counted.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from msgspec.structs import replace as replace_fields

from agent.cluster.diagnosis.accepted_setups import Setups
from agent.cluster.diagnosis.cluster import Evidence, host_findings, resource_findings
from agent.cluster.diagnosis.grouped.attribution import attribute
from agent.cluster.diagnosis.grouped.group import restricted_to
from agent.cluster.diagnosis.outages import NO_OUTAGES, Outages, Rows
from agent.cluster.problems.sources import Contribution
from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.graph import San
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.change_tracking import RowKey
from agent.cluster.view.matrix.rows import ROW_KINDS
from agent.cluster.view.san.outages import build_outages
from store.codes.finding import Finding, Note
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import CellState, Freshness


class LastLeads:
    """The source of `Evidence.last_leads`. `notes_of` returns the notes in a node's last report."""

    def __init__(self, view: ClusterView, notes_of: Callable[[str], Sequence[Note]]) -> None:
        self._view = view
        self._notes_of = notes_of
        self._inputs: object = None
        self._leads: Sequence[Finding] = ()

    def find(self, evidence: Evidence, contributions: Sequence[Contribution]) -> Sequence[Finding]:
        """Return the findings that would name problems on the silent nodes if their last reports were current."""
        view = self._view
        excluded = view.excluded_nodes()
        silent = [name for name, freshness in evidence.reporters.items() if freshness is not Freshness.FRESH and name not in excluded]
        if not silent:
            self._inputs = None
            return ()
        san = view.san() if view.san_index.has_down_paths() else None
        inputs = ({name: view.entries(name) for name in silent}, view.config, san, evidence.last_findings)
        if inputs != self._inputs:
            self._inputs = inputs
            self._leads = self._diagnose(evidence, contributions, silent, san)
        return self._leads

    def _diagnose(self, evidence: Evidence, contributions: Sequence[Contribution], silent: Sequence[str], san: San | None) -> list[Finding]:
        keys = sorted({key for name in silent for key in self._troubled_rows(name)})
        rows = self._view.matrix.rows_as_last_reported(silent, keys)
        setups = Setups.union(contribution.last_accepted(rows) for contribution in contributions)
        last = replace(
            evidence,
            rows={kind: setups.rows(by_id) for kind, by_id in rows.items()},
            reporters={},
            notes={name: self._notes_of(name) for name in silent},
            contributed=evidence.last_findings,
            outages=self._outages(san, silent, rows) if san is not None and keys else NO_OUTAGES,
            direct={},
            san_errors=(),
        )
        findings = restricted_to(set(silent), [*host_findings(last), *resource_findings(last)])
        general = [item for item in evidence.last_findings if not item.ids]
        return [lead for group in attribute(findings, general, last.outages, last.storages_on, rows=last.rows) for lead in group.leads]

    def _troubled_rows(self, node: str) -> Iterator[RowKey]:
        for situation, wwids in self._view.maps(node).groups.items():
            if situation.fields.reasons or situation.detail.flags:
                yield from ((MULTIPATH_MAP, wwid) for wwid in wwids)
        for kind in set(ROW_KINDS) - {MULTIPATH_MAP}:
            for name, cell in self._view.cells_of(node, kind).items():
                if cell.reasons or cell.state != CellState.HEALTHY:
                    yield kind, name

    def _outages(self, san: San, silent: Sequence[str], rows: Rows) -> Outages:
        """Return the outages with the silent nodes. A finding that one of them explains names no problem."""
        nodes = (replace_fields(node, freshness=Freshness.FRESH) if node.name in silent else node for node in san.nodes.values())
        whole = San(nodes, san.labels, san, san.confirmed)
        in_maintenance = list(self._view.san_outages.parts_in_maintenance().values())
        return build_outages(whole, find_causes(whole, in_maintenance=in_maintenance), in_maintenance, rows)
