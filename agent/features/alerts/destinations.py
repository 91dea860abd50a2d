"""Alert destinations: delivery by mail, through Apprise, by webhook and by running a program.

The reason for a failed delivery is logged and gossiped to all nodes. This module therefore writes its own error messages, because
those of a library or a server may quote a secret.
"""

import asyncio
import base64
import contextlib
import hashlib
import re
import smtplib
import socket
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from email.header import Header
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formatdate, make_msgid
from functools import partial
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Generic, NamedTuple, TypeVar
from urllib.parse import quote, unquote, unquote_to_bytes

import msgspec

from agent.base.settings.notify_file import SETTING, read_notify_file
from agent.base.settings.schema import AlertsSettings
from agent.features.alerts.delivery_error import DeliveryError, describe_error, response_text
from agent.features.alerts.delivery_inputs import MailInputs, Server, WebhookInputs, read_mail_inputs, read_webhook_inputs, webhook_url
from agent.features.alerts.message import AlertMessage
from agent.features.alerts.notify.client import notify
from agent.features.alerts.program import AlertProgram
from agent.features.alerts.short_message import short_document
from apply.host.run_command import HostProgramRunner
from store.disk_read import DiskRead
from store.text_decoding import blank_unprintable
from store.threads import run_in_own_thread, start_daemon

_Inputs = TypeVar("_Inputs")

_MAIL_POLICY = SMTP.clone(refold_source="none")
REFRESH_SECONDS = 300.0
"""How often the inputs of a delivery are read in advance. Those are used if the disk hangs when an alert is due."""
_ID_HASH_ITERATIONS = 50_000
"""PBKDF2 iterations for destination ids. Nodes compare ids to recognise a shared destination, and guessing a URL from one must be
costly.
"""
_MAX_RESPONSE_BYTES = 4096
_PASSWORD_METHODS = frozenset({"CRAM-MD5", "PLAIN", "LOGIN"})
"""The methods of SMTP authentication that smtplib supports."""
_MAX_APPRISE_PROCESSES = 4
"""How many deliveries through Apprise run at once. The processes count towards the memory limit of the agent's unit."""


class Shortened(NamedTuple):
    """A delivery that succeeded only in the short form. The fields are those of `DeliveryError`."""

    reason: str
    response: str


class Destination(NamedTuple):
    """A recipient of alerts.

    `id` is the same on every node that has this destination, and `label` is for display. Neither reveals a secret. `send` raises
    `DeliveryError`. `read_ahead` starts to read the files that a delivery needs.
    """

    id: str
    label: str
    send: Callable[[AlertMessage], Awaitable[Shortened | None]]
    read_ahead: Callable[[], object] = lambda: None
    program: AlertProgram | None = None


@dataclass
class _Attempt:
    """A delivery in a thread, which can outlast its caller."""

    seconds: float
    is_abandoned: bool = False

    def require_current(self) -> None:
        """Raise TimeoutError if the caller has given up, because the message may be outdated. Call this directly before sending."""
        if self.is_abandoned:
            raise TimeoutError


def configured_destinations(settings: AlertsSettings, cluster: str, seconds: float) -> list[Destination]:
    """Return all destinations that the settings specify. Each delivery attempt times out after `seconds`."""

    def make_id(method: str, address: object) -> str:
        digest = hashlib.pbkdf2_hmac("sha256", str(address).encode(), f"alerts {cluster}".encode(), _ID_HASH_ITERATIONS, 6)
        return f"{method}-{digest.hex()}"

    configured = []
    mail_inputs = DiskRead(partial(read_mail_inputs, settings))
    for to in settings.mail_to:
        mailer = _ThreadedSender(mail_inputs, partial(_send_mail, settings, to), seconds)
        configured.append(Destination(make_id("mail", to.lower()), f"mail to {to}", mailer, mail_inputs.start))
    if settings.notify is not None:
        content, slots = read_notify_file(settings.notify), asyncio.Semaphore(_MAX_APPRISE_PROCESSES)
        for number, url in content.urls.items():
            notifier = partial(_notify, HostProgramRunner(), slots, url, seconds)
            configured.append(Destination(make_id("notify", url), f"notify line {number}", notifier))
        unusable = {f"notify line {number}": "the line is not a valid Apprise URL" for number in content.malformed}
        if content.issue is not None:
            unusable["notify"] = f"{SETTING}: {content.issue.message} (restart the agent after you fix this)"
        configured += [Destination(make_id("notify", label), label, partial(_refuse, reason)) for label, reason in unusable.items()]
    if (webhook := settings.webhook) is not None:
        inputs = DiskRead(partial(read_webhook_inputs, webhook))
        send = _ThreadedSender(inputs, _post_webhook, seconds)
        configured.append(Destination(make_id("webhook", _without_credentials(webhook)), "webhook", send, inputs.start))
    if settings.program is not None:
        program = AlertProgram(settings.program, seconds)
        configured.append(Destination(make_id("program", settings.program), "program", program.send, program=program))
    return configured


