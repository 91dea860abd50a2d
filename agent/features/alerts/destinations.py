"""Alert destinations: delivery by mail, through Apprise, by webhook and by running a program.

The reason for a failed delivery is logged and gossiped to all nodes. This module therefore writes its own error messages, because
those of a library or a server may quote a secret.
"""

import asyncio
import base64
import contextlib
import hashlib
import os
import re
import smtplib
import socket
import ssl
import stat
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formatdate, make_msgid
from functools import partial
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import NamedTuple
from urllib.parse import SplitResult, quote, unquote, unquote_to_bytes, urlsplit

import msgspec

from agent.base.settings.notify_file import SETTING, read_notify_file
from agent.base.settings.schema import AlertsSettings
from agent.base.settings.value_types import is_url
from agent.base.standalone import host_certificates
from agent.features.alerts.message import AlertMessage
from agent.features.alerts.notify.client import notify
from agent.features.alerts.short_message import short_document
from apply.host.run_command import HostProgramRunner
from store.codes.host import PROGRAM_MISSING, PROGRAM_STUCK, PROGRAM_TIMEOUT
from store.errors import PathmeshError
from store.text_decoding import InvalidText, blank_unprintable, read_text
from store.threads import start_daemon

DNS_TIMEOUT_SECONDS = 3.0
"""How long a mail waits for the name service. A DNS outage must not use up the time that the delivery needs."""
_ID_HASH_ITERATIONS = 50_000
"""PBKDF2 iterations for destination ids. Nodes compare ids to recognise a shared destination, and guessing a URL from one must be
costly.
"""
_MAX_SECRET_BYTES = 8192
_MAX_RESPONSE_BYTES = 4096
_MAX_APPRISE_PROCESSES = 4
"""How many deliveries through Apprise run at once. The processes count towards the memory limit of the agent's unit."""


class DeliveryError(Exception):
    """A failed delivery attempt.

    `reason` is safe to show to anyone. `response` is the destination's own error text, shown only to the admin who requested a test.
    `refused` means that the same attempt will probably fail again.
    """

    def __init__(self, reason: str, response: str = "", *, refused: bool = False) -> None:
        super().__init__(reason)
        self.reason, self.response, self.refused = reason, response, refused


class Shortened(NamedTuple):
    """A delivery that succeeded only in the short form. The fields are those of `DeliveryError`."""

    reason: str
    response: str


class Destination(NamedTuple):
    """A recipient of alerts.

    `id` is the same on every node that has this destination, and `label` is for display. Neither reveals a secret. `send` raises
    `DeliveryError`.
    """

    id: str
    label: str
    send: Callable[[AlertMessage], Awaitable[Shortened | None]]


def configured_destinations(settings: AlertsSettings, cluster: str, seconds: float) -> list[Destination]:
    """Return all destinations that the settings specify. Each delivery attempt times out after `seconds`."""

    def make_id(method: str, address: object) -> str:
        digest = hashlib.pbkdf2_hmac("sha256", str(address).encode(), f"alerts {cluster}".encode(), _ID_HASH_ITERATIONS, 6)
        return f"{method}-{digest.hex()}"

    configured = [
        Destination(make_id("mail", to.lower()), f"mail to {to}", _ThreadedSender(partial(_send_mail, settings, to), seconds))
        for to in settings.mail_to
    ]
    if settings.notify is not None:
        content, slots = read_notify_file(settings.notify), asyncio.Semaphore(_MAX_APPRISE_PROCESSES)
        for number, url in content.urls.items():
            configured.append(Destination(make_id("notify", url), f"notify line {number}", partial(_notify, slots, url, seconds)))
        unusable = {f"notify line {number}": "the line is not a valid Apprise URL" for number in content.malformed}
        if content.issue is not None:
            unusable["notify"] = f"{SETTING}: {content.issue.message} (restart the agent after you fix this)"
        configured += [Destination(make_id("notify", label), label, partial(_refuse, reason)) for label, reason in unusable.items()]
    if (webhook := settings.webhook) is not None:
        send = _ThreadedSender(partial(_post_webhook, webhook), seconds)
        configured.append(Destination(make_id("webhook", _without_credentials(webhook)), "webhook", send))
    if (program := settings.program) is not None:
        configured.append(Destination(make_id("program", program), "program", partial(_run_program, HostProgramRunner(), program, seconds)))
    return configured


