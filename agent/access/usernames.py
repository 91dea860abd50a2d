"""For whom a write is made, by a name that is never waited for.

The name is looked up when its user connects, in a thread of its own: a lookup that hangs holds up neither a write, nor another user's name,
nor the questions that decide who may write (`agent.access.name_service`).
"""

import asyncio
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from agent.access import name_service
from store.limits import limit
from store.replica.audit_user import plain_name

NAME_SECONDS = 60.0
"""For so long a name is not asked for again."""


@dataclass(slots=True)
class _User:
    name: str
    due: float | None
    """When to ask again; None while the answer is awaited."""


class People:
    """The last known names of those who write here."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._users: dict[int, _User] = {}

    def expect(self, uid: int) -> None:
        """Have the user's name looked up, unless it is fresh or on its way."""
        if uid not in self._users and len(self._users) >= limit("people"):
            idle = next((other for other, user in self._users.items() if user.due is not None), None)
            if idle is None:
                return
            del self._users[idle]
        now = self._clock()
        user = self._users.get(uid) or self._users.setdefault(uid, _User(str(uid), now))
        if user.due is not None and user.due <= now:
            user.due = None
            try:
                threading.Thread(target=self._look_up, args=(uid, user), name="person", daemon=True).start()
            except RuntimeError:  # no thread to be had: the write goes on without
                user.due = now

    def name(self, uid: int) -> str:
        """The last name that was said of a user, at once; the number while there is none."""
        self.expect(uid)
        return self._users[uid].name if uid in self._users else str(uid)

    def _look_up(self, uid: int, user: _User) -> None:
        rest = name_service.MEMBERSHIP_SECONDS
        with suppress(OSError):
            if (name := name_service.user_name(uid)) != str(uid):  # a directory that is down knows nobody
                user.name, rest = plain_name(name), NAME_SECONDS
        user.due = self._clock() + rest


people = People()
"""The host's."""

_acting: dict[object, str] = {}
"""By task. A context variable would be inherited by what a request starts, which goes on to write for others or for nobody."""


@contextmanager
def acting_for(person: str) -> Iterator[None]:
    """The edits that this task makes meanwhile name the person."""
    task = asyncio.current_task()
    _acting[task] = person
    try:
        yield
    finally:
        del _acting[task]


def acting_person() -> str:
    """For whom this task writes; empty if the agent does by itself."""
    return _acting.get(asyncio.current_task(), "")
