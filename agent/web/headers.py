"""Security headers, session cookies and origin checks for the web port.

The port is reachable by every local process and, through the browser, by every site that the user visits. Three rules apply:

- `Host` must be a loopback name or that of `web.public_url`. Otherwise a site could point its own name at this port (DNS rebinding).
- A write must come from a page of the same origin.
- A request that the browser marks as initiated by another site is refused (Fetch Metadata, `Sec-Fetch-Site`).

`Forwarded` and `X-Forwarded-*` are never read, because any local process can send them.

Browsers send a cookie to every port of a host, so the cookie alone gets only the page's static files. A request to the API also needs the
session key in `SESSION_KEY_HEADER`. The response to a login has that key in the same header.

At the public address, the cookie is `Secure` and has the prefix `__Host-`, so that other hosts of the domain cannot set it. The cookie
for a loopback address is not `Secure`, because that port has no TLS. The agent keeps only a hash of it, in memory, so a cookie that an
impostor collects while the agent is stopped is useless.

The secret of a login link follows the `#`, so that browsers send it in no URL. A link never has `localhost` for the address that the
agent listens on, because a browser may try another address (`::1`) first.
"""

import re
from collections.abc import Mapping

from store.errors import UsageError

CSP = "; ".join(
    (
        "default-src 'none'",
        "script-src 'self'",
        "style-src 'self'",
        "connect-src 'self'",
        "img-src 'self'",
        "form-action 'none'",
        "frame-ancestors 'none'",
        "base-uri 'none'",
        "require-trusted-types-for 'script'",
        "trusted-types 'none'",
    )
)
"""The Content-Security-Policy (CSP level 3, Trusted Types): only the page's own files, no inline code, and no markup built from strings."""

SECURITY_HEADERS: tuple[tuple[bytes, bytes], ...] = (
    (b"content-security-policy", CSP.encode()),
    (b"x-content-type-options", b"nosniff"),
    (b"x-frame-options", b"DENY"),
    (b"referrer-policy", b"no-referrer"),
    (b"cross-origin-opener-policy", b"same-origin"),
    (b"cross-origin-resource-policy", b"same-origin"),
    (b"cross-origin-embedder-policy", b"require-corp"),
    (b"permissions-policy", b"camera=(), geolocation=(), microphone=()"),
)

SESSION_KEY_HEADER = "pathmesh-session-key"

HTTPS_COOKIE_PREFIX = "__Host-"
"""Browsers accept a cookie with this prefix only over HTTPS and from the host itself, so other hosts of the domain cannot plant one."""

_SAFE_METHODS = frozenset({"GET", "HEAD"})
_TRUSTED_FETCH_SITES = frozenset({"same-origin", "none"})
_HOST = re.compile(r"(\[[0-9a-fA-F:.]{2,45}\]|[A-Za-z0-9.-]{1,253})(?::[0-9]{1,5})?")
_LOOPBACK = re.compile(r"127(?:\.[0-9]{1,3}){3}|localhost|\[::1\]", re.IGNORECASE)


def is_public_host(host: str, public_url: str | None) -> bool:
    """Return whether a `Host` header has the host and port of `public_url`, which must be normalized as in the settings."""
    match = _HOST.fullmatch(host)
    return match is not None and public_url == f"https://{match[1] if host == f'{match[1]}:443' else host}".lower()


def check_origin(method: str, headers: Mapping[str, str], public_url: str | None = None) -> None:
    """Raise `UsageError` unless the request comes from this page. Header names must be in lower case.

    The code is `wrong-host` for a host that is neither that of `public_url` nor a loopback name. The port of a loopback name is ignored,
    because it may be forwarded. The code is `wrong-origin` for a request from another site or from a page on another port.

    A link from another site may open the page in a window, but not in a frame. A browser without Fetch Metadata still sends
    `Origin` with every request whose response it would let another site read.
    """
    host = headers.get("host", "")
    own_origin = _own_origin(host, public_url)
    site, origin = headers.get("sec-fetch-site"), headers.get("origin")
    if origin is not None and origin == public_url and origin != own_origin:
        raise UsageError(
            f"the request comes from web.public_url, but its Host header is {host[:80]!r}",
            code="wrong-origin",
            hint="Configure the proxy to pass the Host header unchanged. For nginx, use `proxy_set_header Host $http_host;`",
        )
    if method in _SAFE_METHODS:
        is_navigation = headers.get("sec-fetch-mode") == "navigate" and headers.get("sec-fetch-dest", "document") == "document"
        allowed = origin in (None, own_origin) and (site is None or site in _TRUSTED_FETCH_SITES or is_navigation)
    else:
        allowed = origin == own_origin and site in (None, "same-origin")
    if not allowed:
        raise _wrong_origin(origin or site or "none")


def cookie_of(header: str, name: str) -> str:
    """Return the value of a cookie (RFC 6265, section 5.4), or an empty string if the cookie is missing or occurs more than once."""
    values = [value for key, _, value in (part.strip().partition("=") for part in header.split(";")) if key == name]
    return values[0] if len(values) == 1 else ""


def set_cookie(name: str, value: str, seconds: int) -> str:
    """Return the `Set-Cookie` value for a session. It is `Secure` if the name has `HTTPS_COOKIE_PREFIX`."""
    secure = "; Secure" if name.startswith(HTTPS_COOKIE_PREFIX) else ""
    return f"{name}={value}; Path=/; Max-Age={seconds}{secure}; HttpOnly; SameSite=Strict"


def _own_origin(host: str, public_url: str | None) -> str:
    """Return the origin of the page that is served at `host`. Raise `UsageError` if the page is not served there."""
    if public_url is not None and is_public_host(host, public_url):
        return public_url
    match = _HOST.fullmatch(host)
    if match is None or not _LOOPBACK.fullmatch(match[1]):
        raise UsageError(
            f"host {host[:80]!r} is rejected because this page is served only on loopback addresses and at web.public_url",
            code="wrong-host",
            hint="Use the address that `pathmesh web-login` prints. Behind a proxy, set web.public_url to the address in the browser",
        )
    return f"http://{host}"


def _wrong_origin(origin: str) -> UsageError:
    return UsageError(
        f"origin {origin[:80]!r} is rejected because only the Pathmesh web page may send this request",
        code="wrong-origin",
        hint="Reload the page",
    )
