"""Optional start of a new node's agent through systemd."""

import subprocess
from os import geteuid
from pathlib import Path

from agent.base.settings import file
from agent.base.settings.schema import Settings
from agent.base.standalone import Standalone, standalone_kind
from agent.cli.setup.terminal import Terminal
from agent.cli.setup.unit import INSTALL_COMMAND, NEEDS_ARCHIVE, is_unit_installed
from store.codes.cluster import AGENT_UNREACHABLE
from store.errors import UnavailableError

ENABLE_COMMAND = "systemctl enable --now pathmesh"
SYSTEMD_RUNTIME_DIR = Path("/run/systemd/system")
"""This directory exists if the host was booted with systemd (sd_booted(3))."""
PROMPT_TIMEOUT_SECONDS = 20
"""Timeout of the prompt. A script that runs on a terminal never answers and must not hang."""
SYSTEMCTL_SECONDS = 120
"""Timeout for `systemctl`. It exceeds the unit's TimeoutStartSec."""


def start_blocker(settings: Settings) -> str:
    """Return the reason why the unit cannot be started for this node, or an empty string if it can."""
    if settings.source is not None and settings.source.resolve() != file.DEFAULT_PATH.resolve():
        return f"the service reads {file.DEFAULT_PATH}, not {settings.source}"
    if not SYSTEMD_RUNTIME_DIR.is_dir():
        return "systemd is not running on this host"
    if geteuid() != 0:
        return "only root can start the service"
    return try_command("systemctl cat pathmesh")


def missing_unit_hint() -> str:
    """Return the instruction to install the unit, or an empty string if the host has the unit or no systemd."""
    if is_unit_installed() or not SYSTEMD_RUNTIME_DIR.is_dir():
        return ""
    if standalone_kind() is Standalone.FILE:
        return NEEDS_ARCHIVE
    return f"To install the systemd unit, first run `{INSTALL_COMMAND}`"


def confirm_start(settings: Settings, terminal: Terminal) -> bool:
    """Ask whether to start the unit. Lines that were typed or pasted ahead are meant for the shell and do not count as an answer."""
    if start_blocker(settings) or terminal.has_line():
        return False
    answer = terminal.ask(f"Run `{ENABLE_COMMAND}` now? [y/N, no after {PROMPT_TIMEOUT_SECONDS} s] ", PROMPT_TIMEOUT_SECONDS)
    return (answer or "").lower() in ("y", "yes")


def start_unit() -> None:
    """Enable and start the unit. Raises `UnavailableError` on failure, or if systemd skipped the unit and reported success."""
    if failure := try_command(ENABLE_COMMAND) or try_command("systemctl is-active pathmesh"):
        hint = f"See `systemctl status pathmesh` for the cause. After you fix it, run `{ENABLE_COMMAND}`"
        raise UnavailableError(f"the node is set up, but its agent is not running: {failure}", code=AGENT_UNREACHABLE, hint=hint)


def try_command(command: str) -> str:
    """Run a command. Return a description of its failure, or an empty string if it succeeded."""
    try:
        result = subprocess.run(command.split(), stdin=subprocess.DEVNULL, capture_output=True, errors="replace", timeout=SYSTEMCTL_SECONDS)
    except OSError as error:
        return f"{command}: {error.strerror}"
    except subprocess.TimeoutExpired:
        return f"{command}: timed out after {SYSTEMCTL_SECONDS} s"
    return f"{command}: {' '.join((result.stderr or result.stdout).split()) or f'status {result.returncode}'}" if result.returncode else ""
