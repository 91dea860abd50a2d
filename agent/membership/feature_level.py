"""The cluster's feature level as operators see and raise it."""

from typing import Any

from agent.edits.writer import Writer
from agent.membership.admins import require_admin
from agent.membership.feature_level_preview import LevelChanges, level_changes
from agent.view.cluster_view import Picture
from gossip.engine import Engine
from store.errors import UsageError, listed
from store.replica import feature_level
from store.replica.clocks import Dot


class Levels:
    """What members speak, and what is persisted."""

    def __init__(self, engine: Engine, writer: Writer, picture: Picture) -> None:
        self._engine = engine
        self._writer = writer
        self._picture = picture

    def present(self) -> int:
        """The persisted level."""
        return self._engine.replica.fold.level

    def spoken(self) -> dict[str, int | None]:
        """The highest level that each active member reports; None for one that has not reported any."""
        found: dict[str, int | None] = {}
        for member in self._engine.replica.registry.active:
            own = member.name == self._engine.identity.name
            found[member.name] = feature_level.LEVEL if own else self._picture.node_facts(member.name).level or None
        return found

    def describe(self) -> dict[str, Any]:
        """The answer to what the level is."""
        spoken = self.spoken()
        known = [highest for highest in spoken.values() if highest is not None]
        return {
            "level": self.present(),
            "highest": min(known) if len(known) == len(spoken) and known else self.present(),
            "members": [{"name": name, "level": highest} for name, highest in sorted(spoken.items())],
        }

    async def raise_to(self, wanted: int, *, reason: str = "", dry_run: bool = False) -> tuple[Dot | None, LevelChanges]:
        """Persist a higher level: from then on older versions can take no full part. No edit in a dry run. Says what it changes."""
        require_admin(self._engine, "raise the level")
        present = self.present()
        if wanted <= present:
            raise UsageError(
                f"the cluster is at level {present} already: a level is never taken back",
                code="exists" if wanted == present else "bad-level",
            )
        missing = feature_level.not_speaking(wanted, self.spoken())
        if missing:
            raise UsageError(
                f"level {wanted} is not spoken by {listed(missing, 20)}",
                code="level-not-spoken",
                hint="upgrade them first; retire those that are gone for good",
            )
        changes = level_changes(wanted, self._engine.replica.fold, self._picture, self._writer.hosts)
        value = {feature_level.LEVEL_KEY: feature_level.level_value(wanted)}
        return await self._writer.record(value, reason=reason or f"level {wanted}", dry_run=dry_run), changes
