"""The MTU probe: whether the network carries the full-size packets of each iSCSI session.

    event                                                    outcome afterwards    `unchecked`
    a session appears                                        none
    the large ping is answered                               PASSED                cleared
    three rounds answer the small ping, and none the large   FAILED                cleared
    the session uses segments of the standard size           STANDARD              cleared
    too few small pings are answered, or none can be sent    unchanged             the reason
    the session has no connection, or no TCP figures         unchanged             the reason
    the session ends                                         forgotten

A failure therefore outlasts the reconnections that it causes. A session is probed when its connection, route or segment size is new,
every ten minutes, and on request. Nothing is stored: after a restart, all sessions are new. With the probe off, none passes or fails.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from math import inf
from typing import NamedTuple

from msgspec.structs import replace

from apply.cells.audit.paths import FAILED, PASSED, STANDARD, ProbedLink
from apply.health.links.sessions import RoutedSession
from apply.host.network.ping import PingTarget, Round

STANDARD_MTU = 1500
PROBE_INTERVAL_SECONDS = 600.0
FAILING_ROUNDS = 3
MAX_ROUNDS = 4
"""One lost small ping must not hide a failure. A request may wait for a running probe, so two probes must fit into its 7 seconds."""
NO_CONNECTION = "the session has no connection"
NOT_SOFTWARE = "only software iSCSI can be probed"
NO_SEGMENT_SIZE = "the kernel does not report the session's segment size"

Pings = Callable[[PingTarget, int], AsyncGenerator[Round, None]]
"""A function like `ping_rounds`."""


class _Result(NamedTuple):
    outcome: str = ""
    unchecked: str = ""


class _State(NamedTuple):
    link: ProbedLink = ProbedLink()
    route: object = None
    """The value of `_route` at the last attempt."""
    tried_at: float = -inf


class MtuProbe:
    """The probe's state for all sessions of a host."""

    def __init__(self, pings: Pings, *, enabled: bool) -> None:
        self._pings = pings
        self._enabled = enabled
        self._states: dict[int, _State] = {}

    async def update(self, sessions: Sequence[RoutedSession], now: float, *, requested: bool) -> list[ProbedLink]:
        """Probe the sessions that are due, and return the results of all. A cancelled call changes nothing."""
        states = {session.number: self._states.get(session.number, _State()) for session in sessions}
        plans = {session: self._plan(session) for session in sessions}
        targets = set()  # some arrays have one session for each LUN, and these share a probe
        for session, plan in plans.items():
            state = states[session.number]
            is_due = requested or state.route != _route(session) or now - state.tried_at >= PROBE_INTERVAL_SECONDS
            if is_due and isinstance(plan, PingTarget):
                targets.add(plan)
        results = dict(zip(targets, await asyncio.gather(*map(self._probe, targets)), strict=True))
        for session, plan in plans.items():
            result = results.get(plan) if isinstance(plan, PingTarget) else plan
            if result is not None:
                states[session.number] = _State(_with_result(states[session.number].link, session, result), _route(session), now)
        self._states = states
        return sorted({state.link for state in states.values()})

    def _plan(self, session: RoutedSession) -> PingTarget | _Result:
        """Return what to ping, or the result if no ping is to be sent."""
        connection = session.connection
        if not session.is_software:
            return _Result(unchecked=NOT_SOFTWARE)
        if connection is None:
            return _Result(unchecked=NO_CONNECTION)
        largest_packet = session.tcp.packet_bytes if session.tcp is not None else session.mtu
        if 0 < largest_packet <= STANDARD_MTU:
            return _Result(STANDARD)
        if not self._enabled:
            return _Result(unchecked="the setting `multipath.mtu_probe` is off")
        if session.tcp is None:
            return _Result(unchecked=NO_SEGMENT_SIZE)
        return PingTarget(connection.source, connection.peer, connection.device, largest_packet)

    async def _probe(self, target: PingTarget) -> _Result:
        failing_rounds = 0
        try:
            async with aclosing(self._pings(target, MAX_ROUNDS)) as rounds:
                async for answered in rounds:
                    if answered.large:
                        return _Result(PASSED)
                    failing_rounds += answered.small
                    if failing_rounds == FAILING_ROUNDS:
                        return _Result(FAILED)
        except PermissionError:
            return _Result(unchecked="pings are not permitted (they require root with CAP_NET_RAW, and a firewall that allows them)")
        except OSError as error:
            # This includes a router's report of a smaller MTU, to which TCP adapts.
            return _Result(unchecked=f"the ping was not delivered ({error.strerror})")
        return _Result(unchecked="small pings are not answered")


def _route(session: RoutedSession) -> object:
    """Return the facts whose change makes a result out of date."""
    return session.connection, session.interface, session.mtu, session.tcp and session.tcp.packet_bytes


def _with_result(link: ProbedLink, session: RoutedSession, result: _Result) -> ProbedLink:
    link = replace(link, portal=link.portal or session.portal, unchecked=result.unchecked)
    if (ends := session.connection) is not None:
        link = replace(link, source=ends.source, portal=session.portal, peer=ends.peer, device=ends.device)
        link = replace(link, interface=session.interface, mtu=session.mtu)
    if result.outcome:
        link = replace(link, outcome=result.outcome, packet_bytes=session.tcp.packet_bytes if session.tcp is not None else 0)
    return link
