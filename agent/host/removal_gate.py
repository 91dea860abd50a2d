"""The safety gate for removals from the host and for writes to shared LUNs. Neither may result from incomplete knowledge."""

from agent.base.statedir.applied_clock import AppliedClock
from agent.cluster.view.config_view import ConfigView
from gossip.engine import Engine
from store.codes.cluster import CONFIG_BEHIND, FROZEN, LEFT, LEVEL_ABOVE
from store.codes.finding import Finding
from store.codes.revocation import EDITS_DAMAGED
from store.replica import feature_level
from store.replica.auth.members import MemberState
from store.replica.clocks import dominates


class RemovalGate:
    """Checks of whether this node's configuration is complete. `applied_clock` is the clock that its host last applied."""

    def __init__(self, engine: Engine, applied_clock: AppliedClock) -> None:
        self._engine = engine
        self._applied_clock = applied_clock

    def hold_reason(self) -> Finding | None:
        """Return why the host must stay unchanged regardless of the configuration, or None if it may be changed."""
        engine = self._engine
        if engine.member is not None and engine.member.state is MemberState.LEFT:
            return Finding(LEFT, "this node has left the cluster, so the host is left unchanged")
        if engine.damaged:
            return Finding(
                EDITS_DAMAGED, "changes on this node's disk are damaged, so the host is left unchanged until they are fetched again"
            )
        if engine.config_behind:
            message = "the configuration contains changes that require a newer Pathmesh version, so the host is left unchanged"
            return Finding(CONFIG_BEHIND, message)
        if (present := engine.replica.registers.level) > feature_level.MAX_LEVEL:
            message = f"the cluster is at feature level {present} and this version supports up to {feature_level.MAX_LEVEL}"
            message += ", so the host is left unchanged"
            return Finding(LEVEL_ABOVE, message)
        if engine.frozen:
            keys = ", ".join(sorted(engine.frozen)[:5])
            message = (
                f"{len(engine.frozen)} sections ({keys}) differ from another node and cannot be repaired, so the host is left unchanged"
            )
            return Finding(FROZEN, message)
        return None

    def is_caught_up(self, config: ConfigView) -> bool:
        """Return whether this node has all edits that its peers can supply.

        All of these conditions must hold:

        - The node is an active member.
        - Since it started, it has caught up with a peer, or it is alone in the cluster. A restored database may omit members, so
          the members that the node remembers count too.
        - Its state is not the suspect side of a divergence.

        This is enough for a task, which names its LUN. An apply removes whatever the configuration lacks, and needs `may_remove`.
        """
        engine = self._engine
        remembered = engine.identity.bootstrap if engine.identity.restored else ()
        alone = len(config.members) <= 1 and all(member.name == engine.identity.name for member in remembered)
        return engine.member is not None and engine.member.active and not engine.in_doubt and (alone or engine.caught_up)

    async def record_tasks_resumed(self) -> None:
        """Record that a restored node runs tasks again. This permits no removal by an apply. Raises PathmeshError."""
        await self._applied_clock.record_tasks_resumed()

    async def may_remove(self, config: ConfigView, *, explicit: bool = False) -> bool:
        """Return whether this node may remove something from its host: it has caught up, and has every edit of its last apply.

        If no remaining node can supply the missing edits, an admin must waive them (`explicit`): with `--allow-removals`,
        or with an `apply --now` that has nothing to leave out.
        """
        if not self.is_caught_up(config):
            return False
        if explicit:
            await self._applied_clock.accept_loss(config.clock)
        return not await self.waits(config)

    async def waits(self, config: ConfigView) -> bool:
        """Return whether the host may have a configuration that this node lacks, even if it has caught up."""
        return not dominates(config.clock, await self._applied_clock.read()) or await self._applied_clock.is_unknown()
