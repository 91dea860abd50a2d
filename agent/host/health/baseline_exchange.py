"""A running node's part in the recovery of baselines, as requester and as responder. `baseline_recovery` has the protocol."""

import time
from collections.abc import Iterable

from agent.cluster.view.cluster_view import ClusterView
from agent.host.health.baseline_recovery import BaselineRecovery, BaselineResponder, offered_baselines
from apply.health.collect import HealthCollector
from gossip.engine import Engine
from store.health.cells import Cell
from store.kv import Records


class BaselineExchange:
    """Both sides of the recovery on the node `name`. The poll loop drives them, and publishes the request and the offers."""

    def __init__(self, name: str, engine: Engine, view: ClusterView, collector: HealthCollector, records: Records) -> None:
        self._name = name
        self._engine = engine
        self._view = view
        self._collector = collector
        self._responder = BaselineResponder()
        self._recovery = BaselineRecovery(records, collector.adopt, time.monotonic)

    @property
    def is_asking(self) -> bool:
        """Whether this node asks its peers for its baselines."""
        return self._recovery.asking

    async def recover(self) -> None:
        """Ask the peers for this node's baselines if they may have been lost."""
        if self._recovery.done:
            return
        engine = self._engine
        caught_up = engine.member is not None and engine.member.active and engine.caught_up
        alone = engine.member is not None and len(self._view.config.members) <= 1
        await self._recovery.step(
            lost=engine.identity.restored or await self._collector.has_lost_baselines(),
            alone=alone,
            caught_up=caught_up,
            offers=lambda: offered_baselines(engine.health.streams, self._name),
        )

    def is_asked_by(self, peers: Iterable[str]) -> bool:
        """Track new incarnations of these peers, and return whether one of them asks for baselines that this node has."""
        return self._responder.update(self._engine.health.streams, self._name, peers)

    def offers(self) -> list[Cell]:
        """Return the cells that offer baselines to peers that lost their database."""
        streams = self._engine.health.streams
        self._responder.update(streams, self._name, streams.keys())
        self._responder.retain_members(self._engine.replica.registry.by_name.keys())
        if not self._responder.pending:
            return []
        return self._responder.offers(streams, self._name, self._view.fresh_nodes(), time.time())
