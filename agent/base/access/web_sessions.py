"""One-time login links and web sessions. This module does no I/O: the time and the random source are arguments.

A link's secret is issued once and opens one session, within a few minutes. A session has two secrets: that of its cookie, and
the *session key*, which the page keeps where only its own origin can read it. Only the SHA-256 hash of each secret is kept, so none can
be recovered from the node's tables.

A session acts for the process that requested the link. It ends a fixed time after it began, or when the agent exits. Secrets that
another process captures on the port while no agent is listening are therefore useless.
"""

import base64
import hashlib
import hmac
from collections import Counter
from collections.abc import Callable, Mapping
from typing import NamedTuple

from store.errors import UsageError
from store.limits import limit

_SECRET_BYTES = 32
SECRET_CHARS = 43
"""The length of a secret in base64url without padding."""
CLOCK_STEP_SECONDS = 300
"""A session whose start is more than this far in the future was opened before the clock was set back."""
_NEW_LINK_HINT = "Run `pathmesh web-login` on the node to get a new link"


class SessionOwner(NamedTuple):
    """The credentials of the process that requested a link, as reported by the kernel."""

    uid: int
    groups: tuple[int, ...]
    pid: int = 0


class WebSession(NamedTuple):
    """An open session. `id` and `key_hash` are the hex hashes of its two secrets. Times are wall-clock seconds."""

    id: str
    owner: SessionOwner
    began: float
    expires: float
    key_hash: str

    @property
    def label(self) -> str:
        """The short id that is shown in logs and to users."""
        return self.id[:8]

    def has_key(self, key: str) -> bool:
        """Return whether this is the session's key."""
        return hmac.compare_digest(hash_secret(key), self.key_hash)

    def is_valid_at(self, now: float) -> bool:
        """Return whether the session is valid at `now`. Setting the clock back does not extend a session."""
        return self.began - CLOCK_STEP_SECONDS <= now < self.expires


class OpenedSession(NamedTuple):
    """A new session, the secret for its cookie, its key, and the ids of the sessions that expired or were evicted when it was opened."""

    secret: str
    key: str
    session: WebSession
    ended: tuple[str, ...]


class _Link(NamedTuple):
    owner: SessionOwner
    expires: float
    used: bool


class WebSessions:
    """The links and sessions of one node. `random(n)` must return n unpredictable bytes."""

    def __init__(self, random: Callable[[int], bytes]) -> None:
        self._random = random
        self._links: dict[str, _Link] = {}
        self._sessions: dict[str, WebSession] = {}

    def __len__(self) -> int:
        return len(self._sessions)

    def issue_link(self, owner: SessionOwner, now: float) -> str:
        """Create a link and return its secret. If the link limit is reached, an old link is evicted."""
        self._links = {key: link for key, link in self._links.items() if now < link.expires}
        while len(self._links) >= limit("web_links"):
            del self._links[_eviction_candidate(self._links)]
        secret = self._new_secret()
        self._links[hash_secret(secret)] = _Link(owner, now + limit("web_link_seconds"), False)
        return secret

    def redeem(self, secret: str, now: float) -> OpenedSession:
        """Exchange a link's secret for a new session.

        Raises UsageError: `link-used`, `link-expired`, or `link-unknown` if the link was never issued or has been discarded.
        """
        key = hash_secret(secret)
        link = self._links.get(key)
        if link is None:
            raise UsageError("this link is invalid on this node or has expired", code="link-unknown", hint=_NEW_LINK_HINT)
        if now >= link.expires:
            raise UsageError("this link has expired", code="link-expired", hint=_NEW_LINK_HINT)
        if link.used:
            raise UsageError("this link has already been used", code="link-used", hint=_NEW_LINK_HINT)
        self._links[key] = link._replace(used=True)
        ended = self.expire(now)
        while len(self._sessions) >= limit("web_sessions"):
            evicted = _eviction_candidate(self._sessions)
            del self._sessions[evicted]
            ended += (evicted,)
        cookie = self._new_secret()
        session_key = self._new_secret()
        session = WebSession(hash_secret(cookie), link.owner, now, now + limit("web_session_seconds"), hash_secret(session_key))
        self._sessions[session.id] = session
        return OpenedSession(cookie, session_key, session, ended)

    def find(self, secret: str, now: float) -> WebSession | None:
        """Return the session for a cookie's secret, or None if it is unknown or has expired."""
        session = self._sessions.get(hash_secret(secret))
        return session if session is not None and session.is_valid_at(now) else None

    def active(self, now: float) -> tuple[WebSession, ...]:
        """Return the unexpired sessions, oldest first."""
        return tuple(session for session in self._sessions.values() if session.is_valid_at(now))

    def end(self, session_id: str) -> bool:
        """End a session and return whether it existed."""
        return self._sessions.pop(session_id, None) is not None

    def forget_links(self) -> None:
        """Invalidate all links issued so far."""
        self._links.clear()

    def expire(self, now: float) -> tuple[str, ...]:
        """Remove the expired sessions and return their ids."""
        expired = tuple(key for key, session in self._sessions.items() if not session.is_valid_at(now))
        for key in expired:
            del self._sessions[key]
        return expired

    def _new_secret(self) -> str:
        return base64.urlsafe_b64encode(self._random(_SECRET_BYTES)).decode().rstrip("=")


def hash_secret(secret: str) -> str:
    """Return the hash under which a secret is stored."""
    return hashlib.sha256(secret.encode(errors="replace")).hexdigest()


def _eviction_candidate(entries: Mapping[str, _Link] | Mapping[str, WebSession]) -> str:
    """Return the key of the oldest entry of the user with the most entries, so that a heavy user does not evict other users."""
    counts = Counter(entry.owner.uid for entry in entries.values())
    highest = max(counts.values())
    return next(key for key, entry in entries.items() if counts[entry.owner.uid] == highest)
