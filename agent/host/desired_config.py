"""The configuration that this host is to apply. Trials and unconfirmed revocations make it differ from the current one."""

from collections.abc import Collection
from typing import NamedTuple

from agent.base.statedir.applied_clock import AppliedClock
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.host.last_applied import LastAppliedSections
from store.codes.finding import Finding, finding
from store.codes.host import HOLD_UNKNOWN
from store.codes.revocation import EDITS_FELL
from store.replica.clocks import Vector, dominates
from store.replica.trials import Target, apply_target


class DesiredConfig(NamedTuple):
    """A configuration for this host."""

    config: ConfigView
    clock: Vector | None
    """The edits that are in effect once `config` is applied, or None if it applies no new ones."""
    held: bool = False
    """Whether a trial holds this node."""
    unknown: Finding | None = None
    """Why the right configuration is unknown. `config` must not be applied then."""


async def read_desired_config(
    view: ClusterView, unconfirmed: Collection[str], last_applied: LastAppliedSections, clock: AppliedClock, applied_digest: str | None
) -> DesiredConfig:
    """Return the configuration to apply. The `unconfirmed` sections keep the values that this host last applied."""
    config = view.config
    desired = DesiredConfig(config, config.clock)
    if (hold := config.hold) is not None:
        applied = await clock.read()
        target = apply_target(hold, view.own_name, applied)
        if target is Target.HELD:
            desired = DesiredConfig(config.held, hold.clock, held=True)
        elif target is Target.LAST_APPLIED:
            kept = await last_applied.restore_sections(config, None, applied_digest)
            if kept is None or not dominates(config.clock, applied):  # the records in a restored database are older than the host
                return DesiredConfig(config.held, None, held=True, unknown=finding(HOLD_UNKNOWN))
            return DesiredConfig(kept.with_sections(dict.fromkeys(hold.retired - config.document.keys())), None, held=True)
    if not unconfirmed:
        return desired
    kept = await last_applied.restore_sections(desired.config, unconfirmed, applied_digest)
    if kept is None:
        message = "changes were revoked and it is unknown which of them this host has applied, so the host is left unchanged"
        return desired._replace(unknown=Finding(EDITS_FELL, message))
    return desired._replace(config=kept)
