"""User and group lookups in the host's name service (NSS), with a timeout and a short-lived cache."""

import asyncio
import grp
import os
import pwd
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, NamedTuple, TypeVar, cast

from store.codes.cluster import NAMES_UNAVAILABLE
from store.errors import UnavailableError
from store.threads import DaemonExecutor

LOOKUP_CACHE_SECONDS = 3.0
"""How long the result of a lookup is cached."""
LOOKUP_TIMEOUT_SECONDS = 3.0
"""How long callers wait for a lookup."""
_Key = TypeVar("_Key", int, str)
_Answer = TypeVar("_Answer")


def group_id(name: str) -> int | None:
    """Return the id of a system group, or None if the group does not exist."""
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def user_name(uid: int) -> str:
    """Return a user's name, or the uid as text if the user is unknown."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def groups_of(uid: int) -> frozenset[int]:
    """Return the ids of a user's current groups. The set is empty for an unknown user."""
    try:
        user = pwd.getpwuid(uid)
    except KeyError:
        return frozenset()
    return frozenset(os.getgrouplist(user.pw_name, user.pw_gid))


class _Lookup(NamedTuple):
    """A pending or completed lookup. The future's result is a pair of the completion time and the value."""

    started_at: float
    future: Future[Any]

    def is_expired(self, now: float) -> bool:
        """Return whether the lookup failed or its result is too old to reuse."""
        return self.future.done() and (
            self.future.exception() is not None or now >= cast(float, self.future.result()[0]) + LOOKUP_CACHE_SECONDS
        )


class NameService:
    """A caching name service client that runs lookups in two dedicated threads.

    The name service may hang (LDAP, SSSD). That blocks only these threads, which are daemon threads so that the agent can still
    exit. Concurrent callers with the same query share one lookup, and none waits longer than `LOOKUP_TIMEOUT_SECONDS` from the
    start of that lookup.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._cache: dict[tuple[Any, int | str], _Lookup] = {}
        self._gids: dict[str, int | None] = {}
        self._executor = DaemonExecutor(2, "names")

    async def query(self, lookup: Callable[[_Key], _Answer], key: _Key) -> _Answer:
        """Return `lookup(key)` for a uid or a name. Raises UnavailableError `names-unavailable` on a timeout or an OSError."""
        now = self._clock()
        self._cache = {query: entry for query, entry in self._cache.items() if not entry.is_expired(now)}
        entry = self._cache.get((lookup, key))
        if entry is None:
            entry = self._cache[lookup, key] = _Lookup(now, self._executor.submit(self._look_up, lookup, key))
        try:
            if not entry.future.done():
                remaining = entry.started_at + LOOKUP_TIMEOUT_SECONDS - now
                if remaining <= 0:
                    raise TimeoutError
                async with asyncio.timeout(remaining):
                    await asyncio.shield(asyncio.wrap_future(entry.future))
            answer: _Answer = entry.future.result()[1]
        except OSError:  # raised by the lookup, or a timeout
            raise UnavailableError(f"the name service did not respond to the lookup of {key}", code=NAMES_UNAVAILABLE) from None
        return answer

    async def name(self, uid: int) -> str:
        """Return a user's name, or the uid as text if the user is unknown or the name service is unavailable."""
        try:
            return await self.query(user_name, uid)
        except UnavailableError:
            return str(uid)

    async def gid(self, group: str) -> int | None:
        """Return a group's id, or its last known id while the name service is unavailable.

        Raises UnavailableError `names-unavailable` if no lookup of the group has ever succeeded.
        """
        try:
            self._gids[group] = await self.query(group_id, group)
        except UnavailableError:
            if group not in self._gids:
                raise
        return self._gids[group]

    def last_gid(self, group: str, default: int | None) -> int | None:
        """Return the last result of `gid` for a group without a lookup, or `default` if there is none."""
        return self._gids.get(group, default)

    def _look_up(self, lookup: Callable[[_Key], _Answer], key: _Key) -> tuple[float, _Answer]:
        answer = lookup(key)
        return self._clock(), answer


host_name_service = NameService()
"""The shared client for this host's name service."""
