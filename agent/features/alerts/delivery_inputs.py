"""The inputs of a mail or a webhook that come from files: secrets, certificate authorities and addresses.

A lookup of a name reads /etc/hosts and other files, so it hangs with the disk like the rest. All readers here block, and raise
`DeliveryError`. With their result, a delivery touches no file.
"""

import contextlib
import os
import socket
import ssl
import stat
from dataclasses import dataclass
from http.client import HTTP_PORT, HTTPS_PORT
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

from agent.base.settings.schema import AlertsSettings
from agent.base.settings.value_types import is_url
from agent.base.standalone import host_certificates
from agent.features.alerts.delivery_error import DeliveryError, describe_error
from store.text_decoding import NOT_TEXT, InvalidText, read_text
from store.threads import start_daemon

DNS_TIMEOUT_SECONDS = 3.0
"""How long a mail waits for the name service. A DNS outage must not use up the time that the delivery needs."""
_MAX_SECRET_BYTES = 8192
_HASHED_NAMES = "????????.[0-9]*"
"""The files that OpenSSL uses in a directory of certificates."""


@dataclass(frozen=True)
class Server:
    """A server whose name has been looked up. `tls` is None if the connection is not encrypted."""

    host: str
    port: int
    addresses: list[tuple[socket.AddressFamily, tuple[object, ...]]]
    tls: ssl.SSLContext | None

    def connect(self, seconds: float, *, with_tls: bool = True) -> socket.socket:
        """Return a connection to the first address that accepts one. Raises OSError."""
        failure = OSError()
        for family, address in self.addresses:
            with contextlib.ExitStack() as stack:
                try:
                    connection = stack.enter_context(socket.socket(family))
                    connection.settimeout(seconds)
                    connection.connect(address)
                except OSError as error:
                    failure = error
                    continue
                if with_tls and self.tls is not None:
                    connection = self.tls.wrap_socket(connection, server_hostname=self.host)
                stack.pop_all()
                return connection
        raise failure


@dataclass(frozen=True, repr=False)
class MailInputs:
    """The inputs of a mail. `password` is None without a login."""

    server: Server
    own_name: str
    password: str | None


@dataclass(frozen=True, repr=False)
class WebhookInputs:
    """The inputs of a webhook."""

    server: Server
    url: SplitResult


def read_mail_inputs(settings: AlertsSettings) -> MailInputs:
    """Return the current inputs for all recipients."""
    password = None
    if settings.smtp_user is not None and settings.smtp_password_file is not None:
        password = _read_secret(settings.smtp_password_file, "alerts.smtp_password_file")
        if not password.isascii():
            raise DeliveryError("the password in alerts.smtp_password_file must be ASCII")
    host, _, port = settings.smtp.rpartition(":")
    try:
        server = _find_server(host.strip("[]"), int(port), is_encrypted=settings.encryption in ("tls", "starttls"))
    except OSError as error:
        raise DeliveryError(f"{settings.smtp}: {describe_error(error)}") from None
    return MailInputs(server, full_host_name(), password)


def read_webhook_inputs(webhook: str) -> WebhookInputs:
    """Return the current inputs for the setting `alerts.webhook`."""
    url = webhook_url(webhook)
    is_encrypted = url.scheme == "https"
    port = url.port or (HTTPS_PORT if is_encrypted else HTTP_PORT)
    try:
        return WebhookInputs(_find_server(url.hostname or "", port, is_encrypted=is_encrypted), url)
    except OSError as error:
        raise DeliveryError(describe_error(error)) from None


def _find_server(host: str, port: int, *, is_encrypted: bool) -> Server:
    entries = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return Server(host, port, [(family, address) for family, *_, address in entries], _tls_context() if is_encrypted else None)


def _tls_context() -> ssl.SSLContext:
    """Return a context that has the host's certificate authorities in memory. Raises OSError.

    The default context would search their directory during each handshake.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags = ssl.create_default_context(capath=os.devnull).verify_flags  # they depend on the version of Python
    defaults = ssl.get_default_verify_paths()
    files = [Path(defaults.cafile)] if defaults.cafile else []
    for directory in os.environ.get(defaults.openssl_capath_env, defaults.openssl_capath).split(os.pathsep):
        files += Path(directory).glob(_HASHED_NAMES) if directory else []
    loaded = b""
    for file in files:
        with contextlib.suppress(OSError):  # OpenSSL skips an unusable default too
            content = file.read_bytes()
            if content not in loaded:  # the directory usually repeats the bundle, and parsing is slow
                context.load_verify_locations(file)
                loaded += content
    if (certificates := host_certificates()) is not None:
        context.load_verify_locations(certificates)
    return context


def webhook_url(webhook: str) -> SplitResult:
    """Return the URL in the setting, or in the file that the setting names."""
    url = _read_secret(Path(webhook), "alerts.webhook").strip() if webhook.startswith("/") else webhook
    if not is_url(url):
        raise DeliveryError("the file in alerts.webhook does not contain an http:// or https:// URL")
    return urlsplit(url)


def _read_secret(file: Path, setting: str) -> str:
    """Return the first line of a secrets file. Raise `DeliveryError` unless it is a regular file that only its owner can access."""
    try:
        mode = file.stat().st_mode
        if not stat.S_ISREG(mode) or mode & 0o077:
            raise DeliveryError(f"the file in {setting} must be a regular file that only its owner can access (chmod 600)")
        with file.open("rb") as content:
            return read_text(content.read(_MAX_SECRET_BYTES)).partition("\n")[0]
    except OSError as error:
        raise DeliveryError(f"cannot read the file in {setting}: {describe_error(error)}") from None
    except InvalidText:
        raise DeliveryError(f"{setting}: {NOT_TEXT}. Save it as UTF-8") from None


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
