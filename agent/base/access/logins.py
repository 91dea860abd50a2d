"""Login to the web page: issues one-time links, opens sessions, and cancels a session's requests when it ends."""

import asyncio
import contextlib
import re
import secrets
import time
from collections.abc import AsyncIterator, Callable

import structlog

from agent.base.access.clients import Client
from agent.base.access.web_sessions import OpenedSession, SessionOwner, WebSession, WebSessions
from store.codes.cluster import WEB_FAILED
from store.errors import UnavailableError, UsageError

log = structlog.get_logger("web")


class Logins:
    """The login state of one node's web page.

    `listen` is `HOST:PORT`, or None if the page is disabled. `name` distinguishes this node's cookie from those of other nodes.
    `public_url` is the HTTPS origin at which a proxy serves the page, if there is one.
    """

    def __init__(self, listen: str | None, name: str, wall: Callable[[], float] = time.time, *, public_url: str | None = None) -> None:
        # For `localhost`, a browser may try another address first, where another process could be listening to capture links.
        self.listen = listen and re.sub(r"^localhost(?=:)", "127.0.0.1", listen, flags=re.IGNORECASE)
        self.public_url = public_url
        self.cookie = f"pathmesh-{name}"
        self.server_error = ""
        """Why the page is not being served although it is enabled. Set by the page's server."""
        self.on_session_end: Callable[[str], None] = lambda session_id: None
        """Called with the id of each session that ends. Clients that presented that session are unauthenticated from then on."""
        self.session_opened = asyncio.Event()
        """Set by each login, and cleared by the `ReaderCheck`."""
        self._wall = wall
        self._sessions = WebSessions(secrets.token_bytes)
        self._request_timeouts: dict[str, set[asyncio.Timeout]] = {}

    def issue_link(self, client: Client) -> str:
        """Return the URL of a new one-time link whose session will act for this client.

        Raises UsageError `web-off` or UnavailableError `web-failed` if the page is not served. Raises UsageError `forbidden` if the
        client is a web session, because a session must not be able to renew itself.
        """
        if self.listen is None:
            raise UsageError(
                "the web page is disabled on this node",
                code="web-off",
                hint='Set web.listen, for example to "127.0.0.1:480", and restart the agent',
            )
        if client.session:
            raise UsageError("a web session cannot create login links", code="forbidden", hint="Run `pathmesh web-login` on the node")
        if self.server_error:
            raise UnavailableError(self.server_error, code=WEB_FAILED)
        secret = self._sessions.issue_link(SessionOwner(client.uid, tuple(sorted(client.groups)), client.pid), self._wall())
        log.info("login link created", uid=client.uid, pid=client.pid)
        origin = self.public_url or f"http://{self.listen}"
        return f"{origin}/login#{secret}"

    def local_link(self, link: str) -> str:
        """Return a link from `issue_link` with the loopback address, which works without the proxy."""
        return f"http://{self.listen}/login#{link.partition('#')[2]}"

    def redeem(self, secret: str) -> OpenedSession:
        """Exchange a link's secret for a session. See `WebSessions.redeem`."""
        opened = self._sessions.redeem(secret, self._wall())
        for session_id in opened.ended:
            self._cancel_requests(session_id)
        log.info("session opened", session=opened.session.label, uid=opened.session.owner.uid)
        self.session_opened.set()
        return opened

    def find(self, secret: str) -> WebSession | None:
        """Return the session for a cookie's secret, or None if it is unknown or has expired."""
        return self._sessions.find(secret, self._wall())

    def sessions(self) -> tuple[WebSession, ...]:
        """Return the open sessions, oldest first. Expired sessions are removed, so that a clock change cannot revive them."""
        for session_id in self._sessions.expire(self._wall()):
            self._cancel_requests(session_id)
        return self._sessions.active(self._wall())

    def end(self, session: WebSession) -> None:
        """End a session and cancel its responses in progress."""
        if self._sessions.end(session.id):
            self._cancel_requests(session.id)
            log.info("session ended", session=session.label, uid=session.owner.uid)

    def end_all(self) -> tuple[WebSession, ...]:
        """End all sessions and invalidate all issued links. Return the sessions that were ended."""
        self._sessions.forget_links()
        ended = self.sessions()
        for session in ended:
            self.end(session)
        return ended

    @contextlib.asynccontextmanager
    async def while_valid(self, session: WebSession) -> AsyncIterator[None]:
        """Guard a response to a session. The block is interrupted with TimeoutError when the session ends."""
        async with asyncio.timeout(max(0.0, session.expires - self._wall())) as timeout:
            timeouts = self._request_timeouts.setdefault(session.id, set())
            timeouts.add(timeout)
            try:
                yield
            finally:
                timeouts.discard(timeout)
                if not timeouts:
                    self._request_timeouts.pop(session.id, None)

    def _cancel_requests(self, session_id: str) -> None:
        for timeout in self._request_timeouts.get(session_id, ()):
            timeout.reschedule(asyncio.get_running_loop().time())
        self.on_session_end(session_id)
