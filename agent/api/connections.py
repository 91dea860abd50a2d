"""The connections to the local socket: each user has a share of them, and who is beyond it is told so."""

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
    """What the connections of one socket share."""

    def __init__(self, admin_group: str) -> None:
        hint = "end a program that holds them (`ss -xp` names it), or try again"
        self.shares = Shares(limit("api_clients"), "connections", code="too-many-clients", hint=hint)
        self.refused: list[LocalProtocol] = []
        """Those that were refused and have not hung up yet, the oldest first."""
        self._admin_group = admin_group
        self._gid_at_start = name_service.group_id(admin_group)
        for uid in (0, os.geteuid()):
            people.expect(uid)

    def admit(self, client: Client) -> Holder:
        """Take a place for the client, without waiting for the name service. UsageError `too-many-clients`."""
        holder = holder_of(client, name_service.names.last_gid(self._admin_group, self._gid_at_start))
        self.shares.take(holder)
        if holder.rank is not Rank.READER:
            people.expect(client.uid)
        return holder


class LocalProtocol(PatientProtocol):
    """A connection to the local socket: it remembers who connected (`client` in the request's state).

    It holds its place until it is closed and its requests have ended: who asks and hangs up does not get more work done at a time.
    """

    door: ClassVar[Door]
    _holder: Holder | None = None
    _uses = 1
    """The connection itself, and its requests that are being answered."""

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        client = client_of(transport.get_extra_info("socket"))
        self.app_state = {**self.app_state, "client": client}
        try:
            self._holder = self.door.admit(client)
        except UsageError as fault:
            self._refuse(fault)
        else:
            self.app = self._answer

    def data_received(self, data: bytes) -> None:
        if self._holder is not None:
            super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self.app = self.config.loaded_app  # no cycle is left for the garbage collector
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
        """Answer at once, and stay as long as a head is waited for: most clients read no answer if they could not send their request."""
        answer = problem(HTTPStatus.SERVICE_UNAVAILABLE, fault.code, fault.message, fault.hint)
        head = [b"HTTP/1.1 503 Service Unavailable", b"connection: close", *(b": ".join(header) for header in answer.raw_headers)]
        self.transport.write(b"\r\n".join([*head, b"", answer.body]))
        if self.transport.is_closing():  # the client has gone already
            return
        self.transport.write_eof()
        self.door.refused.append(self)
        if len(self.door.refused) > limit("api_refused"):
            self.door.refused.pop(0).transport.close()


def local_protocol(admin_group: str) -> type[LocalProtocol]:
    """The protocol of one socket, with a door of its own: uvicorn takes a class."""

    class OfOneSocket(LocalProtocol):
        door = Door(admin_group)

    return OfOneSocket
