"""The child process that runs Apprise. It reads one JSON request from standard input and writes one JSON reply to standard output.

The request contains the URLs, which would be visible to all users in an argument. With a `title`, `body` and `type`, the message is
sent to the first URL. Otherwise the URLs are only validated. `client.Reply` describes the reply.

This file runs as a script in isolated mode, so it must not import Pathmesh. It supports Apprise 1.2.0 (Debian 12) and later.
"""

import contextlib
import json
import logging
import os
import re
import ssl
import sys
from importlib import import_module
from importlib.util import find_spec
from typing import Any

_MAX_RESPONSE_CHARS = 4096
_ELLIPSIS = "..."
_TEAMS_ERROR = re.compile(r"Microsoft Teams endpoint returned HTTP error ([45]\d\d)")
"""A Teams connector reports throttling in the body of a successful response, and Apprise checks only the status."""


class _Observer(logging.Handler):
    """A record of why a delivery failed. Apprise itself returns only success or failure."""

    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self.details: dict[str, Any] = {}

    def emit(self, record: logging.LogRecord) -> None:
        self.details.setdefault("response", record.getMessage()[:_MAX_RESPONSE_CHARS])

    def watch_requests(self) -> None:
        """Record the last failed HTTP request or, if none fails, the last response."""
        session = import_module("requests").Session
        send = session.send

        def observed_send(*arguments: Any, **options: Any) -> Any:
            try:
                response = send(*arguments, **options)
            except OSError as error:
                self.details = {"error": type(error).__name__, "response": ""}
                raise
            if not response.ok or self.details.get("status", 0) < 400:
                self.details = {"status": response.status_code, "response": response.text[:_MAX_RESPONSE_CHARS]}
            return response

        session.send = observed_send


def _cut(text: str, room: int) -> str:
    """Omit whole words from the end of a text that is too long."""
    if len(text) <= room:
        return text
    start = text[: max(0, room - len(_ELLIPSIS) + 1)]
    return re.sub(r"\S*\Z", "", start).rstrip() + _ELLIPSIS


def fit(title: str, body: str, title_limit: int, body_limit: int) -> tuple[str, str]:
    """Cut a message to a service's limits. The title counts towards the body's limit, because many services join the two."""
    room = body_limit - len(title) - len("\r\n")
    if room <= len(_ELLIPSIS):
        return "", _cut(title, body_limit)
    return _cut(title, title_limit) if title_limit > 0 else title, _cut(body, room)


def _trust_host_certificates(file: str | None) -> None:
    """Use the host's certificate authorities, as mail and the webhook do. An Apprise from pip would use its own list.

    `file` is their location, if OpenSSL does not know it.
    """
    if file:
        os.environ["SSL_CERT_FILE"] = file
    if bundle := ssl.get_default_verify_paths().cafile:
        os.environ.setdefault("REQUESTS_CA_BUNDLE", bundle)


def _count_recipients(service: Any) -> int:
    """Return the number of recipients in a service's URL. Apprise 1.2.0 has no method for this."""
    lists = (getattr(service, name, None) for name in ("targets", "topics", "channels"))
    return max((len(names) for names in lists if isinstance(names, list | tuple | set)), default=1)


def _handle(request: dict[str, Any]) -> dict[str, Any]:
    if find_spec("apprise") is None:
        return {"missing": True}
    apprise, observer = import_module("apprise"), _Observer()
    asset = apprise.AppriseAsset()
    asset.app_id = asset.app_desc = "Pathmesh"
    asset.image_url_mask = asset.image_url_logo = ""  # the readers' devices would fetch Apprise's icons from the internet
    services = [apprise.Apprise.instantiate(url, asset=asset) for url in request["urls"]]
    invalid = [index for index, service in enumerate(services) if service is None or not service.enabled]
    if invalid or "body" not in request:
        return {"invalid": invalid}
    _trust_host_certificates(request.get("certificates"))
    observer.watch_requests()
    logging.getLogger("apprise").addHandler(observer)
    title, body = fit(request["title"], request["body"], services[0].title_maxlen, services[0].body_maxlen)
    sender = apprise.Apprise(asset=asset)
    sender.add(services[0])
    # The text contains no markup, so it is valid Markdown. Converting it would only add backslashes, which count towards the limit.
    body_format = "markdown" if services[0].notify_format == "markdown" else "text"
    sent = sender.notify(body=body, title=title, notify_type=request["type"], body_format=body_format)
    if error := _TEAMS_ERROR.search(observer.details.get("response", "")):
        return observer.details | {"status": int(error[1])}
    # Apprise 1.2.0 mistakes the confirmation of a Slack webhook for a failure. Each retry would post the alert again.
    confirmed_by_slack = services[0].service_name == "Slack" and observer.details == {"status": 200, "response": "ok"}
    return {"sent": True} if sent or confirmed_by_slack else observer.details | {"recipients": _count_recipients(services[0])}


def main() -> None:
    """Answer one request."""
    try:
        with contextlib.redirect_stdout(sys.stderr):
            reply = _handle(json.load(sys.stdin))
    except Exception as error:  # its message and traceback might show a URL
        reply = {"crash": type(error).__name__}
    json.dump(reply, sys.stdout)


if __name__ == "__main__":
    main()
