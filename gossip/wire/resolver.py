"""The lookup of other nodes' host names.

libzmq is never given a name, because it resolves names in its I/O thread, where a slow name server would stall all traffic. Each
lookup runs in a daemon thread, so it neither needs the shared pool nor delays the exit of the process.
"""

import asyncio
import encodings.idna  # noqa: F401  (Python would import it at the first lookup of a host name)
import socket

from gossip.wire.addresses import TcpEndpoint
from store.threads import start_daemon


class Resolver:
    """The addresses of one endpoint. At most one lookup runs at a time, and a late answer is used by the next call."""

    def __init__(self, endpoint: TcpEndpoint) -> None:
        self.endpoint = endpoint
        self.last_working: TcpEndpoint | None = None
        """The address of the last successful handshake. The caller sets it."""
        self.error = ""
        """Why the last lookup failed, or empty if it succeeded."""
        self._lookup: asyncio.Future[list[TcpEndpoint] | str] | None = None

    async def addresses(self, seconds: float) -> list[TcpEndpoint]:
        """Return all numeric addresses in the order in which to try them, beginning with the last one that worked.

        If the lookup fails or takes longer than `seconds`, set `error` and return only the last working address, if there is one.
        """
        if self.endpoint.is_numeric:
            return [self.endpoint]
        answer = await self._answer(seconds)
        if isinstance(answer, str):
            self.error = answer
            return [self.last_working] if self.last_working else []
        self.error = ""
        return sorted(answer, key=lambda address: address != self.last_working)

    async def _answer(self, seconds: float) -> list[TcpEndpoint] | str:
        try:
            lookup = self._lookup or asyncio.wrap_future(start_daemon("resolver", _look_up, self.endpoint))
        except RuntimeError as error:  # the process may start no more threads
            return str(error)
        self._lookup = lookup
        await asyncio.wait([lookup], timeout=seconds)
        if not lookup.done():
            return "no answer in time"
        self._lookup = None
        return lookup.result()


def _look_up(endpoint: TcpEndpoint) -> list[TcpEndpoint] | str:
    """Return the distinct addresses of the name, or the text of the error. Blocks."""
    try:
        entries = socket.getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
    except OSError as error:
        return error.strerror or str(error)
    return list(dict.fromkeys(TcpEndpoint(str(address[0]), endpoint.port) for *_, address in entries))
