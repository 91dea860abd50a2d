"""Tracking of whether each part in maintenance has gone down and returned.

    state      event                                                 next state
    (any)      a maintenance begins, or is set again                 WAITING
    WAITING    a link of the part is down, and none is up            DOWN
    DOWN       a link that was down is up again                      RETURNED
    (any)      another node has seen the return                      RETURNED
    (any)      the maintenance moves to a new name of the same part  unchanged
    (any)      the maintenance ends or expires                       forgotten

Unknown links cause no transition, so the restart of an agent does not look like the restart of a part. RETURNED describes only the
paths. For a controller whose ports move to its partner, it does not prove that the controller is back.

An agent that restarts reads the state from its database, or learns of the return from the other nodes.
"""

from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import NamedTuple

from msgspec import UNSET, Struct, UnsetType
from msgspec.structs import replace

from agent.cluster.san.graph import LinkState, San
from agent.cluster.san.parts import Link, Part


class Phase(StrEnum):
    """How far the restart of a part has progressed."""

    WAITING = "waiting"
    DOWN = "down"
    RETURNED = "returned"


class Restart(Struct, frozen=True):
    """The stored state of one maintenance. `links` are those that were down when the part went down."""

    phase: Phase = Phase.WAITING
    links: tuple[Link, ...] = ()
    returned_at: int | UnsetType = UNSET
    """When this node learned of the return, in Unix seconds. `with_return_time` sets it."""


class Window(NamedTuple):
    """One maintenance: the ID in its entry, and its start as the author wrote it. Both are equal on all nodes."""

    name: str
    since: int


def advance(
    restarts: Mapping[Window, Restart], san: San, parts: Mapping[Window, Part | None], seen_by_peers: Collection[Window] = ()
) -> dict[Window, Restart]:
    """Return the states after a new snapshot. `parts` has every current maintenance, with None if its part is unknown now."""
    names = {window.name for window in parts}
    ended = [restart for window, restart in restarts.items() if window.name not in names]
    result = {}
    for window, part in parts.items():
        restart = restarts.get(window)
        if part is not None:
            restart = _next_state(restart or _renamed(ended, part), san, part)
        restart = restart or Restart()
        result[window] = replace(restart, phase=Phase.RETURNED) if window in seen_by_peers else restart
    return result


def with_return_time(restart: Restart, now: int) -> Restart:
    """Return the state with the time of its return. A time in the future is corrected, because the clock has been set back."""
    if restart.phase is Phase.RETURNED and (restart.returned_at is UNSET or restart.returned_at > now):
        return replace(restart, returned_at=now)
    return restart


def _renamed(ended: Collection[Restart], part: Part) -> Restart:
    """Return the state of a maintenance that has just ended and had the same links, or else the initial state."""
    return next((restart for restart in ended if part.links == set(restart.links)), Restart())


def _next_state(restart: Restart, san: San, part: Part) -> Restart:
    up = {link for link in part.links if san.links[link].state is LinkState.UP}
    down = {link for link in part.links if san.links[link].state is LinkState.DOWN}
    if restart.phase is Phase.RETURNED:
        return restart
    if down and not up:
        return Restart(Phase.DOWN, tuple(sorted(down)))
    if restart.phase is Phase.DOWN and not up.isdisjoint(restart.links):
        return Restart(Phase.RETURNED, restart.links)
    return restart
