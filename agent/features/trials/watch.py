"""This agent's memory of the trials that clients ask about. It only observes on request, and never ends a trial."""

import asyncio
import time
from collections.abc import Collection, Iterable
from dataclasses import replace
from weakref import WeakKeyDictionary

from agent.cluster.diagnosis.grouping import group_findings
from agent.cluster.problems.collector import Problems
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import command_aliases, display_names
from agent.cluster.view.queries.trials import trial_json
from agent.features.trials.coverage import Coverage
from agent.features.trials.evidence import UNKNOWN_HEALTH, HealthSnapshot, health_snapshot, observe
from agent.features.trials.scope import check_triable
from agent.features.trials.verdict import Assessment, Observation, TrialState, assess
from agent.host.loops import Host
from agent.host.new_polls import poll_all_nodes
from agent.responses.trials import TrialRecoveryJson, TrialVerdictJson
from apply.cells.link_ages import Purpose
from store.codes.finding import Finding
from store.codes.finding_json import FindingJson
from store.document import Document, changed_keys
from store.errors import UsageError
from store.replica.clocks import Dot
from store.replica.trials import Trial

CONFIRMATION_SECONDS = 5.0
"""How long a new poll of all nodes confirms a verdict. It bounds the load that a client causes by asking repeatedly."""
_MAY_BE_OLDER = "they may be older than the trial, because this agent does not know the state from before it"

_latest: WeakKeyDictionary[ClusterView, tuple[Dot, "TrialWatch"]] = WeakKeyDictionary()
"""The last trial that each agent has watched. It is kept after its end, for the recovery."""


class TrialWatch:
    """One trial, with the nodes' health from before it."""

    def __init__(self, problems: Problems, host: Host, coverage: Coverage, before: HealthSnapshot) -> None:
        self._problems = problems
        self._view = problems.view
        self._host = host
        self.coverage = coverage
        self._before = before
        self._last: Assessment | None = None
        self._confirmed_at = 0.0
        self._lock = asyncio.Lock()

    def remember(self, edit: Dot) -> None:
        """Keep this watch for the trial that `edit` has started."""
        _latest[self._view] = (edit, self)

    async def verdict(self, trial: Trial) -> TrialVerdictJson:
        """Observe the nodes, and return the verdict. A new poll of all nodes confirms the start of the soak and each decision."""
        async with self._lock:
            assessment = assess(self._last, await self._observe(), trial.soak, time.monotonic())
            if self._needs_confirmation(assessment):
                assessment = assess(self._last, await self._observe(confirm=True), trial.soak, time.monotonic())
                self._confirmed_at = assessment.at
            self._last = assessment
        return {
            **trial_json(self._view.config, trial),
            "verdict": assessment.verdict.value,
            "message": assessment.message,
            "soaked_seconds": min(int(assessment.soaked_seconds), trial.soak),
            "problems": _problems_json(self._view, assessment.problems),
            "notes": list(self.coverage.notes_after()) if assessment.verdict is TrialState.PASSED else [],
        }

    async def recovery(self) -> TrialRecoveryJson:
        """Return whether the canaries have applied the current configuration, and have no more problems than before the trial.

        Without the state from before the trial, every problem counts. Its recorded beginning cannot excuse it: the trial may have made
        an older problem worse, such as by failing a further path, and the trial's start is a time of another node's clock.
        """
        names = ", ".join(self.coverage.canaries)
        for confirm in (False, True):
            seen = await self._observe(confirm=confirm, is_recovery=True)
            if problems := [*seen.failures, *seen.new_problems().values()]:
                doubts = [_MAY_BE_OLDER] if self._before is UNKNOWN_HEALTH else []
                message = "; ".join([f"problems remain on {names}", *seen.obstacles, *doubts])
                return {"recovered": False, "message": message, "problems": _problems_json(self._view, problems)}
            if seen.obstacles:
                return {"recovered": False, "message": "; ".join(seen.obstacles), "problems": []}
        return {"recovered": True, "message": f"{names} recovered", "problems": []}

    def _needs_confirmation(self, assessment: Assessment) -> bool:
        is_new = self._last is None or self._last.verdict is not assessment.verdict
        if assessment.verdict in (TrialState.PASSED, TrialState.HARMED):
            return is_new or assessment.at - self._confirmed_at >= CONFIRMATION_SECONDS
        return is_new and assessment.verdict is TrialState.SOAKING

    async def _observe(self, *, confirm: bool = False, is_recovery: bool = False) -> Observation:
        silent = set(self.coverage.canaries) - await poll_all_nodes(self._view, self._host, purpose=Purpose.TRIAL) if confirm else ()
        await self._view.prepare_diagnosis()
        seen, config = observe(self._problems, self.coverage, self._before, is_recovery=is_recovery), self._view.config
        if config.hold is not None and config.hold.in_conflict:
            return Observation(canaries=seen.canaries, obstacles=["the trial has a conflict (see `pathmesh conflicts`)"])
        if config.hold is not None and self.coverage.unprovable and not seen.obstacles:
            seen = replace(seen, obstacles=[self.coverage.unprovable])
        if silent and not seen.obstacles:
            seen = replace(seen, obstacles=[f"{name} has not confirmed its report" for name in sorted(silent)])
        if config.hold is not None and changed_keys(config.held.document, config.document) - config.hold.tried_keys:
            seen = replace(seen, doubt="a later change may be the cause, and an abort would release that change to the held nodes")
        return seen


def prepare_watch(problems: Problems, host: Host, canaries: Collection[str], before: Document, after: Document) -> TrialWatch:
    """Check a trial that is about to start, and note the nodes' health. Raises UsageError: `not-triable`, `canary-unsuitable`."""
    check_triable(before, after)
    coverage = Coverage(problems.view, canaries, before, after)
    coverage.check()
    return TrialWatch(problems, host, coverage, health_snapshot(problems))


async def trial_verdict(problems: Problems, host: Host, edit: Dot) -> TrialVerdictJson:
    """Return the verdict on an open trial. Raises UsageError `not-found` for any other edit."""
    view, config = problems.view, problems.view.config
    trial = _open_trial(view, edit)
    if trial is None:
        raise UsageError(f"change {edit} is not an open trial", code="not-found", hint="Run `pathmesh config rollout`")
    watch = _watch_of(view, edit)
    if watch is None:
        watch = TrialWatch(problems, host, Coverage(view, trial.canaries, config.held.document, config.document), UNKNOWN_HEALTH)
        watch.remember(edit)
    return await watch.verdict(trial)


async def trial_recovery(view: ClusterView, edit: Dot) -> TrialRecoveryJson:
    """Return the state of the canaries after a trial. Raises UsageError `not-found` unless this agent has watched it last."""
    watch = _watch_of(view, edit)
    if watch is None or _open_trial(view, edit) is not None:
        message = f"change {edit} is not a finished trial that this agent has watched"
        raise UsageError(message, code="not-found", hint="Run `pathmesh status` to check the canaries")
    return await watch.recovery()


def _open_trial(view: ClusterView, edit: Dot) -> Trial | None:
    hold = view.config.hold
    return next((trial for trial in hold.trials if trial.edit == edit), None) if hold else None


def _watch_of(view: ClusterView, edit: Dot) -> TrialWatch | None:
    watched, watch = _latest.get(view, (None, None))
    return watch if watched == edit else None


def _problems_json(view: ClusterView, problems: Iterable[Finding]) -> list[FindingJson]:
    return [problem.json() for problem in group_findings(problems, display_names(view).short, command_aliases(view))]
