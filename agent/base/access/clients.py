"""Identification of clients on the local socket, and the check for write access.

The kernel reports the peer's credentials (`SO_PEERCRED`, `SO_PEERGROUPS`, see unix(7)). Any client that passes the socket's mode
and group may read. Root, the agent's own user and members of the admin group may also write.

Group membership is that of the connecting process. A web session lasts for hours, so its user must also still be in the group at
the time of each write.

To authorize a client of the socket, the name service is asked only for the ID of the admin group. While it hangs, the last known ID
is used. Root and the agent's own user do not depend on it, and a change never waits for the name of its user.
"""

import os
import socket
import struct
from dataclasses import dataclass

from starlette.requests import Request

from agent.base.access import name_service
from store.errors import PathmeshError

_SO_PEERGROUPS = 59
_CREDENTIALS = struct.Struct("3i")
_GROUPS_BYTES = 1024
"""Buffer size for 256 group ids, the largest buffer that Python's getsockopt supports."""


@dataclass(frozen=True, slots=True)
class Client:
    """The credentials of a connected process.

    For a request from a web session, `session` identifies the session and the credentials are those of the process that requested
    the login link.
    """

    pid: int
    uid: int
    groups: frozenset[int]
    session: str = ""

    @property
    def is_owner(self) -> bool:
        """Whether the client is root or the agent's own user."""
        return self.uid in (0, os.geteuid())


def peer_credentials(connection: socket.socket) -> Client:
    """Return the credentials of the connection's peer, as reported by the kernel."""
    pid, uid, gid = _CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    groups = frozenset({gid})
    try:
        packed = connection.getsockopt(socket.SOL_SOCKET, _SO_PEERGROUPS, _GROUPS_BYTES)
        groups |= frozenset(struct.unpack(f"{len(packed) // 4}I", packed))
    except OSError:
        pass  # an old kernel, or a process with too many groups: use only the primary group
    return Client(pid, uid, groups)


async def may_write(client: Client, admin_group: str) -> bool:
    """Return whether the client is root, the agent's own user or a member of the admin group.

    The user of a web session must still be in the group. Raises UnavailableError `names-unavailable` if the name service is needed
    and does not respond.
    """
    if client.is_owner:
        return True
    admin_gid = await name_service.host_name_service.gid(admin_group)
    if admin_gid is None or admin_gid not in client.groups:
        return False
    return not client.session or admin_gid in await name_service.host_name_service.query(name_service.groups_of, client.uid)


async def require_writer(request: Request, admin_group: str) -> Client:
    """Return the request's client if it has write access.

    Raises PathmeshError `forbidden` (403) if it does not, or UnavailableError `names-unavailable` if access cannot be determined.
    """
    client: Client = request.scope["state"]["client"]
    if await may_write(client, admin_group):
        return client
    raise PathmeshError(
        f"uid {client.uid} has read-only access on this node",
        code="forbidden",
        hint=f"Make the change as root or as a member of the group {admin_group}",
    )
