"""Delivery to a real mail server, webhook and program, and validation of their settings."""

import asyncio
import json
import shutil
import socket
import ssl
import subprocess
import threading
from pathlib import Path
from typing import Any

import pytest
from aiosmtpd.smtp import AuthResult

from agent.base import standalone
from agent.base.settings.file import check_settings
from agent.base.settings.schema import AlertsSettings, effective_settings
from agent.features.alerts import delivery_inputs
from agent.features.alerts.delivery_inputs import full_host_name
from agent.features.alerts.destinations import DeliveryError, configured_destinations
from agent.features.alerts.short_message import short_title
from scripts.cluster.patience import patient
from store import disk_read
from tests.agent.features.alerts.servers import Mailbox
from tests.support.certificates import certificate_with_key

MESSAGE = {"subject": "größer", "text": "ä\n.\nend\n"}


async def try_delivery(seconds: float = 15, **settings: Any) -> str:
    """Send a message. Return the reason for the failure, or an empty string on success."""
    [destination] = configured_destinations(AlertsSettings(**settings), "c", seconds)
    try:
        await destination.send(MESSAGE)
    except DeliveryError as error:
        assert "s3cret" not in error.reason + destination.id + destination.label
        return error.reason
    return ""


def write_file(file: Path, text: str, mode: int = 0o600) -> Path:
    file.write_text(text)
    file.chmod(mode)
    return file


@pytest.fixture
def tls(tmp_path: Path) -> ssl.SSLContext:
    (tmp_path / "pem").write_bytes(certificate_with_key())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "pem")
    return context


@pytest.mark.anyio
async def test_mail(mailbox: Any) -> None:
    box = mailbox()
    assert not await try_delivery(mail_to=["root"], smtp=box.address)
    assert box.got[0]["Subject"] == "größer" and box.got[0].get_content().split() == ["ä", ".", "end"]
    assert "does not support STARTTLS" in await try_delivery(mail_to=["root"], smtp=box.address, smtp_tls="starttls") and len(box.got) == 1
    box.answer = "554 s3cret"
    assert "rejected the mail (554)" in await try_delivery(mail_to=["root"], smtp=box.address)


@pytest.mark.anyio
async def test_an_encoded_word_in_a_label_stays_text(mailbox: Any) -> None:
    box = mailbox()
    [destination] = configured_destinations(AlertsSettings(mail_to=["root"], smtp=box.address), "c", 15)
    for start in ("port", "größer " * 9):
        message = {"subject": f"{start} =?utf-8?q?a=0AX-Y:_z?= is down", "text": ""}
        await destination.send(message)
        assert box.got[-1]["Subject"] == message["subject"] and "X-Y" not in box.got[-1]
        assert "=?" not in short_title(message)


def name_service(monkeypatch: pytest.MonkeyPatch, canonical: str, *aliases: str) -> None:
    """Call this host `rack7`, with these names in its hosts file. An empty canonical name is not found."""
    resolve = socket.getaddrinfo

    def getaddrinfo(host: str, *rest: Any, **options: Any) -> Any:
        if host != "rack7":
            return resolve(host, *rest, **options)
        assert threading.current_thread() is not threading.main_thread()
        if not canonical:
            raise socket.gaierror(socket.EAI_NONAME, "not found")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, canonical, ("127.0.1.1", 0))]

    monkeypatch.setattr(socket, "gethostname", lambda: "rack7")
    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr(socket, "gethostbyaddr", lambda _: (canonical, list(aliases), ["127.0.1.1"]))


@pytest.mark.anyio
async def test_the_default_sender_and_the_greeting_use_the_full_host_name(mailbox: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    box = mailbox()
    name_service(monkeypatch, "rack7.lab.example", "rack7")
    assert not await try_delivery(mail_to=["root"], smtp=box.address)
    assert not await try_delivery(mail_to=["root"], smtp=box.address, mail_from="san@example.org")
    assert [each["From"] for each in box.got] == ["pathmesh@rack7.lab.example", "san@example.org"]
    assert box.greetings == ["rack7.lab.example"] * 2


@pytest.mark.parametrize(
    ("names", "full"),
    [
        (("rack7", "rack7.lab.example"), "rack7.lab.example"),
        (("localhost.localdomain", "localhost", "rack7.lab.example", "rack7"), "rack7.lab.example"),
        (("localhost", "localhost.localdomain", "rack7"), "rack7"),
        (("",), "rack7"),
    ],
)
def test_the_full_host_name_is_never_that_of_localhost(monkeypatch: pytest.MonkeyPatch, names: tuple[str, ...], full: str) -> None:
    name_service(monkeypatch, *names)
    assert full_host_name() == full


def test_a_name_service_that_hangs_does_not_hold_up_the_mail(monkeypatch: pytest.MonkeyPatch) -> None:
    released = threading.Event()
    monkeypatch.setattr(socket, "gethostname", lambda: "rack7")
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: released.wait(patient(30)) and [(0, 0, 0, "rack7.lab.example")])
    assert full_host_name(0.01) == "rack7"
    released.set()


