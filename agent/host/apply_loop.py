"""The reconciliation loop, which applies the replicated configuration to this host."""

import asyncio
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import NamedTuple

import msgspec
import structlog

from agent.base.debounce import EDIT_DEBOUNCE_SECONDS, wait_for_event
from agent.base.statedir.applied_clock import AppliedClock
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.history.rejected_checkers import revert_hint
from agent.cluster.view.last_snapshot import LastSnapshot
from agent.host.apply_outcomes import blocked_outcome, failed_outcome, for_admins
from agent.host.desired_config import DesiredConfig, read_desired_config
from agent.host.desired_state import DesiredStateBuilder
from agent.host.last_applied import LastAppliedSections
from agent.host.removal_gate import RemovalGate
from agent.host.shared_state import HostState
from agent.responses.host import ApplyOutcomeJson
from apply.cells.apply_outcome import (
    WITHOUT_MAP,
    ApplyOutcome,
    ApplyState,
    mark_pending,
    outcome_detail,
    reported_clock,
)
from apply.reconcile.attempt import ApplyPreview
from apply.reconcile.backoff import Backoff
from apply.reconcile.reconciler import Reconciler
from gossip.engine import Engine
from gossip.events import Publish
from store.codes.host import CHECKER_REJECTED, MAP_AT_RISK, MAP_CHANGED, MAP_HARMED, PURGE_FAILED, STOPPING, WAITING_IO
from store.document import OVERRIDES, TRIAL_KEY, is_config_key
from store.errors import PathmeshError, UnavailableError
from store.kv import Records
from store.replica.auth.unconfirmed_revocations import CONFIRMATION_KEY
from store.replica.feature_level import LEVEL_KEY

DRIFT_CHECK_SECONDS = 60.0
"""How often a host that is in sync is checked, to detect manual changes."""
HOLD_RECHECK_SECONDS = 10.0
"""How often a host whose changes are on hold checks whether the hold has ended."""
AT_RISK_RECHECK_SECONDS = 5.0
"""How often an apply that waits for a map checks it again."""
FREE_MAP_RECHECK_SECONDS = 10.0
"""How often a map with a kept name is checked while it is free."""
_HOST = "host"
_PURGE = "purge"

log = structlog.get_logger("host")


class _Request(NamedTuple):
    """The reasons for one apply. Those that arise while it runs belong to the next one."""

    force: bool
    may_harm: bool
    allow_removals: bool
    config_changed: bool
    waiter: asyncio.Future[None] | None
    """The future on which the callers of `apply_now` wait."""


class _Result(NamedTuple):
    """The result of one apply."""

    digest: str
    """The digest of the host's configuration when the apply began."""
    desired: DesiredConfig
    outcome: ApplyOutcome
    is_blocked: bool
    """Whether the host had to stay unchanged."""

    @property
    def has_converged(self) -> bool:
        return not self.is_blocked and self.outcome.state in (ApplyState.IN_SYNC, ApplyState.NOT_APPLICABLE)


