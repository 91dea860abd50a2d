"""The part of a health report that describes the agent and not the host's paths: its facts and its connectivity."""

import time
from collections.abc import Callable, Sequence

import msgspec

from agent.cluster.view.connectivity import Connectivity, ConnectivityFilter, connectivity_cell, observe_connectivity
from agent.host.health.agent_facts import AgentFacts, FactsCellCache
from agent.host.health.baseline_exchange import BaselineExchange
from agent.host.health.daemon_probes import DaemonProbes
from agent.host.health.duplicate_iqn import DuplicateIqnCheck
from agent.host.health.uevents import UeventWatcher
from agent.host.shared_state import HostState
from gossip.engine import Engine
from gossip.runner import boottime_ms
from store.codes.finding import Note
from store.health.cells import NODE_FACTS, Cell
from store.replica import feature_level


class AgentCells:
    """The source of the agent's part of each report. `check_notes` and `initiators` are as in `PollLoop`."""

    def __init__(
        self,
        state: HostState,
        engine: Engine,
        *,
        probes: DaemonProbes,
        baselines: BaselineExchange,
        uevents: UeventWatcher | None,
        check_notes: Callable[[], Sequence[Note]],
        initiators: DuplicateIqnCheck | None,
    ) -> None:
        self._state = state
        self._engine = engine
        self._probes = probes
        self._baselines = baselines
        self._uevents = uevents
        self._check_notes = check_notes
        self._initiators = initiators
        self._facts_cache = FactsCellCache()
        self._connectivity_filter = ConnectivityFilter()
        self._cached_connectivity_cell = connectivity_cell(self.connectivity, time.time())

    @property
    def connectivity(self) -> Connectivity:
        """The connectivity in the last report."""
        return self._connectivity_filter.connectivity

    def update_connectivity(self, now_ms: int) -> Cell:
        """Observe this node's connectivity, and return its cell."""
        before = self.connectivity
        if self._connectivity_filter.observe(observe_connectivity(self._engine, now_ms)) != before:
            self._cached_connectivity_cell = connectivity_cell(self.connectivity, time.time())
        return msgspec.structs.replace(self._cached_connectivity_cell, observed_at=time.time())

    def add_facts(self, cells: Sequence[Cell], wall: float, clock_corrected_by: int) -> list[Cell]:
        """Return the cells of a poll, with the agent's facts added to those of the collector."""
        return [self._with_agent_facts(cell, wall, clock_corrected_by) if cell.kind == NODE_FACTS else cell for cell in cells]

    def _with_agent_facts(self, facts: Cell, wall: float, clock_corrected_by: int) -> Cell:
        agent = AgentFacts(
            notes=self._notes(),
            level=feature_level.MAX_LEVEL,
            monitor_only=self._state.settings.monitor_only,
            asks_for_paths=self._baselines.is_asking,
            initiators=self._initiators.names if self._initiators is not None else (),
            keeps_find_multipaths=self._state.keeps_find_multipaths,
            backports=self._probes.backports.keywords,
            check_interval=self._probes.check_interval.seconds,
            clock_corrected_by=clock_corrected_by,
            crashes=self._state.crashes_in_loop(),
            duplicate_peers=self._duplicate_peers(),
        )
        return self._facts_cache.extend(facts, agent, wall)

    def _duplicate_peers(self) -> list[str]:
        """Return the peers that run twice. They are published because the node that sends the alerts may hear only one agent."""
        now_ms = boottime_ms()
        return sorted(peer.name for peer in self._engine.peers.values() if peer.sessions.runs_twice(now_ms))

    def _notes(self) -> list[Note]:
        notes = list(self._check_notes())
        if self._uevents is not None and self._uevents.note:
            notes.append(self._uevents.note)
        return [*notes, *self._state.extra_notes]
