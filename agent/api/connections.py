"""Per-user connection quotas on the local socket. A client that exceeds its quota receives a 503 response."""

import os
from http import HTTPStatus
from typing import Any, ClassVar

from agent.api.errors import problem_response
from agent.api.timeouts import TimeoutProtocol
from agent.base.access import name_service
from agent.base.access.clients import Client, peer_credentials
from agent.base.access.quotas import SlotHolder, SlotQuota, UserTier, slot_holder_of
from agent.base.access.usernames import username_cache
from store.errors import UsageError
from store.limits import limit


class ConnectionGate:
    """Admission control, shared by all connections to one socket."""

    def __init__(self, admin_group: str) -> None:
        hint = "Try again, or stop the program that keeps the connections open. Run `ss -xp` to find the program"
        self.quota = SlotQuota(limit("api_clients"), "connections", code="too-many-clients", hint=hint)
        self.refused: list[LocalProtocol] = []
        """Refused connections that the client has not closed yet, oldest first."""
        self._admin_group = admin_group
        self._gid_at_start = name_service.group_id(admin_group)
        for uid in (0, os.geteuid()):
            username_cache.prefetch(uid)

    def admit(self, client: Client) -> SlotHolder:
        """Reserve a connection slot for the client, without waiting for the name service.

        Raises UsageError `too-many-clients` if the client's quota is used up.
        """
        holder = slot_holder_of(client, name_service.host_name_service.last_gid(self._admin_group, self._gid_at_start))
        self.quota.acquire(holder)
        if holder.tier is not UserTier.READER:
            username_cache.prefetch(client.uid)
        return holder


class LocalProtocol(TimeoutProtocol):
    """A connection to the local socket. The peer's credentials are stored as `client` in the request state.

    The connection occupies its quota slot until it is closed and all its requests have finished. A client therefore cannot get more
    concurrent work done by sending a request and disconnecting.
    """

    gate: ClassVar[ConnectionGate]
    _holder: SlotHolder | None = None
    _refcount = 1
    """One reference for the connection itself, plus one for each request in progress."""

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        client = peer_credentials(transport.get_extra_info("socket"))
        self.app_state = {**self.app_state, "client": client}
        try:
            self._holder = self.gate.admit(client)
        except UsageError as error:
            self._refuse(error)
        else:
            self.app = self._run_app

    def data_received(self, data: bytes | memoryview) -> None:
        if self._holder is not None:
            super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self.app = self.config.loaded_app  # break the reference cycle
        if self in self.gate.refused:
            self.gate.refused.remove(self)
        self._release()

    async def _run_app(self, scope: Any, receive: Any, send: Any) -> None:
        self._refcount += 1
        try:
            await self.config.loaded_app(scope, receive, send)
        finally:
            self._release()

    def _release(self) -> None:
        self._refcount -= 1
        if not self._refcount and self._holder is not None:
            self.gate.quota.release(self._holder)
            self._holder = None

    def _refuse(self, error: UsageError) -> None:
        """Send a 503 response immediately, but keep the connection open until the request head timeout.

        Most clients do not read the response if sending their request fails.
        """
        response = problem_response(HTTPStatus.SERVICE_UNAVAILABLE, error.code, error.message, error.advice)
        head = [b"HTTP/1.1 503 Service Unavailable", b"connection: close", *(b": ".join(header) for header in response.raw_headers)]
        self.transport.write(b"\r\n".join([*head, b"", response.body]))
        if self.transport.is_closing():  # the client has already disconnected
            return
        self.transport.write_eof()
        self.gate.refused.append(self)
        if len(self.gate.refused) > limit("api_refused"):
            self.gate.refused.pop(0).transport.close()


def make_local_protocol(admin_group: str) -> type[LocalProtocol]:
    """Return a protocol class with its own `ConnectionGate` for one socket. uvicorn requires a class, not an instance."""

    class SocketProtocol(LocalProtocol):
        gate = ConnectionGate(admin_group)

    return SocketProtocol
