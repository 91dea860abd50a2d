"""The loop that replaces the apply loop on a node in monitor mode. It reports to the cluster and previews, but applies nothing."""

import asyncio
import time

import msgspec
import structlog

from agent.base.debounce import wait_for_event
from agent.cluster.view.config_view import ConfigView
from agent.host.apply_loop import DRIFT_CHECK_SECONDS, ApplyLoop
from agent.responses.host import ApplyOutcomeJson
from apply.cells.apply_outcome import ApplyOutcome, ApplyState, merge_error_history, reported_clock
from apply.multipathd.client import NotInstalled
from apply.reconcile.attempt import to_finding
from store.codes.finding import Finding, finding
from store.codes.host import INTERNAL, MONITOR_MODE
from store.errors import MonitorModeError, PathmeshError

DAEMON_RETRY_SECONDS = 5.0
"""How soon multipathd is queried again after a query has failed."""

log = structlog.get_logger("host")


class MonitorLoop(ApplyLoop):
    """Loop that reports the apply state `monitor`, together with any failure to query multipathd.

    It stores nothing. The journal, the applied clock and the last applied sections stay as the last apply left them, so a node that
    returns to managing continues like one that was switched off. That includes the recovery of an interrupted apply.
    """

    async def apply_now(self, *, may_harm: bool = False, allow_removals: bool = False) -> ApplyOutcomeJson:
        raise MonitorModeError("apply the configuration")

    async def purge(self) -> ApplyOutcomeJson:
        raise MonitorModeError("remove anything from its host")

    async def run(self) -> None:
        """Report until cancelled."""
        self._state.outcome = self._outcome(self._view.config, ApplyState.MONITOR, [])  # so that no report shows this node as pending
        await self._state.polled.wait()
        while True:
            self._state.apply.clear()
            await self._view.prepare_config()
            state, errors = await self._query_daemon(self._view.config)
            config = self._view.config
            has_new_snapshot = self._last_snapshot.update(self._reconciler.last_snapshot)
            self._publish(self._outcome(config, state, errors), None if has_new_snapshot else self._view.host_config)
            if await wait_for_event(self._state.apply, DAEMON_RETRY_SECONDS if errors else DRIFT_CHECK_SECONDS):
                await asyncio.sleep(self._state.settings.debounce_ms / 1000)

    async def _query_daemon(self, config: ConfigView) -> tuple[ApplyState, list[Finding]]:
        """Read multipathd's configuration, against which this node validates changes. Return the state and the errors to report.

        Without these errors, a host whose multipathd has been down since the agent started would look like a host without maps.
        """
        try:
            await self._reconciler.refresh_snapshot()
        except PathmeshError as error:
            if isinstance(error, NotInstalled) and not any(self._state.name in expected.nodes for expected in config.expected.values()):
                return ApplyState.NOT_APPLICABLE, []
            return ApplyState.MONITOR, [to_finding(error)]
        except Exception as error:  # the loop must survive whatever the daemon's replies contain
            log.error("failed to read multipathd's configuration", why=str(error), exc_info=True)
            return ApplyState.MONITOR, [Finding(INTERNAL, f"internal error: {type(error).__name__}")]
        return ApplyState.MONITOR, []

    def _outcome(self, config: ConfigView, state: ApplyState, errors: list[Finding]) -> ApplyOutcome:
        """Return the outcome to report.

        Versions without monitor mode make `config rollout` wait until `applied_clock` covers a change, so that is the current clock.
        """
        now = time.time()
        before = self._state.outcome or ApplyOutcome(state, config.apply_digest, since=now)
        changed, self._config_changed = self._config_changed, False
        return msgspec.structs.replace(
            before,
            state=state,
            desired=config.apply_digest,
            errors=merge_error_history(errors, before.errors, now, counted=False),
            notes=merge_error_history([finding(MONITOR_MODE)], before.notes, now, counted=False),
            applied_clock=reported_clock(config.clock) if changed or before.desired != config.apply_digest else before.applied_clock,
        )
