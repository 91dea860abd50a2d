"""Alert destinations: delivery by mail, by webhook and by running a program.

The reason for a failed delivery is logged and gossiped to all nodes. This module therefore writes its own error messages, because
those of a library or a server may quote a secret.
"""

import asyncio
import base64
import contextlib
import hashlib
import os
import smtplib
import socket
import ssl
import stat
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formatdate, make_msgid
from functools import partial
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import NamedTuple
from urllib.parse import SplitResult, unquote_to_bytes, urlsplit

import msgspec

from agent.alerts.host_name import full_host_name
from agent.alerts.message import Message
from agent.settings.file import AlertsSettings
from agent.settings.value_types import is_url
from apply.host.run_command import HostPrograms
from store.codes.host import PROGRAM_MISSING, PROGRAM_STUCK, PROGRAM_TIMEOUT
from store.errors import PathmeshError
from store.text_decoding import InvalidText, read_text

_ROUNDS = 50_000
"""PBKDF2 iterations for destination ids. Nodes compare ids to recognise a shared destination, and guessing a URL from one must be
costly.
"""
_SECRET_BYTES = 8192


class NotSent(Exception):
    """A failed delivery attempt.

    `reason` is safe to show to anyone. `response` is the destination's own error text, shown only to the admin who requested a test.
    """

    def __init__(self, why: str, said: str = "") -> None:
        super().__init__(why)
        self.why, self.said = why, said


class Destination(NamedTuple):
    """A recipient of alerts.

    `id` is the same on every node that has this destination, and `label` is for display. Neither reveals a secret. `send` raises
    `DeliveryError`.
    """

    id: str
    label: str
    send: Callable[[Message], Awaitable[None]]


def destinations(settings: AlertsSettings, cluster: str, seconds: float) -> list[Destination]:
    """Return all destinations that the settings specify. Each delivery attempt times out after `seconds`."""

    def make_id(method: str, address: object) -> str:
        return f"{method}-{hashlib.pbkdf2_hmac('sha256', str(address).encode(), f'alerts {cluster}'.encode(), _ROUNDS, 6).hex()}"

    configured = [
        Destination(make_id("mail", to.lower()), f"mail to {to}", _OnThread(partial(_mail, settings, to), seconds))
        for to in settings.mail_to
    ]
    if (webhook := settings.webhook) is not None:
        configured.append(Destination(make_id("webhook", _place(webhook)), "webhook", _OnThread(partial(_post, webhook), seconds)))
    if (program := settings.program) is not None:
        configured.append(Destination(make_id("program", program), "program", partial(_run, HostPrograms(), program, seconds)))
    return configured


def _mail(settings: AlertsSettings, to: str, message: Message, seconds: float) -> None:
    host_name = full_host_name()
    sender = settings.mail_from or f"pathmesh@{host_name}"
    domain = sender.partition("@")[2] or host_name
    mail = EmailMessage(SMTP)
    mail["From"], mail["To"], mail["Subject"] = sender, to, message["subject"]
    mail["Date"], mail["Message-ID"] = formatdate(localtime=True), make_msgid(domain=domain)
    mail["Auto-Submitted"] = "auto-generated"  # RFC 3834: suppresses out-of-office replies
    mail.set_content(message["text"], cte="quoted-printable")
    host, _, port = settings.smtp.rpartition(":")
    connect = partial(smtplib.SMTP_SSL, context=ssl.create_default_context()) if settings.encryption == "tls" else smtplib.SMTP
    try:
        with contextlib.closing(connect(host.strip("[]"), int(port), host_name, timeout=seconds)) as server:
            _log_in(server, settings)
            server.send_message(mail, sender, [to])
            with contextlib.suppress(OSError):  # the server has already accepted the mail
                server.quit()
    except smtplib.SMTPAuthenticationError as error:
        raise NotSent(f"{settings.smtp} refused user or password ({error.smtp_code})") from None
    except smtplib.SMTPRecipientsRefused as error:
        code, reply = error.recipients[to]
        raise NotSent(f"{settings.smtp} refused the recipient ({code})", _words(reply)) from None
    except smtplib.SMTPResponseException as error:
        raise NotSent(f"{settings.smtp} refused the mail ({error.smtp_code})", _words(error.smtp_error)) from None
    except OSError as error:
        raise NotSent(f"{settings.smtp}: {_why(error)}") from None


def _log_in(server: smtplib.SMTP, settings: AlertsSettings) -> None:
    if settings.encryption == "starttls":
        try:
            server.starttls(context=ssl.create_default_context())
        except smtplib.SMTPNotSupportedError:
            raise NotSent(f'{settings.smtp} offers no STARTTLS; alerts.smtp_tls = "off" sends without') from None
    if settings.smtp_user is not None and settings.smtp_password_file is not None:
        password = _secret(settings.smtp_password_file, "alerts.smtp_password_file")
        if not password.isascii():
            raise NotSent("the password in alerts.smtp_password_file must be ASCII")
        try:
            server.login(settings.smtp_user, password)
        except smtplib.SMTPNotSupportedError:
            raise NotSent(f"{settings.smtp} offers no login") from None