def _send_mail(settings: AlertsSettings, to: str, message: AlertMessage, seconds: float) -> None:
    host_name = full_host_name()
    sender = settings.mail_from or f"pathmesh@{host_name}"
    domain = sender.partition("@")[2] or host_name
    mail = EmailMessage(SMTP)
    mail["From"], mail["To"], mail["Subject"] = sender, to, message["subject"]
    mail["Date"], mail["Message-ID"] = formatdate(localtime=True), make_msgid(domain=domain)
    mail["Auto-Submitted"] = "auto-generated"  # RFC 3834: suppresses out-of-office replies
    mail.set_content(message["text"], cte="quoted-printable")
    host, _, port = settings.smtp.rpartition(":")
    try:
        connect = partial(smtplib.SMTP_SSL, context=_tls_context()) if settings.encryption == "tls" else smtplib.SMTP
        with contextlib.closing(connect(host.strip("[]"), int(port), host_name, timeout=seconds)) as server:
            _log_in(server, settings)
            server.send_message(mail, sender, [to])
            with contextlib.suppress(OSError):  # the server has already accepted the mail
                server.quit()
    except smtplib.SMTPAuthenticationError as error:
        raise DeliveryError(
            f"{settings.smtp} rejected the user name or password ({error.smtp_code})", refused=error.smtp_code >= 500
        ) from None
    except smtplib.SMTPRecipientsRefused as error:
        code, reply = error.recipients[to]
        raise DeliveryError(f"{settings.smtp} rejected the recipient ({code})", _response_text(reply), refused=code >= 500) from None
    except smtplib.SMTPResponseException as error:
        reason = f"{settings.smtp} rejected the mail ({error.smtp_code})"
        raise DeliveryError(reason, _response_text(error.smtp_error), refused=error.smtp_code >= 500) from None
    except OSError as error:
        raise DeliveryError(f"{settings.smtp}: {_describe_error(error)}") from None


def _tls_context() -> ssl.SSLContext:
    """Return a context that trusts the host's certificate authorities. Raises OSError."""
    context = ssl.create_default_context()
    if (certificates := host_certificates()) is not None:
        context.load_verify_locations(certificates)
    return context


def _log_in(server: smtplib.SMTP, settings: AlertsSettings) -> None:
    if settings.encryption == "starttls":
        try:
            server.starttls(context=_tls_context())
        except smtplib.SMTPNotSupportedError:
            raise DeliveryError(f'{settings.smtp} does not support STARTTLS (set alerts.smtp_tls = "off" to send unencrypted)') from None
    if settings.smtp_user is not None and settings.smtp_password_file is not None:
        password = _read_secret(settings.smtp_password_file, "alerts.smtp_password_file")
        if not password.isascii():
            raise DeliveryError("the password in alerts.smtp_password_file must be ASCII")
        try:
            server.login(settings.smtp_user, password)
        except smtplib.SMTPNotSupportedError:
            raise DeliveryError(f"{settings.smtp} does not support authentication") from None


def _response_text(response: bytes | str) -> str:
    return (response if isinstance(response, str) else response.decode(errors="replace"))[:400]


def _explanation(response: str, url: str) -> str:
    """Return a server's response as one line, without the parts of the URL, because error pages often quote the request."""
    address = url.partition("://")[2]
    login = re.split(r"[/?]", address)[0].rpartition("@")[0]
    parts = {part for text in (address, unquote(address)) for part in re.split(r"[/:@?&=#,]", text) if len(part) >= 4}
    parts |= {login.partition(":")[2], unquote(login.partition(":")[2]), base64.b64encode(unquote_to_bytes(login)).decode()}
    secrets = sorted(filter(None, parts | {quote(part, safe="") for part in parts}), key=len, reverse=True)
    hidden = re.sub("|".join(map(re.escape, secrets)), "***", response, flags=re.IGNORECASE) if secrets else response
    return _response_text(" ".join(blank_unprintable(hidden).split()))


def _is_refusal(status: int) -> bool:
    return 300 <= status < 500 and status not in (408, 425, 429)  # these three ask the client to try again


async def _notify(slots: asyncio.Semaphore, url: str, seconds: float, message: AlertMessage) -> None:
    async with slots:
        reply = await notify(url, message, seconds)
    if not reply.sent:
        refused = bool(reply.invalid) or _is_refusal(reply.status) or reply.status // 100 == 2  # some services refuse in the body
        advice = f" (write a separate line for each of the URL's {reply.recipients} recipients)" if reply.maybe_partial else ""
        raise DeliveryError(reply.reason + advice, _explanation(reply.response, url), refused=refused or reply.maybe_partial)


async def _refuse(reason: str, _: AlertMessage) -> None:
    raise DeliveryError(reason, refused=True)


def _webhook_url(webhook: str) -> SplitResult:
    url = _read_secret(Path(webhook), "alerts.webhook").strip() if webhook.startswith("/") else webhook
    if not is_url(url):
        raise DeliveryError("the file in alerts.webhook does not contain an http:// or https:// URL")
    return urlsplit(url)


def _without_credentials(webhook: str) -> str:
    """Return the webhook's URL without user name and password."""
    try:
        url = _webhook_url(webhook)
    except DeliveryError:
        return webhook  # each delivery attempt reports the problem with the file
    return url._replace(netloc=url.netloc.rpartition("@")[2].lower()).geturl()


