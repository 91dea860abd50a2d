"""The file of Apprise URLs that `alerts.notify` specifies, and the check whether Apprise is installed.

The URLs are secrets, so a problem names a line by its number and never quotes it. This module does not import Apprise.
"""

import re
import stat
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import NamedTuple

from agent.base.settings.schema import Settings
from agent.base.standalone import standalone_kind
from store.codes.finding import Finding, finding, finding_at
from store.codes.host import ALERT_FAILED
from store.limits import limit
from store.shell import shell_command
from store.text_decoding import NOT_TEXT, InvalidText, read_settings_text
from store.wording import capitalized

SETTING = "alerts.notify"
APPRISE_MISSING = "Apprise is not installed"
_REINSTALL = "install Pathmesh again, because its standalone build contains Apprise"
_MAX_FILE_BYTES = 65_536
_DEBIAN_DIRECTORY = Path("/usr/lib/pathmesh")
_URL = re.compile(r"[A-Za-z][A-Za-z0-9]*://\S*")


class NotifyFile(NamedTuple):
    """The distinct URLs by line number, the numbers of the lines that are not one URL, and the problem with the whole file, if any."""

    urls: dict[int, str]
    malformed: tuple[int, ...] = ()
    issue: Finding | None = None


def read_notify_file(file: Path) -> NotifyFile:
    """Read one URL per line. Blank lines and lines that start with `#` are ignored."""

    def unusable(message: str, hint: str) -> NotifyFile:
        return NotifyFile({}, issue=finding_at(ALERT_FAILED, SETTING, message, hint=f"{hint}, then restart the agent"))

    try:
        mode = file.stat().st_mode
        if not stat.S_ISREG(mode) or mode & 0o077:
            return unusable("the file must be a regular file that only its owner can access", "Set the file's mode to 0600")
        with file.open("rb") as stream:
            data = stream.read(_MAX_FILE_BYTES + 1)
        if len(data) > _MAX_FILE_BYTES:
            return unusable(f"the file is larger than {_MAX_FILE_BYTES:,} bytes", "Shorten the file")
        text = read_settings_text(data)
    except PermissionError:
        return unusable("cannot read the file: permission denied", "Run the command as root, or make root the file's owner")
    except OSError as error:
        return unusable(f"cannot read the file: {(error.strerror or 'unknown error').lower()}", "Create the file with mode 0600")
    except InvalidText:
        return unusable(NOT_TEXT, "Save the file as UTF-8")
    lines: dict[str, int] = {}
    for number, line in enumerate(map(str.strip, text.split("\n")), 1):
        if line and not line.startswith("#"):
            lines.setdefault(line, number)
    if not lines:
        return unusable("the file contains no URL", "Write one Apprise URL per line")
    if len(lines) > limit("alert_urls"):
        return unusable(f"the file contains more than {limit('alert_urls')} URLs", "Remove some URLs")
    urls = {number: line for line, number in lines.items() if _URL.fullmatch(line)}
    return NotifyFile(urls, tuple(number for number in lines.values() if number not in urls))


def invalid_line(number: int) -> Finding:
    """Return the issue for a line that is malformed, or that Apprise rejects."""
    hint = "Write one URL per line, in a form that the installed version of Apprise supports (Teams needs 1.13). Then restart the agent"
    return finding_at(ALERT_FAILED, SETTING, "line {line} is not a valid Apprise URL", hint=hint, line=number)


def notify_issues(content: NotifyFile) -> list[Finding]:
    """Return the problems that can be detected without running Apprise."""
    return [*filter(None, [content.issue]), *map(invalid_line, content.malformed), *apprise_issues()]


def notify_findings(settings: Settings) -> list[Finding]:
    """Return these problems for `pathmesh doctor`."""
    issues = notify_issues(read_notify_file(settings.alerts.notify)) if settings.alerts.notify else []
    message = "alerts cannot be sent: {setting}: {error}"
    return [finding(ALERT_FAILED, message, issue.hint, setting=issue.key, error=issue.message) for issue in issues]


def apprise_issues() -> list[Finding]:
    """Return an issue with the installation command if Apprise is missing."""
    if find_spec("apprise"):
        return []
    return [finding_at(ALERT_FAILED, SETTING, APPRISE_MISSING, hint=capitalized(install_step()))]


def install_step(verb: str = "run ") -> str:
    """Return how to install Apprise, for use within a sentence. `verb` precedes a command."""
    return _REINSTALL if standalone_kind() else f"{verb}`{install_command()}`"


def install_command() -> str:
    """Return the command that installs Apprise for an installation that is not standalone."""
    if Path(__file__).is_relative_to(_DEBIAN_DIRECTORY):  # the package runs on the system's Python
        return "apt install apprise"
    if Path(sys.prefix, "pipx_metadata.json").exists():
        return shell_command("pipx", "inject", Path(sys.prefix).name, "apprise")
    if find_spec("pip") is None:  # uv creates environments without pip
        return shell_command("uv", "pip", "install", "--python", sys.executable, "apprise")
    return shell_command(sys.executable, "-m", "pip", "install", "apprise")