class ApplyLoop:
    """Loop that applies after each configuration change, periodically to detect drift, and with backoff after a failure."""

    def __init__(
        self,
        state: HostState,
        *,
        reconciler: Reconciler,
        records: Records,
        applied_clock: AppliedClock,
        view: ClusterView,
        last_snapshot: LastSnapshot,
        engine: Engine,
        removal_gate: RemovalGate,
        desired_states: DesiredStateBuilder,
        report_outcome: Callable[[ConfigView], None],
        on_host_changed: Callable[[], None],
    ) -> None:
        """Create the loop. `report_outcome(config)` publishes an outcome that left the host unchanged. Other outcomes trigger a poll.

        `on_host_changed()` is called before an outcome that has changed the host is published.
        """
        self._report_outcome = report_outcome
        self._on_host_changed = on_host_changed
        self._state = state
        self._reconciler = reconciler
        self._records = records
        self._clock_store = applied_clock
        self._last_applied = LastAppliedSections(records)
        self._view = view
        self._last_snapshot = last_snapshot
        self._engine = engine
        self._removal_gate = removal_gate
        self._desired_states = desired_states
        self._backoff = Backoff()
        self._completion: asyncio.Future[None] | None = None
        self._force = False
        self._may_harm = False
        """Whether the next apply was requested with `--force`."""
        self._allow_removals = False
        self._is_origin_checked = False
        """Whether this process has looked for the files of another cluster."""
        self._applied_clock: Mapping[str, int] = {}
        self._config_changed = True
        """Whether the configuration changed since the last applied clock."""
        self._behind = False
        self._stopped = False

    def on_change(self, change: Publish) -> None:
        """Wake the loop if the configuration changed, or if this version's ability to interpret it changed."""
        behind, self._behind = self._behind, self._engine.config_behind
        if change.settled or any(is_config_key(key) or key in (OVERRIDES, LEVEL_KEY, CONFIRMATION_KEY, TRIAL_KEY) for key in change.keys):
            self._state.apply.set()
            self._config_changed = True
        elif behind is not self._behind:
            self._state.apply.set()

    def on_mounts_changed(self) -> None:
        """Wake the loop if a map keeps its name, because the time for which the map has been free begins or ends."""
        if self._state.outcome is not None and self._state.outcome.kept:
            self._state.apply.set()

    def on_stop(self) -> None:
        """Fail pending and later `apply_now` calls, because the loop has ended."""
        self._stopped = True
        if self._completion is not None and not self._completion.done():
            self._completion.set_exception(_stopping_error())

    async def apply_now(self, *, may_harm: bool = False, allow_removals: bool = False) -> ApplyOutcomeJson:
        """Apply again immediately, regardless of the last outcome, and return the new outcome in the form of the apply cell.

        With `may_harm`, this one apply does not wait for maps that it would damage. `allow_removals` ends the wait of a node
        whose configuration may be incomplete, and that for a path or a new map (`apply.reconcile.harms.waits`).
        """
        while (may_harm or allow_removals) and self._completion is not None and not self._completion.done():
            await asyncio.shield(self._completion)  # an apply that is already under way would not be forced
        if self._stopped:
            raise _stopping_error()
        self._may_harm |= may_harm
        self._allow_removals |= allow_removals
        if self._completion is None or self._completion.done():
            self._completion = asyncio.get_running_loop().create_future()
        self._force = True
        self._state.apply.set()
        await asyncio.shield(self._completion)
        assert self._state.outcome is not None
        detail = outcome_detail(self._state.outcome)
        errors = [error.to_plain() | error.json() for error in detail.errors]
        notes = [note.to_plain() | note.json() for note in detail.notes]
        return msgspec.convert(detail.to_plain() | {"errors": errors, "notes": notes}, ApplyOutcomeJson)

    @property
    def withheld(self) -> tuple[str, ...]:
        """The changes that the last apply has left out, because they need consent."""
        return self._reconciler.withheld

    async def purge(self) -> ApplyOutcomeJson:
        """Permanently remove everything that Pathmesh manages from this host, and return the outcome in the form of the apply cell.

        Anything in use stays until it is released. Raises UnavailableError `purge-failed` if the removal fails, which leaves the
        host unchanged.
        """
        await self._records.change(_HOST, {_PURGE: b"1"})
        self._state.purging = True
        outcome = await self.apply_now()
        if outcome["state"] == ApplyState.FAILED.value:
            assert self._state.outcome is not None
            first = self._state.outcome.errors[0]
            await self.cancel_purge()
            raise UnavailableError(f"the purge is incomplete: {first.message}", code=PURGE_FAILED, hint=first.advice)
        return outcome

    async def cancel_purge(self) -> None:
        """Cancel a purge, so that the configuration is applied again."""
        await self._records.change(_HOST, {}, (_PURGE,))
        self._state.purging = False
        self._state.apply.set()

    async def preview(self) -> ApplyPreview:
        """Return the effects that an apply would have on this host, apart from its files."""
        config = await self.desired_config() or self._view.host_config
        desired = await self._desired_states.build(config, explicit=False)
        if await self._finds_other_cluster():
            desired = replace(desired, may_remove=False, waits=True)
        return await self._reconciler.preview(desired)

    async def _finds_other_cluster(self) -> bool:
        """Return whether this node's first apply is still to come, on a host that another cluster has set up."""
        if self._is_origin_checked or await self._clock_store.read():
            return False
        return await self._reconciler.has_files_of_other_cluster()

    async def desired_config(self) -> ConfigView | None:
        """Return the configuration to apply, or None if it is unknown."""
        desired = await self._read_desired()
        return desired.config if desired.unknown is None else None

    async def _read_desired(self) -> DesiredConfig:
        if self._state.purging:
            return DesiredConfig(self._view.host_config, None)
        applied = self._state.outcome.applied if self._state.outcome else None
        return await read_desired_config(self._view, self._engine.replica.unconfirmed_keys, self._last_applied, self._clock_store, applied)

    async def run(self) -> None:
        """Apply until cancelled."""
        async with self._state.lock:  # no task may change the allow-list before an interrupted append is resolved
            await self._state.polled.wait()
            await self._recover()
        wait = 0.0
        while True:
            if await wait_for_event(self._state.apply, wait) and not self._force:
                await self._debounce()
            async with self._state.lock:
                self._state.apply.clear()
                await self._view.prepare_config()
                wait = await self._apply_once()
            if self._state.outcome is not None and self._state.outcome.kept and self._reconciler.has_free_maps:
                wait = min(wait, FREE_MAP_RECHECK_SECONDS)
            wait = min(wait, self._reconciler.seconds_until_queueing_check)

    async def _debounce(self) -> None:
        """Report the apply as pending while waiting for further edits.

        The report is delayed briefly, because replicating the edit itself has priority.
        """
        total = self._state.settings.debounce_ms / 1000
        quiet = min(total, EDIT_DEBOUNCE_SECONDS)
        await asyncio.sleep(quiet)
        await self._view.prepare_config()
        config = self._view.host_config
        if self._state.outcome is not None and self._state.outcome.desired != config.apply_digest:
            self._state.outcome = mark_pending(self._state.outcome, config.apply_digest, time.time())
            self._report_outcome(config)
        await asyncio.sleep(total - quiet)

    async def _recover(self) -> None:
        try:
            self._state.purging = _PURGE in await self._records.load(_HOST)
            self._state.outcome = await self._reconciler.recover()
            self._applied_clock = reported_clock(await self._clock_store.read())
            if self._state.outcome is not None:
                self._state.outcome = msgspec.structs.replace(self._state.outcome, applied_clock=self._applied_clock)
        except PathmeshError as error:
            log.error("failed to recover from an interrupted apply", code=error.code, why=error.message)

    async def _apply_once(self) -> float:
        """Reconcile once, and return the number of seconds until the next run is due."""
        request = self._take_request()
        result = await self._attempt(request)
        self._report(result, request)
        return self._schedule_next(result)

    def _take_request(self) -> _Request:
        request = _Request(
            self._force, self._may_harm, self._allow_removals, self._config_changed, self._completion if self._force else None
        )
        self._force = False
        self._may_harm = False
        self._allow_removals = False
        self._config_changed = False
        return request

    async def _attempt(self, request: _Request) -> _Result:
        """Converge the host, unless it must stay unchanged. A failure becomes the outcome."""
        desired = DesiredConfig(self._view.host_config, None)
        digest = desired.config.apply_digest
        hold_reason = None if self._state.purging else self._removal_gate.hold_reason()
        try:
            desired = await self._read_desired()
            hold_reason = hold_reason or desired.unknown
            if hold_reason is not None:
                outcome = blocked_outcome(self._state.outcome, digest, hold_reason)
            else:
                outcome = await self._converge(desired.config, request)
                await self._store_applied(desired, outcome)
        except Exception as exc:  # the host can fail in any way: keep its last good state and retry later
            log.error("apply failed", why=str(exc), exc_info=not isinstance(exc, PathmeshError))
            outcome = failed_outcome(self._state.outcome, digest, exc)
        return _Result(digest, desired, outcome, is_blocked=hold_reason is not None)

    async def _store_applied(self, desired: DesiredConfig, outcome: ApplyOutcome) -> None:
        """Store the sections and the clock that are now in effect on the host. A purge stores neither."""
        is_in_effect = outcome.applied == desired.config.apply_digest or outcome.state is ApplyState.NOT_APPLICABLE
        if not self._state.purging and is_in_effect:
            await self._last_applied.record(desired.config)
        if not self._state.purging and desired.clock is not None and outcome.state is ApplyState.IN_SYNC:
            await self._clock_store.advance(desired.clock, lambda: self._view.config.clock)

    def _report(self, result: _Result, request: _Request) -> None:
        """Pass the result to the view, to the poll loop and to the callers of `apply_now`."""
        desired = result.desired
        outcome = result.outcome
        has_new_snapshot = self._last_snapshot.update(self._reconciler.last_snapshot)
        is_untouched = not (request.force or outcome.changed or has_new_snapshot)
        if not result.has_converged or desired.clock is None:
            self._config_changed |= request.config_changed  # a later apply must report the clock
        elif request.config_changed:  # otherwise only unrelated edits advanced the clock, which is not worth reporting
            self._applied_clock = reported_clock(desired.clock)
        # Otherwise, the error of a map that was only late would remain until the backoff ends.
        late_maps = {error.wwid for error in outcome.errors if error.code in WITHOUT_MAP}
        self._state.awaited_maps = self._reconciler.awaiting_paths | late_maps
        state = ApplyState.HELD if desired.held and outcome.state is ApplyState.IN_SYNC else outcome.state
        reported = msgspec.structs.replace(outcome, state=state, applied_clock=self._applied_clock)
        self._publish(reported, desired.config if is_untouched else None)
        if request.waiter is not None and not request.waiter.done():
            request.waiter.set_result(None)

    def _schedule_next(self, result: _Result) -> float:
        """Update the backoff, and return the number of seconds until the next run is due."""
        outcome = result.outcome
        self._backoff = self._backoff.for_digest(result.digest)
        if result.is_blocked or result.has_converged:
            self._backoff = self._backoff.succeeded(result.digest)
            return HOLD_RECHECK_SECONDS if result.is_blocked else DRIFT_CHECK_SECONDS
        if outcome.errors and all(error.code in (MAP_AT_RISK, WAITING_IO) for error in outcome.errors):
            return AT_RISK_RECHECK_SECONDS
        self._backoff = self._backoff.failed(result.digest)
        if outcome.state is ApplyState.TEARDOWN:  # not a failure: a device is in use and may be released at any time
            return min(self._backoff.seconds, DRIFT_CHECK_SECONDS)
        return self._backoff.seconds

    async def _converge(self, config: ConfigView, request: _Request) -> ApplyOutcome:
        if await self._finds_other_cluster():
            await self._clock_store.mark_unknown()
        self._is_origin_checked = True
        desired = await self._desired_states.build(config, explicit=request.allow_removals)
        if request.may_harm:
            log.warning("applying with --force: maps of resized LUNs may be damaged, and maps with stale paths may write to other disks")
            desired = replace(desired, may_harm=True)
        outcome = await self._reconciler.converge(desired, force=request.force)
        if request.force and self._reconciler.needs_no_consent:  # the missing edits no longer matter, so later changes need not wait
            await self._removal_gate.may_remove(config, explicit=True)
        return for_admins(self._with_change_to_revert(outcome), config, {self._state.name: self._reconciler.file_owners})

    def _with_change_to_revert(self, outcome: ApplyOutcome) -> ApplyOutcome:
        """Name the change in the step of a rejected checker. An error with another step is about the host's own files."""
        rejections = [error for error in outcome.errors if error.advice.default_of == CHECKER_REJECTED]
        hint = revert_hint(self._engine.replica, self._applied_clock) if rejections else ""
        if not hint:
            return outcome
        errors = (error.advised(hint) if error in rejections else error for error in outcome.errors)
        return msgspec.structs.replace(outcome, errors=tuple(errors))

    def _publish(self, outcome: ApplyOutcome, untouched: ConfigView | None) -> None:
        """Store, log and publish the outcome.

        `untouched` is the configuration if multipathd's state is unchanged and no command was sent to it, and otherwise None.
        """
        before = self._state.outcome
        self._state.outcome = outcome
        if outcome.changed:
            self._state.poll.set()  # first, so that one report has both the outcome and the facts that it outdates
            self._on_host_changed()
        if before is None or (before.state, before.desired) != (outcome.state, outcome.desired):
            log.info("apply", state=outcome.state.value, errors=[e.code for e in outcome.errors], desired=outcome.desired[:12])
        for note in outcome.notes:
            if note.code in (MAP_CHANGED, MAP_HARMED) and (before is None or note not in before.notes):
                log.warning("side effect of an apply", code=note.code, why=note.message)
        same_problems = before is not None and (before.errors, before.differing) == (outcome.errors, outcome.differing)
        if untouched is self._view.host_config and same_problems:
            self._report_outcome(untouched)
        else:
            self._state.poll.set()


def _stopping_error() -> UnavailableError:
    return UnavailableError("the agent is stopping", code=STOPPING)
