"""Starting a new node's agent by systemd, if that is wanted."""

import subprocess
from os import geteuid
from pathlib import Path

from agent.cli.setup.terminal import Terminal
from agent.settings import file
from store.codes.cluster import AGENT_UNREACHABLE
from store.errors import UnavailableError

COMMAND = "systemctl enable --now pathmesh"
BOOTED = Path("/run/systemd/system")
"""It is there if systemd runs the host (sd_booted(3))."""
OFFER_SECONDS = 20
"""A script that runs on a terminal does not answer, and must go on."""
SYSTEMCTL_SECONDS = 120
"""More than the unit's TimeoutStartSec."""


def hindrance(settings: file.Settings) -> str:
    """Why the unit cannot be started for this node; empty if it can."""
    if settings.source is not None and settings.source.resolve() != file.DEFAULT_PATH.resolve():
        return f"the unit reads {file.DEFAULT_PATH}, not {settings.source}"
    if not BOOTED.is_dir():
        return "systemd does not run this host"
    if geteuid() != 0:
        return "only root may start the unit"
    return _failure("systemctl cat pathmesh")


def offer(settings: file.Settings, terminal: Terminal) -> bool:
    """Whether a person wants it started. Lines that were typed or pasted ahead are the shell's, and no answer."""
    if hindrance(settings) or terminal.has_line():
        return False
    answer = terminal.ask(f"run `{COMMAND}` now? [y/N, no after {OFFER_SECONDS} s] ", OFFER_SECONDS)
    return (answer or "").lower() in ("y", "yes")


def start() -> None:
    """Enable and start the unit. Raises UnavailableError, also if systemd has skipped it, which it counts as a success."""
    if why := _failure(COMMAND) or _failure("systemctl is-active pathmesh"):
        hint = f"`systemctl status pathmesh` says why; then: {COMMAND}"
        raise UnavailableError(f"the node is set up, but its agent does not run: {why}", code=AGENT_UNREACHABLE, hint=hint)


def _failure(command: str) -> str:
    try:
        done = subprocess.run(command.split(), stdin=subprocess.DEVNULL, capture_output=True, errors="replace", timeout=SYSTEMCTL_SECONDS)
    except OSError as error:
        return f"{command}: {error.strerror}"
    except subprocess.TimeoutExpired:
        return f"{command}: no end within {SYSTEMCTL_SECONDS} s"
    return f"{command}: {' '.join((done.stderr or done.stdout).split()) or f'status {done.returncode}'}" if done.returncode else ""
