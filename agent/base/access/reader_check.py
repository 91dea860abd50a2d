"""The check that ends the web sessions of users who were removed from the group with read access.

The C library reports an unreachable directory as an unknown user or group, so a failed lookup proves nothing. A removal is definite if
the group is known and does not list the user, and if one of these holds:

- The user is known, and its groups do not include that group.
- The user is unknown, and the group listed it at an earlier check. Deleting a user has that effect.
"""

import contextlib
import grp
import os
import pwd
from typing import NamedTuple

from agent.base.access import name_service
from agent.base.access.logins import Logins
from agent.base.access.web_sessions import WebSession
from agent.base.debounce import wait_for_event
from agent.base.settings.schema import ApiSettings
from store.errors import UnavailableError

CHECK_SECONDS = 20.0
"""The time between checks. With the timeouts of the lookups, a session ends within a minute."""


class _Group(NamedTuple):
    gid: int
    members: frozenset[str]


class _User(NamedTuple):
    name: str
    groups: frozenset[int]


def _look_up_group(name: str) -> _Group | None:
    try:
        group = grp.getgrnam(name)
    except KeyError:
        return None
    return _Group(group.gr_gid, frozenset(group.gr_mem))


def _look_up_user(uid: int) -> _User | None:
    try:
        user = pwd.getpwuid(uid)
    except KeyError:
        return None
    return _User(user.pw_name, frozenset(os.getgrouplist(user.pw_name, user.pw_gid)))


class ReaderCheck:
    """The check of one node's sessions against the user database."""

    def __init__(self, logins: Logins, settings: ApiSettings) -> None:
        self._logins = logins
        self._settings = settings
        self._listed_names: dict[str, str] = {}
        """By session ID, the name under which the group has listed the session's user."""

    async def run(self) -> None:
        """Check each new session immediately, and all sessions periodically, until cancelled."""
        while True:
            await wait_for_event(self._logins.session_opened, CHECK_SECONDS if self._logins.sessions() else None)
            self._logins.session_opened.clear()
            await self.check()

    async def check(self) -> None:
        """End the sessions whose user has definitely been removed."""
        may_anyone_connect = self._settings.mode & 0o002
        sessions = [session for session in self._logins.sessions() if session.owner.uid not in (0, os.geteuid())]
        self._listed_names = {session.id: self._listed_names[session.id] for session in sessions if session.id in self._listed_names}
        if may_anyone_connect:
            return
        for session in sessions:
            with contextlib.suppress(UnavailableError):
                if await self._was_removed(session):
                    self._logins.end(session)

    async def _was_removed(self, session: WebSession) -> bool:
        group = await name_service.host_name_service.query(_look_up_group, self._settings.group)
        if group is None or group.gid not in session.owner.groups:  # without the group, the user had another way to the socket
            return False
        user = await name_service.host_name_service.query(_look_up_user, session.owner.uid)
        if user is None:
            listed_name = self._listed_names.get(session.id)
            return listed_name is not None and listed_name not in group.members
        if user.name in group.members:
            self._listed_names[session.id] = user.name
            return False
        return group.gid not in user.groups
