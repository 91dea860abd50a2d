"""Reporting and raising the cluster's feature level."""

from typing import Any

from agent.edits.writer import EditWriter
from agent.membership.admins import require_admin
from agent.membership.feature_level_preview import LevelChanges, level_changes
from agent.view.cluster_view import ClusterView
from gossip.engine import Engine
from store.errors import UsageError, abbreviate_list
from store.replica import feature_level
from store.replica.clocks import Dot


class FeatureLevels:
    """The cluster's stored feature level and the levels that its members support."""

    def __init__(self, engine: Engine, writer: EditWriter, view: ClusterView) -> None:
        self._engine = engine
        self._writer = writer
        self._view = view

    def current(self) -> int:
        """Return the cluster's stored feature level."""
        return self._engine.replica.registers.level

    def supported_levels(self) -> dict[str, int | None]:
        """Return the highest level that each active member supports, or None for a member that has not reported one."""
        levels: dict[str, int | None] = {}
        for member in self._engine.replica.registry.active:
            is_local = member.name == self._engine.identity.name
            levels[member.name] = feature_level.MAX_LEVEL if is_local else self._view.node_facts(member.name).level or None
        return levels

    def describe(self) -> dict[str, Any]:
        """Return the current level, the highest level that all members support and each member's level, as JSON."""
        supported = self.supported_levels()
        reported = [highest for highest in supported.values() if highest is not None]
        return {
            "level": self.current(),
            "highest": min(reported) if len(reported) == len(supported) and reported else self.current(),
            "members": [{"name": name, "level": highest} for name, highest in sorted(supported.items())],
        }

    async def raise_to(self, target: int, *, reason: str = "", dry_run: bool = False) -> tuple[Dot | None, LevelChanges]:
        """Raise the feature level. Older versions of Pathmesh can no longer take full part after that.

        Returns the edit (None in a dry run) and the effects of the new level.
        """
        require_admin(self._engine, "raise the level")
        current = self.current()
        if target <= current:
            raise UsageError(
                f"the cluster is at level {current} already: a level is never taken back",
                code="exists" if target == current else "bad-level",
            )
        missing = feature_level.members_below_level(target, self.supported_levels())
        if missing:
            raise UsageError(
                f"level {target} is not spoken by {abbreviate_list(missing, 20)}",
                code="level-not-spoken",
                hint="upgrade them first; retire those that are gone for good",
            )
        changes = level_changes(target, self._engine.replica.registers, self._view, self._writer.hosts)
        value = {feature_level.LEVEL_KEY: feature_level.level_value(target)}
        return await self._writer.record(value, reason=reason or f"level {target}", dry_run=dry_run), changes
