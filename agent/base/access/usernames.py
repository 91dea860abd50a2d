"""The user name that is recorded in an edit, resolved without blocking the write.

The name is looked up in a separate thread when the user connects. A hanging lookup therefore delays neither a write, nor the lookup
of another user's name, nor the access checks in `agent.base.access.name_service`.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from agent.base.access import name_service
from store.limits import limit
from store.replica.audit_user import sanitize_user_name
from store.threads import start_daemon

USERNAME_CACHE_SECONDS = 60.0
"""How long a resolved name is used before it is looked up again."""


@dataclass(slots=True)
class _User:
    name: str
    refresh_at: float | None
    """When to repeat the lookup, or None while a lookup is in progress."""


class UsernameCache:
    """A cache of the last known names of users who write on this node."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._users: dict[int, _User] = {}

    def prefetch(self, uid: int) -> None:
        """Start a background lookup of the user's name, unless the name is fresh or a lookup is in progress."""
        if uid not in self._users and len(self._users) >= limit("people"):
            idle = next((other for other, user in self._users.items() if user.refresh_at is not None), None)
            if idle is None:
                return
            del self._users[idle]
        now = self._clock()
        user = self._users.get(uid) or self._users.setdefault(uid, _User(str(uid), now))
        if user.refresh_at is not None and user.refresh_at <= now:
            user.refresh_at = None
            try:
                start_daemon("person", self._look_up, uid, user)
            except RuntimeError:  # no thread can be started: the write proceeds without a fresh name
                user.refresh_at = now

    def name(self, uid: int) -> str:
        """Return the user's last known name without blocking, or the uid as text if no name is known yet."""
        self.prefetch(uid)
        return self._users[uid].name if uid in self._users else str(uid)

    def _look_up(self, uid: int, user: _User) -> None:
        ttl = name_service.LOOKUP_CACHE_SECONDS
        with suppress(OSError):
            if (name := name_service.user_name(uid)) != str(uid):  # an unavailable directory reports every user as unknown
                user.name, ttl = sanitize_user_name(name), USERNAME_CACHE_SECONDS
        user.refresh_at = self._clock() + ttl


username_cache = UsernameCache()
"""The shared cache for this host."""

_acting_users: dict[object, str] = {}
"""The acting user of each task.

A context variable would be inherited by tasks that a request starts, and those tasks later write for other users or for the agent.
"""


@contextmanager
def acting_for(person: str) -> Iterator[None]:
    """Attribute the edits that the current task makes inside the block to `person`."""
    task = asyncio.current_task()
    _acting_users[task] = person
    try:
        yield
    finally:
        del _acting_users[task]


def acting_user() -> str:
    """Return the user that the current task writes for, or an empty string if the agent is acting on its own."""
    return _acting_users.get(asyncio.current_task(), "")