@pytest.mark.slow
@pytest.mark.anyio
@pytest.mark.filterwarnings("ignore:Session.login_data")
async def test_tls_and_login(mailbox: Any, hook: Any, tls: ssl.SSLContext, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def knows(*asked: Any) -> AuthResult:
        return AuthResult(success=asked[-1].password == b"s3cret", handled=False)

    box, password = mailbox(tls_context=tls, auth_required=True, authenticator=knows), write_file(tmp_path / "pw", "s3cret\r\n")
    login: Any = {"mail_to": ["root"], "smtp": box.address, "smtp_tls": "starttls", "smtp_user": "me", "smtp_password_file": password}
    ways = [login, {"mail_to": ["root"], "smtp": mailbox(ssl_context=tls).address, "smtp_tls": "tls"}, {"webhook": hook(tls).url}]
    for way in ways:
        assert "certificate is untrusted" in await try_delivery(**way)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "pem"))
    assert [await try_delivery(**way) for way in ways] == ["", "", ""]
    write_file(password, "s3cret2")
    assert "refused the login (535)" in await try_delivery(**login)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("reply", "reason", "response", "refused"),
    [
        ("535 5.7.0 no s3cret or AG1lAHMzY3JldA== here", "refused the login (535)", "5.7.0 no *** or *** here", True),
        ("454 4.7.0 try later", "refused the login temporarily (454)", "4.7.0 try later", False),
        ("", "offers no login with a password", "AUTH XOAUTH2", True),
    ],
)
async def test_a_refused_login_has_the_servers_reply(
    mailbox: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reply: str, reason: str, response: str, refused: bool
) -> None:
    monkeypatch.setattr(Mailbox, "auth_XOAUTH2", lambda *_: None, raising=False)
    result = AuthResult(success=False, handled=False, message=reply)
    box = mailbox(auth_require_tls=False, authenticator=lambda *_: result, auth_exclude_mechanism=[] if reply else ["PLAIN", "LOGIN"])
    password = write_file(tmp_path / "pw", "s3cret")
    settings = AlertsSettings(mail_to=["root"], smtp=box.address, smtp_user="me", smtp_password_file=password)
    with pytest.raises(DeliveryError) as caught:
        await configured_destinations(settings, "c", 15)[0].send(MESSAGE)
    assert reason in caught.value.reason and (caught.value.response, caught.value.refused) == (response, refused)