async def keep_inputs_ready(destinations: Sequence[Destination]) -> None:
    """Read the inputs of all destinations periodically, until cancelled."""
    while True:
        for destination in destinations:
            with contextlib.suppress(RuntimeError):  # a delivery reports that no thread can be started
                destination.read_ahead()
        await asyncio.sleep(REFRESH_SECONDS)


class _MailClient(smtplib.SMTP):
    """A client that connects without looking up a name."""

    def __init__(self, inputs: MailInputs, seconds: float, *, with_tls: bool) -> None:
        self._connect = partial(inputs.server.connect, seconds, with_tls=with_tls)
        super().__init__(inputs.server.host, inputs.server.port, inputs.own_name)

    def _get_socket(self, *_: object) -> socket.socket:
        return self._connect()


def _send_mail(settings: AlertsSettings, to: str, inputs: MailInputs, message: AlertMessage, attempt: _Attempt) -> None:
    host_name = inputs.own_name
    sender = settings.mail_from or f"pathmesh@{host_name}"
    domain = sender.partition("@")[2] or host_name
    mail = _new_mail(message["subject"])
    mail["From"] = sender
    mail["To"] = to
    mail["Date"], mail["Message-ID"] = formatdate(localtime=True), make_msgid(domain=domain)
    mail["Auto-Submitted"] = "auto-generated"  # RFC 3834: suppresses out-of-office replies
    mail.set_content(message["text"], cte="quoted-printable")
    try:
        with contextlib.closing(_MailClient(inputs, attempt.seconds, with_tls=settings.encryption == "tls")) as server:
            _log_in(server, settings, inputs)
            attempt.require_current()
            server.send_message(mail, sender, [to])
            with contextlib.suppress(OSError):  # the server has already accepted the mail
                server.quit()
    except smtplib.SMTPRecipientsRefused as error:
        code, reply = error.recipients[to]
        raise DeliveryError(f"{settings.smtp} rejected the recipient ({code})", response_text(reply), refused=code >= 500) from None
    except smtplib.SMTPResponseException as error:
        reason = f"{settings.smtp} rejected the mail ({error.smtp_code})"
        raise DeliveryError(reason, response_text(error.smtp_error), refused=error.smtp_code >= 500) from None
    except OSError as error:
        raise DeliveryError(f"{settings.smtp}: {describe_error(error)}") from None


def _new_mail(subject: str) -> EmailMessage:
    """Return a mail with only a subject.

    A label can look like an encoded word (RFC 2047). `EmailMessage` decodes such a word when it sets or refolds a header, and some
    Pythons then write its line breaks. Such a subject is therefore encoded as a whole, and bypasses the parser.
    """
    mail = EmailMessage(_MAIL_POLICY)
    if "=?" in subject:
        mail.set_raw("Subject", Header(subject, "utf-8", header_name="Subject").encode(maxlinelen=76))
    else:
        mail["Subject"] = subject
    return mail


def _log_in(server: smtplib.SMTP, settings: AlertsSettings, inputs: MailInputs) -> None:
    if settings.encryption == "starttls":
        try:
            server.starttls(context=inputs.server.tls)
        except smtplib.SMTPNotSupportedError:
            raise DeliveryError(f'{settings.smtp} does not support STARTTLS (set alerts.smtp_tls = "off" to send unencrypted)') from None
    if settings.smtp_user is not None and inputs.password is not None:
        _authenticate(server, settings.smtp, settings.smtp_user, inputs.password)


def _authenticate(server: smtplib.SMTP, address: str, user: str, password: str) -> None:
    server.ehlo_or_helo_if_needed()
    if not server.has_extn("auth"):
        raise DeliveryError(f"{address} does not support authentication")
    methods = server.esmtp_features["auth"].split()
    if _PASSWORD_METHODS.isdisjoint(methods):
        reason = f"{address} offers no login with a password (send through a relay that supports one of its methods)"
        raise DeliveryError(reason, response_text(f"AUTH {' '.join(methods)}"), refused=True)
    try:
        server.login(user, password)
    except smtplib.SMTPAuthenticationError as error:
        is_permanent = error.smtp_code >= 500
        reason = f"{address} refused the login{'' if is_permanent else ' temporarily'} ({error.smtp_code})"
        encoded = [base64.b64encode(text.encode()).decode() for text in (password, f"\0{user}\0{password}")]
        reply = error.smtp_error if isinstance(error.smtp_error, str) else error.smtp_error.decode(errors="replace")
        raise DeliveryError(reason, _without_secrets(reply, {password, *encoded}), refused=is_permanent) from None


def _explanation(response: str, url: str) -> str:
    """Return a server's response as one line, without the parts of the URL, because error pages often quote the request."""
    address = url.partition("://")[2]
    login = re.split(r"[/?]", address)[0].rpartition("@")[0]
    parts = {part for text in (address, unquote(address)) for part in re.split(r"[/:@?&=#,]", text) if len(part) >= 4}
    parts |= {login.partition(":")[2], unquote(login.partition(":")[2]), base64.b64encode(unquote_to_bytes(login)).decode()}
    return _without_secrets(response, parts | {quote(part, safe="") for part in parts})