def _words(said: bytes | str) -> str:
    return (said if isinstance(said, str) else said.decode(errors="replace"))[:400]


def _url(webhook: str) -> SplitResult:
    url = _secret(Path(webhook), "alerts.webhook").strip() if webhook.startswith("/") else webhook
    if not is_url(url):
        raise NotSent("the file of alerts.webhook holds no http:// or https:// URL")
    return urlsplit(url)


def _place(webhook: str) -> str:
    """Return the webhook's URL without user name and password."""
    try:
        url = _url(webhook)
    except NotSent:
        return webhook  # each delivery attempt reports the problem with the file
    return url._replace(netloc=url.netloc.rpartition("@")[2].lower()).geturl()


def _post(webhook: str, message: Message, seconds: float) -> None:
    url = _url(webhook)
    headers = {"Content-Type": "application/json", "User-Agent": "pathmesh"}
    if url.username is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(unquote_to_bytes(f"{url.username}:{url.password or ''}")).decode()
    connect = HTTPSConnection if url.scheme == "https" else HTTPConnection
    try:
        with contextlib.closing(connect(url.hostname or "", url.port or connect.default_port, timeout=seconds)) as server:
            server.request("POST", (url.path or "/") + (f"?{url.query}" if url.query else ""), msgspec.json.encode(message), headers)
            with server.getresponse() as response:
                status = response.status
    except (OSError, HTTPException) as error:
        raise NotSent(_why(error)) from None
    if status // 100 != 2:
        raise NotSent(f"the server answered with status {status}" + ("; no redirect is followed" if status // 100 == 3 else ""))


async def _run(programs: HostPrograms, program: Path, seconds: float, message: Message) -> None:
    try:
        output = await programs.feed(str(program), msgspec.json.encode(message) + b"\n", seconds=seconds)
    except PathmeshError as error:
        messages: dict[str, str] = {
            PROGRAM_MISSING: "alerts.program is not there, or not executable",
            PROGRAM_TIMEOUT: f"it did not end within {seconds:g} s",
            PROGRAM_STUCK: "an earlier one still hangs",
        }
        raise NotSent(messages.get(error.code, "it cannot be started; does its first line name an interpreter?")) from None
    if output.status:
        cause = f"with status {output.status}" if output.status > 0 else f"by signal {-output.status}"
        raise NotSent(f"it ended {cause}", _words(output.stderr.strip()))


def _secret(file: Path, setting: str) -> str:
    """Return the first line of a secrets file. Raise `DeliveryError` unless it is a regular file that only its owner can access."""
    try:
        mode = file.stat().st_mode
        if not stat.S_ISREG(mode) or mode & 0o077:
            raise NotSent(f"the file of {setting} must be a plain one that only its owner may read: chmod 600")
        with file.open("rb") as content:
            return read_text(content.read(_SECRET_BYTES)).partition("\n")[0]
    except OSError as error:
        raise NotSent(f"the file of {setting}: {_why(error)}") from None
    except InvalidText:
        raise NotSent(f"the file of {setting} holds no text") from None


def _why(fault: BaseException) -> str:
    """Describe an error without quoting its message, which may contain a secret."""
    if isinstance(fault, ssl.SSLCertVerificationError):
        return "the server's certificate is not trusted here, has expired, or is for another name"
    if isinstance(fault, ssl.SSLError):
        return "no TLS connection could be made"
    if isinstance(fault, socket.gaierror):
        return "the server's name is not found"
    if isinstance(fault, TimeoutError):
        return "no answer in time"
    if isinstance(fault, OSError) and fault.errno:
        return os.strerror(fault.errno).lower()
    return f"the exchange broke off ({type(fault).__name__})"


class _OnThread:
    """An async wrapper that runs a blocking delivery in a daemon thread, one attempt at a time.

    DNS lookups and slow servers can exceed any socket timeout, so the agent does not wait for the thread at shutdown.
    """

    def __init__(self, work: Callable[[Message, float], None], seconds: float) -> None:
        self._work = work
        self._seconds = seconds
        self._outcome: Future[NotSent | None] | None = None

    async def __call__(self, message: Message) -> None:
        if self._outcome is not None and not self._outcome.done():
            raise NotSent("an earlier try still waits for its answer")
        outcome = self._outcome = Future()
        outcome.set_running_or_notify_cancel()
        try:
            threading.Thread(target=lambda: outcome.set_result(self._try(message)), name="alert", daemon=True).start()
        except RuntimeError:
            outcome.set_result(NotSent("no thread can be started"))
        try:
            async with asyncio.timeout(self._seconds):
                error = await asyncio.wrap_future(outcome)
        except TimeoutError as timeout:
            error = NotSent(_why(timeout))
        if error is not None:
            raise error

    def _try(self, message: Message) -> NotSent | None:
        try:
            self._work(message, self._seconds)
        except NotSent as error:
            return error
        except Exception as error:  # its traceback might show a secret
            return NotSent(_why(error))
        return None
