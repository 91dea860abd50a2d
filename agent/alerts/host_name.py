"""This host's fully qualified name, for the default sender address and the SMTP greeting."""

import contextlib
import socket

from store.threads import start_daemon

DNS_TIMEOUT_SECONDS = 3.0
"""How long a mail waits for the name service. A DNS outage must not use up the time that the delivery needs."""


def full_host_name(seconds: float = DNS_TIMEOUT_SECONDS) -> str:
    """Return the fully qualified name, or the short name if none is found within `seconds`. This blocks, so call it in a worker thread."""
    short = socket.gethostname()
    if "." in short:
        return short
    try:
        return start_daemon("host-name", _resolve, short).result(seconds)
    except TimeoutError:
        return short


def _resolve(short: str) -> str:
    """Prefer the canonical name, as `hostname --fqdn` does. `socket.getfqdn` can return `localhost.localdomain` or another host's name."""
    with contextlib.suppress(OSError, UnicodeError):
        canonical = socket.getaddrinfo(short, None, flags=socket.AI_CANONNAME)[0][3]
        if "." in canonical and not canonical.startswith("localhost."):
            return canonical
        name, aliases, _ = socket.gethostbyaddr(short)
        return next((alias for alias in (name, *aliases) if alias.lower().startswith(f"{short.lower()}.")), short)
    return short
