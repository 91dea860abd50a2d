"""The ASGI application of the web port. It serves static files to any client, and the local socket's API to clients with a session.

Security depends on the order of the checks:

1. The origin of the request.
2. Whether the request requires a session, and has both its cookie and its key.
3. The API's own access control, applied to the client on whose behalf the session acts.
"""

import asyncio
from http import HTTPStatus
from typing import Annotated, Any

import msgspec
from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from agent.api.errors import handle_pathmesh_error, problem_response
from agent.api.requests import body_as
from agent.base.access.clients import Client
from agent.base.access.logins import Logins
from agent.base.access.web_sessions import SECRET_CHARS, WebSession
from agent.web.headers import HTTPS_COOKIE_PREFIX, SECURITY_HEADERS, SESSION_KEY_HEADER, check_origin, cookie_of, is_public_host, set_cookie
from agent.web.static_files import StaticFile
from store.errors import PathmeshError, UsageError
from store.limits import limit

LOGIN, LOGOUT = "/login", "/logout"
_PAGES = {"/": "index.html", LOGIN: "login.html"}


class LoginBody(msgspec.Struct, forbid_unknown_fields=True):
    """The secret of a one-time link."""

    link: Annotated[str, msgspec.Meta(min_length=1, max_length=2 * SECRET_CHARS)]


class WebApp:
    """The ASGI application of the web port."""

    def __init__(self, logins: Logins, api: ASGIApp, files: dict[str, StaticFile]) -> None:
        self._logins = logins
        self._api = api
        self._files = files

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return
        if is_public_host(Headers(scope=scope).get("host", ""), self._logins.public_url):
            scope = {**scope, "scheme": "https"}  # determines the session cookie, and the URLs of redirects
        request = Request(scope, receive, send)
        started = False

        async def send_secured(message: Message) -> None:
            nonlocal started
            if message["type"] == "http.response.start":
                started = True
                headers = MutableHeaders(raw=message.setdefault("headers", []))
                headers.setdefault("cache-control", "no-store")
                message["headers"] = [*headers.raw, *SECURITY_HEADERS]
            await send(message)

        try:
            check_origin(request.method, request.headers, self._logins.public_url)
            session = self._find_session(request)
            scope["state"]["assign_session"]("" if session is None else session.id)
            response = await self._handle_page_request(request, session)
            if response is not None:
                await response(scope, receive, send_secured)
                return
            if session is None:
                await _no_session()(scope, receive, send_secured)
                return
            async with self._logins.while_valid(session):
                await self._api(_session_scope(scope, session), receive, send_secured)
        except PathmeshError as error:
            await (await handle_pathmesh_error(request, error))(scope, receive, send_secured)
        except TimeoutError:  # the session ended during the request
            if started:
                scope["state"]["abort"]()
            else:
                await _no_session()(scope, receive, send_secured)

    async def _handle_page_request(self, request: Request, session: WebSession | None) -> Response | None:
        """Handle login, logout and static files. Return None for a request that the API must handle."""
        path = request.url.path
        if path == LOGOUT and request.method == "POST":
            return self._logout(request, session)
        if path == LOGIN and request.method == "POST":
            return await self._login(request)
        file = self._requested_file(request)
        if file is None:
            return None
        if path == "/" and session is None:
            return RedirectResponse(LOGIN, HTTPStatus.SEE_OTHER)
        return file.response(request.headers.get("if-none-match", ""))

    def _requested_file(self, request: Request) -> StaticFile | None:
        path = request.url.path
        name = _PAGES.get(path) or path.removeprefix("/static/")
        if request.method not in ("GET", "HEAD") or path == f"/{name}":
            return None
        return self._files.get(name)

    async def _login(self, request: Request) -> Response:
        seconds = limit("request_head_seconds")
        try:
            async with asyncio.timeout(seconds):
                body = await body_as(request, LoginBody, max_bytes=limit("web_request_bytes"))
        except TimeoutError:
            raise UsageError(f"the request body was not received within {seconds} s", code="malformed") from None
        session = self._logins.redeem(body.link)
        cookie = set_cookie(self._cookie_name(request), session.secret, limit("web_session_seconds"))
        headers = {"set-cookie": cookie, SESSION_KEY_HEADER: session.key}
        return Response(status_code=HTTPStatus.NO_CONTENT, headers=headers)

    def _logout(self, request: Request, session: WebSession | None) -> Response:
        if session is None:
            return _no_session()
        self._logins.end(session)
        return Response(status_code=HTTPStatus.NO_CONTENT, headers={"set-cookie": set_cookie(self._cookie_name(request), "", 0)})

    def _find_session(self, request: Request) -> WebSession | None:
        """Return the request's session. A browser loads the static files itself, and so without the key."""
        secret = cookie_of(request.headers.get("cookie", ""), self._cookie_name(request))
        session = self._logins.find(secret) if secret else None
        if session is None or self._requested_file(request) is not None:
            return session
        return session if session.has_key(request.headers.get(SESSION_KEY_HEADER, "")) else None

    def _cookie_name(self, request: Request) -> str:
        """Return the name of the session cookie. The loopback port has no TLS, so its cookie cannot be `Secure`."""
        return (HTTPS_COOKIE_PREFIX if request.scope["scheme"] == "https" else "") + self._logins.cookie


def _no_session() -> Response:
    return problem_response(
        HTTPStatus.UNAUTHORIZED,
        "no-session",
        "you are not logged in, or your session has ended",
        "Run `pathmesh web-login` and open the link",
    )


def _session_scope(scope: Scope, session: WebSession) -> dict[str, Any]:
    """Return the request's scope as if the process that requested the session's login link had sent it."""
    client = Client(session.owner.pid, session.owner.uid, frozenset(session.owner.groups), session.label)
    headers = [(name, value) for name, value in Headers(scope=scope).raw if name not in (b"cookie", SESSION_KEY_HEADER.encode())]
    return {**scope, "headers": headers, "state": {**scope["state"], "client": client, "is_remote": True}}
