"""Requests to the child process that runs Apprise."""

import sys
from pathlib import Path
from typing import Any

import msgspec

from agent.base.settings.notify_file import (
    APPRISE_MISSING,
    SETTING,
    apprise_issues,
    install_step,
    invalid_line,
    notify_issues,
    read_notify_file,
)
from agent.base.standalone import host_certificates
from agent.features.alerts.message import AlertMessage
from agent.features.alerts.short_message import short_body, short_title
from apply.host.run_command import HostProgramRunner
from store.codes.finding import Finding, finding_at
from store.codes.host import ALERT_FAILED, PROGRAM_TIMEOUT
from store.disk_read import DiskRead
from store.errors import PathmeshError

WORKER_COMMAND = (sys.executable, "-I", str(Path(__file__).with_name("worker.py")))
_CHECK_SECONDS = 60.0
_TYPES = {"error": "failure", "warning": "warning", "ok": "success"}
_REQUEST_ERRORS = {
    "SSLError": "the TLS handshake failed, or the server's certificate is untrusted",
    "ConnectTimeout": "timed out connecting to the server",
    "ReadTimeout": "timed out waiting for a response",
    "ConnectionError": "cannot connect to the server",
}
_certificates = DiskRead(host_certificates)


class Reply(msgspec.Struct, frozen=True):
    """The result of a request to the worker."""

    sent: bool = False
    missing: bool = False
    """Whether Apprise is not installed."""
    invalid: tuple[int, ...] = ()
    """The indexes of the URLs that Apprise rejects."""
    status: int = 0
    """The HTTP status, or 0 if there was no HTTP response."""
    response: str = ""
    """The explanation of the server or of Apprise. It may quote the URL."""
    error: str = ""
    """The class name of the exception that an HTTP request raised."""
    crash: str = ""
    """Why the worker gave no result."""
    recipients: int = 1
    """The number of recipients in the URL. Apprise reports a failure if any of them fails."""

    @property
    def maybe_partial(self) -> bool:
        """Whether some recipients may have received the failed message, so that each retry would send them another copy."""
        return self.recipients > 1 and not self.error

    @property
    def reason(self) -> str:
        """The cause of a failure, without any secret."""
        if self.missing:
            return f"{APPRISE_MISSING} ({install_step()})"
        if self.crash:
            return f"Apprise failed ({self.crash})"
        if self.invalid:
            return "the line is not a valid Apprise URL"
        if self.error:
            return _REQUEST_ERRORS.get(self.error, f"the connection was interrupted ({self.error})")
        return f"the server returned status {self.status}" if self.status >= 300 else "the service did not accept the message"


async def notify(programs: HostProgramRunner, url: str, message: AlertMessage, seconds: float) -> Reply:
    """Send the short form of an alert to one URL."""
    kind = "info" if message["kind"] == "test" else _TYPES[message["severity"]]
    return await _ask(programs, {"urls": [url], "title": short_title(message), "body": short_body(message), "type": kind}, seconds)


async def check_notify_file(file: Path) -> list[Finding]:
    """Return all problems with the file, including the URLs that Apprise rejects. Nothing is sent."""
    content = read_notify_file(file)
    issues = notify_issues(content)
    if not content.urls or apprise_issues():
        return issues
    reply, numbers = await _ask(HostProgramRunner(), {"urls": list(content.urls.values())}, _CHECK_SECONDS), list(content.urls)
    if reply.missing or reply.crash:
        return [
            *issues,
            finding_at(ALERT_FAILED, SETTING, reply.reason, hint=f"Check the installation of Apprise ({install_step(verb='')})"),
        ]
    return [invalid_line(number) for number in sorted([*content.malformed, *(numbers[index] for index in reply.invalid)])]


async def _ask(programs: HostProgramRunner, request: dict[str, Any], seconds: float) -> Reply:
    program, *arguments = WORKER_COMMAND
    try:
        certificates = await _certificates.latest()
    except (TimeoutError, RuntimeError):
        return Reply(crash="its process could not be started")
    if certificates is not None:
        request = {**request, "certificates": str(certificates)}
    try:
        output = await programs.run_with_input(program, msgspec.json.encode(request), *arguments, seconds=seconds)
    except PathmeshError as error:
        return Reply(crash=f"timed out after {seconds:g} s" if error.code == PROGRAM_TIMEOUT else "its process could not be started")
    try:
        return msgspec.json.decode(output.stdout, type=Reply)
    except msgspec.DecodeError:
        return Reply(crash=f"exit status {output.status}")
