"""Per-user connection quotas on the local socket. A client that exceeds its quota receives a 503 response."""

import os
from http import HTTPStatus
from typing import Any, ClassVar

from agent.access import name_service
from agent.access.clients import Client, client_of
from agent.access.quotas import Holder, Rank, Shares, holder_of
from agent.access.usernames import people
from agent.api.errors import problem
from agent.api.timeouts import PatientProtocol
from store.errors import UsageError
from store.limits import limit


class Door:
    """Admission control, shared by all connections to one socket."""

    def __init__(self, admin_group: str) -> None:
        hint = "end a program that holds them (`ss -xp` names it), or try again"
        self.shares = Shares(limit("api_clients"), "connections", code="too-many-clients", hint=hint)
        self.refused: list[LocalProtocol] = []
        """Refused connections that the client has not closed yet, oldest first."""
        self._admin_group = admin_group
        self._gid_at_start = name_service.group_id(admin_group)
        for uid in (0, os.geteuid()):
            people.expect(uid)

    def admit(self, client: Client) -> Holder:
        """Reserve a connection slot for the client, without waiting for the name service.

        Raises UsageError `too-many-clients` if the client's quota is used up.
        """
        holder = holder_of(client, name_service.names.last_gid(self._admin_group, self._gid_at_start))
        self.shares.take(holder)
        if holder.rank is not Rank.READER:
            people.expect(client.uid)
        return holder


class LocalProtocol(PatientProtocol):
    """A connection to the local socket. The peer's credentials are stored as `client` in the request state.

    The connection occupies its quota slot until it is closed and all its requests have finished. A client therefore cannot get more
    concurrent work done by sending a request and disconnecting.
    """

    door: ClassVar[Door]
    _holder: Holder | None = None
    _uses = 1
    """One reference for the connection itself, plus one for each request in progress."""

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        client = client_of(transport.get_extra_info("socket"))
        self.app_state = {**self.app_state, "client": client}
        try:
            self._holder = self.door.admit(client)
        except UsageError as error:
            self._refuse(error)
        else:
            self.app = self._answer

    def data_received(self, data: bytes) -> None:
        if self._holder is not None:
            super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self.app = self.config.loaded_app  # break the reference cycle
        if self in self.door.refused:
            self.door.refused.remove(self)
        self._release()

    async def _answer(self, scope: Any, receive: Any, send: Any) -> None:
        self._uses += 1
        try:
            await self.config.loaded_app(scope, receive, send)
        finally:
            self._release()

    def _release(self) -> None:
        self._uses -= 1
        if not self._uses and self._holder is not None:
            self.door.shares.give_back(self._holder)
            self._holder = None

    def _refuse(self, fault: UsageError) -> None:
        """Send a 503 response immediately, but keep the connection open until the request head timeout.

        Most clients do not read the response if sending their request fails.
        """
        response = problem(HTTPStatus.SERVICE_UNAVAILABLE, fault.code, fault.message, fault.hint)
        head = [b"HTTP/1.1 503 Service Unavailable", b"connection: close", *(b": ".join(header) for header in response.raw_headers)]
        self.transport.write(b"\r\n".join([*head, b"", response.body]))
        if self.transport.is_closing():  # the client has already disconnected
            return
        self.transport.write_eof()
        self.door.refused.append(self)
        if len(self.door.refused) > limit("api_refused"):
            self.door.refused.pop(0).transport.close()


def local_protocol(admin_group: str) -> type[LocalProtocol]:
    """Return a protocol class with its own `ConnectionGate` for one socket. uvicorn requires a class, not an instance."""

    class OfOneSocket(LocalProtocol):
        door = Door(admin_group)

    return OfOneSocket
