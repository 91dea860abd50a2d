"""The reason why the attempts to connect to one peer fail.

libzmq reports no error number for a failed TCP connection. An attempt that took long had no answer. One that failed quickly was
refused or had no route, and only a plain TCP connection (a *probe*) can tell which.
"""

import asyncio
import errno
import math
import os
import socket
from collections.abc import Callable

from gossip.wire.addresses import TcpEndpoint
from gossip.wire.failures import Connected, ConnectionFailure, FailureReason, LinkReport
from gossip.wire.resolver import Resolver
from gossip.wire.sockets import TCP_USER_TIMEOUT_MS

NO_ANSWER_SECONDS = 2.5
"""A TCP attempt that lasts this long had no answer. The kernel gives up on a silent neighbour after 3 s."""
PROBE_INTERVAL_SECONDS = 60.0
_NO_ROUTE = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN, errno.EACCES, errno.EPERM)
_TCP_REASONS = (FailureReason.NO_ANSWER, FailureReason.REFUSED)

FailureSink = Callable[[LinkReport], None]


class Attempts:
    """The outcomes of one link's attempts. A *round* tries each address of the peer once.

    `report` gets each new outcome. Without `report`, no probe is made.
    """

    def __init__(self, report: FailureSink | None) -> None:
        self._report = report
        self._loop = asyncio.get_running_loop()
        self._failure: ConnectionFailure | None = None
        self._round: dict[TcpEndpoint, FailureReason | None] = {}
        self._may_have_stalled = False
        self._probe: asyncio.Task[None] | None = None
        self._probed_at = -math.inf

    def reset(self) -> None:
        """Forget all outcomes and cancel the probe. The limit on probes still applies."""
        self._round.clear()
        self._may_have_stalled = False
        self._conclude(None)

    def succeeded(self, resolver: Resolver, target: TcpEndpoint) -> None:
        """Record a successful handshake."""
        connected = Connected(str(resolver.endpoint), _resolved_address(resolver, target), resolver.error, self._may_have_stalled)
        self._failure = None  # `connected` replaces it
        self.reset()
        if self._report is not None:
            self._report(connected)

    def lost(self, seconds: float) -> None:
        """Record the loss of a connection that has lasted `seconds`."""
        self._may_have_stalled = seconds >= TCP_USER_TIMEOUT_MS / 1000

    def failed(self, target: TcpEndpoint, reason: FailureReason | None) -> None:
        """Record a failed attempt. The reason is None if the TCP connection failed quickly."""
        self._may_have_stalled = False
        self._round[target] = reason

    def end_round(self, resolver: Resolver) -> None:
        """Report the most informative outcome of a failed round. A round without attempts had no address."""
        outcomes = self._round
        self._round = {}
        failure = ConnectionFailure(FailureReason.UNRESOLVED, str(resolver.endpoint), lookup_error=resolver.error)
        if not outcomes:
            self._conclude(failure)
            return

        def relevance(target: TcpEndpoint) -> tuple[bool, bool, bool, str]:
            has_connected = outcomes[target] not in (None, FailureReason.NO_ANSWER)
            # Agents listen only on IPv4 by default. The address decides last, because name servers rotate their answers.
            return has_connected, target == resolver.last_working, not target.is_ipv6, target.host

        target = max(outcomes, key=relevance)
        failure = failure._replace(address=_resolved_address(resolver, target))
        if reason := outcomes[target]:
            self._conclude(self._with_probed_error(failure._replace(reason=reason)))
        else:
            self._examine(target, failure)

    def _with_probed_error(self, failure: ConnectionFailure) -> ConnectionFailure:
        """Keep a probe's error until the next probe is due. ICMP errors are rate-limited, so many rejected attempts just time out."""
        last = self._failure
        if last is None or (last.reason, last.address) != (failure.reason, failure.address) or self._is_probe_due():
            return failure
        return failure._replace(error=last.error)

    def _is_probe_due(self) -> bool:
        return self._loop.time() - self._probed_at >= PROBE_INTERVAL_SECONDS

    def _examine(self, target: TcpEndpoint, failure: ConnectionFailure) -> None:
        """Start a probe if one is due. Until its result, only an earlier failure of TCP at the same address still applies."""
        if (last := self._failure) is not None:
            still_applies = last.reason in _TCP_REASONS and last.address == failure.address
            self._set(last._replace(lookup_error=failure.lookup_error) if still_applies else None)
        if self._report is not None and self._is_probe_due():
            self._probed_at = self._loop.time()
            self._probe = self._loop.create_task(self._run_probe(target, failure))

    async def _run_probe(self, target: TcpEndpoint, failure: ConnectionFailure) -> None:
        number = await connect_error(target)
        if number == errno.ECONNREFUSED:
            self._set(failure._replace(reason=FailureReason.REFUSED))
        elif number == errno.ETIMEDOUT or number in _NO_ROUTE:
            self._set(failure._replace(reason=FailureReason.NO_ANSWER, error=os.strerror(number)))
        else:  # the peer has just returned, or the error is this host's own
            self._set(None)

    def _conclude(self, failure: ConnectionFailure | None) -> None:
        """Report an outcome that is newer than any running probe."""
        if self._probe is not None:
            self._probe.cancel()
            self._probe = None
        self._set(failure)

    def _set(self, failure: ConnectionFailure | None) -> None:
        if self._report is not None and failure != self._failure:
            self._failure = failure
            self._report(failure)


def _resolved_address(resolver: Resolver, target: TcpEndpoint) -> str:
    return "" if resolver.endpoint.is_numeric else target.host


async def connect_error(target: TcpEndpoint) -> int:
    """Open and close a TCP connection to a numeric address. Return the error number, or 0."""
    try:
        with socket.socket(socket.AF_INET6 if target.is_ipv6 else socket.AF_INET) as probe:
            probe.setblocking(False)
            async with asyncio.timeout(NO_ANSWER_SECONDS):
                await asyncio.get_running_loop().sock_connect(probe, (target.host, target.port))
    except OSError as error:
        return error.errno or errno.ETIMEDOUT
    return 0