def _without_secrets(response: str, secrets: set[str]) -> str:
    """Return a server's response as one line, with asterisks in place of the secrets."""
    longest_first = sorted(filter(None, secrets), key=len, reverse=True)
    hidden = re.sub("|".join(map(re.escape, longest_first)), "***", response, flags=re.IGNORECASE) if longest_first else response
    return response_text(" ".join(blank_unprintable(hidden).split()))


def _is_refusal(status: int) -> bool:
    return 300 <= status < 500 and status not in (408, 425, 429)  # these three ask the client to try again


async def _notify(programs: HostProgramRunner, slots: asyncio.Semaphore, url: str, seconds: float, message: AlertMessage) -> None:
    async with slots:
        reply = await notify(programs, url, message, seconds)
    if not reply.sent:
        refused = bool(reply.invalid) or _is_refusal(reply.status) or reply.status // 100 == 2  # some services refuse in the body
        advice = f" (write a separate line for each of the URL's {reply.recipients} recipients)" if reply.maybe_partial else ""
        reason = await run_in_own_thread(lambda: reply.reason) if reply.missing else reply.reason  # that advice reads files
        raise DeliveryError(reason + advice, _explanation(reply.response, url), refused=refused or reply.maybe_partial)


async def _refuse(reason: str, _: AlertMessage) -> None:
    raise DeliveryError(reason, refused=True)


def _without_credentials(webhook: str) -> str:
    """Return the webhook's URL without user name and password."""
    try:
        url = webhook_url(webhook)
    except DeliveryError:
        return webhook  # each delivery attempt reports the problem with the file
    return url._replace(netloc=url.netloc.rpartition("@")[2].lower()).geturl()


def _post_webhook(inputs: WebhookInputs, message: AlertMessage, attempt: _Attempt) -> Shortened | None:
    shortened = None
    status, response = _post(inputs, message, attempt)
    if status in (400, 413):
        shortened = Shortened(f"only the short form was accepted (status {status} for the full message)", response)
        status, response = _post(inputs, short_document(message), attempt)
    if status // 100 != 2:
        reason = f"the server returned status {status}" + (" (redirects are not followed)" if status // 100 == 3 else "")
        raise DeliveryError(reason, response, refused=_is_refusal(status))
    return shortened


def _connection(server: Server, seconds: float) -> HTTPConnection:
    """Return an open connection. Raises OSError or HTTPException."""
    connection = HTTPSConnection(server.host, server.port, context=server.tls) if server.tls else HTTPConnection(server.host, server.port)
    connection.sock = server.connect(seconds)
    return connection


def _post(inputs: WebhookInputs, message: AlertMessage, attempt: _Attempt) -> tuple[int, str]:
    """Post a document. Return the status and, unless it is a success, the server's explanation."""
    url = inputs.url
    headers = {"Content-Type": "application/json", "User-Agent": "pathmesh"}
    if url.username is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(unquote_to_bytes(f"{url.username}:{url.password or ''}")).decode()
    try:
        with contextlib.closing(_connection(inputs.server, attempt.seconds)) as server:
            attempt.require_current()
            server.request("POST", (url.path or "/") + (f"?{url.query}" if url.query else ""), msgspec.json.encode(message), headers)
            with server.getresponse() as response:
                body = b""
                if response.status // 100 != 2:
                    with contextlib.suppress(OSError, HTTPException):  # the status is enough
                        body = response.read(_MAX_RESPONSE_BYTES)
                return response.status, _explanation(body.decode(errors="replace"), url.geturl())
    except (OSError, HTTPException) as error:
        raise DeliveryError(describe_error(error)) from None


class _ThreadedSender(Generic[_Inputs]):
    """An async wrapper that runs a blocking delivery in a daemon thread, one attempt at a time.

    A slow server can exceed any socket timeout, so the agent does not wait for the thread at shutdown.
    """

    def __init__(
        self, inputs: DiskRead[_Inputs], deliver: Callable[[_Inputs, AlertMessage, _Attempt], Shortened | None], seconds: float
    ) -> None:
        self._inputs = inputs
        self._deliver = deliver
        self._timeout = seconds
        self._result: Future[Shortened | None] | None = None

    async def __call__(self, message: AlertMessage) -> Shortened | None:
        if self._result is not None and not self._result.done():
            raise DeliveryError("the previous attempt is still waiting for a response")
        attempt = _Attempt(self._timeout)
        try:
            async with asyncio.timeout(self._timeout):
                self._result = start_daemon("alert", self._deliver, await self._read_inputs(), message, attempt)
                return await asyncio.wrap_future(self._result)
        except DeliveryError:
            raise
        except RuntimeError:
            raise DeliveryError("failed to start a thread") from None
        except Exception as error:  # its traceback might show a secret
            raise DeliveryError(describe_error(error)) from None
        finally:
            attempt.is_abandoned = True

    async def _read_inputs(self) -> _Inputs:
        try:
            return await self._inputs.latest()
        except TimeoutError:  # there are no earlier inputs, and the name server may only be slow
            return await asyncio.shield(self._inputs.start())
