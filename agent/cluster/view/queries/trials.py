"""The open trials, as the status and the rollout show them."""

from collections.abc import Iterator

from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.time_format import format_timestamp
from agent.responses.trials import TrialJson
from store.codes.cluster import TRIAL_OPEN
from store.codes.finding import Finding, Subject, finding
from store.replica.trials import Trial

OVERDUE_SECONDS = 3600


def trials_json(config: ConfigView) -> list[TrialJson]:
    """Return the open trials, oldest first."""
    return [trial_json(config, trial) for trial in config.hold.trials] if config.hold else []


def trial_json(config: ConfigView, trial: Trial) -> TrialJson:
    """Return one open trial."""
    return {
        "id": str(trial.edit),
        "canaries": list(trial.canaries),
        "held": sorted(filter(config.is_held, config.members)),
        "soak_seconds": trial.soak,
        "keys": sorted(trial.changes),
        "author": trial.author,
        "started": format_timestamp(trial.started),
    }


def canary_token(config: ConfigView, node: str) -> str:
    """Return the token of the trial that the node applies, or an empty string."""
    return config.hold.trials[0].token if config.hold and not config.is_held(node) else ""


def overdue_trials(config: ConfigView, now: float) -> Iterator[Finding]:
    """Yield a warning if a trial has been open for an hour. An author whose clock is far ahead cannot suppress it."""
    if config.hold is not None and any(abs(now - trial.started) >= OVERDUE_SECONDS for trial in config.hold.trials):
        yield finding(TRIAL_OPEN, about=Subject.CLUSTER)
