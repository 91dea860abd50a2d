"""The rules by which incidents follow a step of the clock. This module does no I/O.

The times of this run of the agent move with the step. Those of earlier runs stay. An incident that has both keeps its start, and the
unobserved period in its middle gets longer or shorter.

The agent assumes that the new time is right. It moves the incidents and unobserved periods that are ongoing or ended in the last 20
minutes, and the start times of problems. A boot with a wrong clock changes no earlier incident. Events, and all times that other nodes
have received, keep the time at which they were written. An alert whose time lies in the future does not delay the next alert.
"""

from msgspec.structs import replace

from agent.features.incidents.model import Anchor, Episode, Incident, TrackerState

_LEAST_GAP_SECONDS = 0.01
"""Keeps the times of two runs apart while the clock is behind the end of the earlier run."""


def anchor(state: TrackerState) -> None:
    """Mark everything that has been recorded so far as the work of an earlier run."""
    for incident in (*state.recent, *(episode.incident for episode in state.episodes)):
        incident.anchor = Anchor(incident.anchor.start if incident.anchor else incident.start, state.seen_at - incident.start)


def follow_step(state: TrackerState, seconds: float, stopped_by: float) -> None:
    """Move the times of this run. By the new setting of the clock, the earlier run ended no later than `stopped_by`."""
    for incident in state.recent:
        _move(incident, None, seconds, stopped_by)
    for episode in state.episodes:
        _move(episode.incident, episode, seconds, stopped_by)


def _move(incident: Incident, episode: Episode | None, seconds: float, stopped_by: float) -> None:
    old_start, fixed = incident.start, incident.anchor
    incident.start = min(fixed.start, stopped_by - _LEAST_GAP_SECONDS - fixed.seconds) if fixed else old_start + seconds

    def moved(offset: float) -> float:
        is_of_this_run = fixed is not None and offset > fixed.seconds + _LEAST_GAP_SECONDS / 2
        return offset + seconds + old_start - incident.start if is_of_this_run else offset

    incident.seconds = moved(incident.seconds)
    incident.steps = [replace(step, offset=moved(step.offset)) for step in incident.steps]
    if incident.worst is not None:
        harm, step = incident.worst
        incident.worst = (harm, replace(step, offset=moved(step.offset)))
    for span in incident.spans or ():
        span.start, span.end = moved(span.start), moved(span.end)
    if episode is not None:
        episode.grew_at = incident.start + moved(episode.grew_at - old_start)
        episode.narrowed_at = episode.narrowed_at and incident.start + moved(episode.narrowed_at - old_start)