def _post_webhook(webhook: str, message: AlertMessage, seconds: float) -> Shortened | None:
    url, shortened = _webhook_url(webhook), None
    status, response = _post(url, message, seconds)
    if status in (400, 413):
        shortened = Shortened(f"only the short form was accepted (status {status} for the full message)", response)
        status, response = _post(url, short_document(message), seconds)
    if status // 100 != 2:
        reason = f"the server returned status {status}" + (" (redirects are not followed)" if status // 100 == 3 else "")
        raise DeliveryError(reason, response, refused=_is_refusal(status))
    return shortened


def _connection(url: SplitResult, seconds: float) -> HTTPConnection:
    """Return a connection that is not open yet. Raises OSError or HTTPException."""
    host = url.hostname or ""
    if url.scheme != "https":
        return HTTPConnection(host, url.port or HTTPConnection.default_port, timeout=seconds)
    context = _tls_context() if host_certificates() else None
    return HTTPSConnection(host, url.port or HTTPSConnection.default_port, timeout=seconds, context=context)


def _post(url: SplitResult, message: AlertMessage, seconds: float) -> tuple[int, str]:
    """Post a document. Return the status and, unless it is a success, the server's explanation."""
    headers = {"Content-Type": "application/json", "User-Agent": "pathmesh"}
    if url.username is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(unquote_to_bytes(f"{url.username}:{url.password or ''}")).decode()
    try:
        with contextlib.closing(_connection(url, seconds)) as server:
            server.request("POST", (url.path or "/") + (f"?{url.query}" if url.query else ""), msgspec.json.encode(message), headers)
            with server.getresponse() as response:
                body = b""
                if response.status // 100 != 2:
                    with contextlib.suppress(OSError, HTTPException):  # the status is enough
                        body = response.read(_MAX_RESPONSE_BYTES)
                return response.status, _explanation(body.decode(errors="replace"), url.geturl())
    except (OSError, HTTPException) as error:
        raise DeliveryError(_describe_error(error)) from None


async def _run_program(programs: HostProgramRunner, program: Path, seconds: float, message: AlertMessage) -> None:
    try:
        output = await programs.run_with_input(str(program), msgspec.json.encode(message) + b"\n", seconds=seconds)
    except PathmeshError as error:
        messages: dict[str, str] = {
            PROGRAM_MISSING: "alerts.program does not exist or is not executable",
            PROGRAM_TIMEOUT: f"timed out after {seconds:g} s",
            PROGRAM_STUCK: "the previous run is still hanging",
        }
        raise DeliveryError(messages.get(error.code, "failed to start (check that a script begins with a #! line)")) from None
    if output.status:
        cause = f"exited with status {output.status}" if output.status > 0 else f"terminated by signal {-output.status}"
        raise DeliveryError(cause, _response_text(output.stderr.strip()))


def _read_secret(file: Path, setting: str) -> str:
    """Return the first line of a secrets file. Raise `DeliveryError` unless it is a regular file that only its owner can access."""
    try:
        mode = file.stat().st_mode
        if not stat.S_ISREG(mode) or mode & 0o077:
            raise DeliveryError(f"the file in {setting} must be a regular file that only its owner can access (chmod 600)")
        with file.open("rb") as content:
            return read_text(content.read(_MAX_SECRET_BYTES)).partition("\n")[0]
    except OSError as error:
        raise DeliveryError(f"cannot read the file in {setting}: {_describe_error(error)}") from None
    except InvalidText:
        raise DeliveryError(f"the file in {setting} is not a text file") from None


def _describe_error(error: BaseException) -> str:
    """Describe an error without quoting its message, which may contain a secret."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return "the server's certificate is untrusted, has expired, or does not match the host name"
    if isinstance(error, ssl.SSLError):
        return "the TLS handshake failed"
    if isinstance(error, socket.gaierror):
        return "the server's host name cannot be resolved"
    if isinstance(error, TimeoutError):
        return "timed out waiting for a response"
    if isinstance(error, OSError) and error.errno:
        return os.strerror(error.errno).lower()
    return f"the connection was interrupted ({type(error).__name__})"


class _ThreadedSender:
    """An async wrapper that runs a blocking delivery in a daemon thread, one attempt at a time.

    DNS lookups and slow servers can exceed any socket timeout, so the agent does not wait for the thread at shutdown.
    """

    def __init__(self, work: Callable[[AlertMessage, float], Shortened | None], seconds: float) -> None:
        self._deliver = work
        self._timeout = seconds
        self._result: Future[DeliveryError | Shortened | None] | None = None

    async def __call__(self, message: AlertMessage) -> Shortened | None:
        if self._result is not None and not self._result.done():
            raise DeliveryError("the previous attempt is still waiting for a response")
        try:
            self._result = start_daemon("alert", self._attempt, message)
        except RuntimeError:
            raise DeliveryError("failed to start a thread") from None
        try:
            async with asyncio.timeout(self._timeout):
                outcome = await asyncio.wrap_future(self._result)
        except TimeoutError as timeout:
            outcome = DeliveryError(_describe_error(timeout))
        if isinstance(outcome, DeliveryError):
            raise outcome
        return outcome

    def _attempt(self, message: AlertMessage) -> DeliveryError | Shortened | None:
        try:
            return self._deliver(message, self._timeout)
        except DeliveryError as error:
            return error
        except Exception as error:  # its traceback might show a secret
            return DeliveryError(_describe_error(error))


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