@pytest.mark.anyio
async def test_only_a_standalone_build_looks_for_the_certificates_of_the_host(
    mailbox: Any, hook: Any, tls: ssl.SSLContext, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(standalone, "KIND_FILE", tmp_path / "standalone")
    monkeypatch.setattr(standalone, "CERTIFICATE_FILES", (tmp_path / "missing", tmp_path / "pem"))
    ways: Any = [
        {"mail_to": ["root"], "smtp": mailbox(tls_context=tls).address, "smtp_tls": "starttls"},
        {"mail_to": ["root"], "smtp": mailbox(ssl_context=tls).address, "smtp_tls": "tls"},
        {"webhook": hook(tls).url},
    ]
    assert all(["certificate is untrusted" in await try_delivery(**way) for way in ways])
    standalone.KIND_FILE.write_text("archive\n")
    assert [await try_delivery(**way) for way in ways] == ["", "", ""]
    (tmp_path / "pem").write_text("damaged")
    assert all([await try_delivery(**way) for way in ways])


@pytest.mark.slow
@pytest.mark.anyio
async def test_webhook(hook: Any, tmp_path: Path) -> None:
    server, file = hook(), tmp_path / "url"
    assert "no such file" in await try_delivery(webhook=str(file))
    assert "does not contain an http" in await try_delivery(webhook=str(write_file(file, "s3cret")))
    assert "chmod 600" in await try_delivery(webhook=str(write_file(file, server.url, 0o644)))
    assert not await try_delivery(webhook=str(write_file(file, server.url + "\n"))) and server.got == [MESSAGE]
    ids = [configured_destinations(AlertsSettings(webhook=each), "c", 1)[0].id for each in (str(file), server.url, server.url + "1")]
    assert ids[0] == ids[1] != ids[2]
    for server.status in (302, 500):
        assert f"status {server.status}" in await try_delivery(webhook=server.url)


@pytest.mark.anyio
async def test_a_server_that_refuses_or_is_silent() -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{server.getsockname()[1]}/s3cret"
        assert await try_delivery(webhook=url) == "connection refused"
        server.listen()
        assert await try_delivery(0.1, webhook=url) == "timed out waiting for a response"


@pytest.mark.anyio
async def test_program(tmp_path: Path) -> None:
    program = tmp_path / "s3cret"
    assert "does not exist" in await try_delivery(program=program)
    assert not await try_delivery(program=write_file(program, '#!/bin/sh\ncat > "$0.got"', 0o700))
    assert json.loads(program.with_suffix(".got").read_text()) == MESSAGE
    program.with_suffix(".got").unlink()
    program.chmod(0o707)
    assert "other users can replace it" in await try_delivery(program=program) and not program.with_suffix(".got").exists()
    assert "status 3" in await try_delivery(program=write_file(program, "#!/bin/sh\necho s3cret >&2; exit 3", 0o700))
    assert "timed out after" in await try_delivery(0.1, program=write_file(program, "#!/bin/sh\nexec sleep 30", 0o700))


@pytest.mark.parametrize(
    ("lines", "key"),
    [
        ('webhook = "https://example.org/s3cret"', None),
        ('webhook = "example.org/s3cret"', "webhook"),
        ('webhook = "https://example.org/s3cret x"', "webhook"),
        ('webhook = "https://[:::]/s3cret"', "webhook"),
        ('smtp = "me:s3cret@example.org:25"', "smtp"),
        ('smtp_password = "s3cret"', "smtp_password"),
        ('mail_to = ["a@example.org\\nBcc: b"]', "mail_to"),
        ('smtp_user = "me"', "smtp_password_file"),
        ('smtp = "example.org:25"\nsmtp_tls = "off"\nsmtp_user = "me"\nsmtp_password_file = "/pw"', "smtp_tls"),
    ],
)
def test_settings_are_checked_and_show_no_secret(tmp_path: Path, lines: str, key: str | None) -> None:
    settings, faults = check_settings(write_file(tmp_path / "settings", f"[alerts]\n{lines}\n"))
    assert [error.key for error in faults] == ([f"alerts.{key}"] if key else [])
    assert "s3cret" not in f"{settings.alerts} {effective_settings(settings)} {faults}"


@pytest.mark.anyio
@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is not installed")
async def test_the_last_inputs_are_used_while_the_disk_hangs(hook, tls, tmp_path, monkeypatch):
    old, new, has_returned = hook(tls), hook(), threading.Event()
    name = subprocess.check_output(["openssl", "x509", "-noout", "-hash", "-in", tmp_path / "pem"], text=True).strip()
    authority = (tmp_path / "pem").rename(tmp_path / f"{name}.0")
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path))
    url_file = write_file(tmp_path / "url", old.url)
    [destination] = configured_destinations(AlertsSettings(webhook=str(url_file)), "c", 15)
    await destination.read_ahead()
    authority.unlink()
    write_file(url_file, new.url)
    with monkeypatch.context() as patch:
        patch.setattr(disk_read, "PATIENCE_SECONDS", 0.01)
        patch.setattr(delivery_inputs, "_read_secret", lambda *_: has_returned.wait(patient(30)) and new.url)
        await destination.send(MESSAGE)
    has_returned.set()
    await destination.send(MESSAGE)
    assert old.got == new.got == [MESSAGE]


@pytest.mark.anyio
@pytest.mark.parametrize("method", ["mail", "webhook"])
async def test_a_delivery_that_has_timed_out_sends_nothing_later(method, mailbox, hook, monkeypatch):
    receiver = mailbox() if method == "mail" else hook()
    settings = AlertsSettings(mail_to=["root"], smtp=receiver.address) if method == "mail" else AlertsSettings(webhook=receiver.url)
    has_returned, connect = threading.Event(), delivery_inputs.Server.connect
    monkeypatch.setattr(delivery_inputs.Server, "connect", lambda server, *_, **__: has_returned.wait(patient(30)) and connect(server, 15))
    monkeypatch.setattr(disk_read, "PATIENCE_SECONDS", 0)
    [destination] = configured_destinations(settings, "c", 0.3)
    await destination.read_ahead()
    with pytest.raises(DeliveryError, match="timed out"):
        await destination.send(MESSAGE)
    has_returned.set()
    await asyncio.to_thread(destination.send._result.exception, 30)
    assert receiver.got == []
