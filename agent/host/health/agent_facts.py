"""The agent's own part of the cell with a node's facts. The health collector supplies the part about multipathd."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from agent import __version__
from apply.cells.node_facts import NodeFacts
from apply.cells.published_finding import publish_notes
from apply.host.distribution import host_distribution
from store.codes.finding import Note
from store.health.cells import Cell


class AgentFacts(NamedTuple):
    """The facts that the agent adds. `NodeFacts` describes them."""

    notes: Sequence[Note]
    level: int
    monitor_only: bool
    asks_for_paths: bool
    initiators: Sequence[str]
    keeps_find_multipaths: bool
    backports: frozenset[str] | None
    check_interval: int | None
    clock_corrected_by: int
    crashes: int
    duplicate_peers: Sequence[str] = ()


class FactsCellCache:
    """The detail of the last extended cell. While its inputs are equal, it stays the same object, which lets later steps skip it."""

    def __init__(self) -> None:
        self._inputs: tuple[object, AgentFacts] | None = None
        self._detail: dict[str, Any] = {}

    def extend(self, cell: Cell, agent: AgentFacts, wall: float) -> Cell:
        """Return the collector's facts cell with the agent's facts, as observed at `wall`."""
        inputs = (cell.detail, agent)
        if inputs != self._inputs:
            self._detail = _extended(cell.read(NodeFacts), agent).to_plain()
            self._inputs = inputs
        return replace(cell, detail=self._detail, observed_at=wall)


def _extended(facts: NodeFacts, agent: AgentFacts) -> NodeFacts:
    notes, note_values = publish_notes([*facts.notes, *agent.notes])
    return replace(
        facts,
        notes=notes,
        note_values=note_values,
        level=agent.level,
        version=__version__,
        asks_for_paths=agent.asks_for_paths or UNSET,
        initiators=agent.initiators or UNSET,
        keeps_find_multipaths=agent.keeps_find_multipaths or UNSET,
        mode="monitor" if agent.monitor_only else UNSET,
        distribution=host_distribution().value,
        backports=UNSET if agent.backports is None else sorted(agent.backports),
        check_interval=agent.check_interval or UNSET,
        clock_corrected_by=agent.clock_corrected_by or UNSET,
        crashes=agent.crashes or UNSET,
        duplicate_peers=agent.duplicate_peers or UNSET,
    )
