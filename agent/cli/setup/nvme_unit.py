"""Installation of the unit that connects NVMe/TCP at boot. The agent's sandbox cannot write a unit, so the command does."""

from os import geteuid
from pathlib import Path
from shutil import which

from agent.cli.setup import service
from apply.host.run_command import PROGRAM_SEARCH_PATH
from apply.volumes.boot.nvme_unit import INSTALL_NVME_UNIT, NVME_UNIT, NVME_UNIT_FILE, nvme_unit_text
from apply.volumes.boot.units import Units
from store import atomic_file
from store.errors import UsageError
from store.shell import shell_command

ROOT = Path("/")


def install_nvme_unit(*, dry_run: bool) -> list[str]:
    """Write, enable and start the unit, and return those of `write`, `enable` and `start` that were necessary. Raises UsageError.

    An active unit is not restarted, because its new text takes effect at the shutdown without that.
    """
    _check_host()
    file = ROOT / NVME_UNIT_FILE.lstrip("/")
    content = nvme_unit_text().encode()
    try:
        is_needed = {
            "write": not file.exists() or file.read_bytes() != content,
            "enable": bool(service.try_command(f"systemctl is-enabled {NVME_UNIT}")),
            "start": bool(service.try_command(f"systemctl is-active {NVME_UNIT}")),
        }
        if is_needed["write"] and not dry_run:
            atomic_file.write(file, content, 0o644)
    except OSError as error:
        raise UsageError(f"cannot write {NVME_UNIT_FILE}: {error.strerror}", hint="Remove that cause, and run the command again") from None
    steps = [step for step, needed in is_needed.items() if needed]
    # The reload is unconditional, because an interrupted call may have written the file.
    for command in () if dry_run else ("systemctl daemon-reload", f"systemctl enable --now {NVME_UNIT}"):
        if failure := service.try_command(command):
            hint = f"See `{shell_command('systemctl', 'status', NVME_UNIT)}`. A portal that hangs delays the start by a minute"
            raise UsageError(f"the unit is written, but has not started: {failure}", hint=hint)
    return steps


def _check_host() -> None:
    again = f"run `{INSTALL_NVME_UNIT}` again"
    if not service.SYSTEMD_RUNTIME_DIR.is_dir():
        raise UsageError("systemd is not running on this host", hint="Connect the subsystems with the host's own init system")
    if geteuid() != 0:
        raise UsageError("only root can install the unit", hint=f"Become root, and {again}")
    if which("nvme", path=PROGRAM_SEARCH_PATH) is None:
        raise UsageError("the program nvme is not installed", hint=f"Install the package nvme-cli, and {again}")
    if Units(ROOT).is_masked(NVME_UNIT):
        unmask = shell_command("systemctl", "unmask", NVME_UNIT)
        raise UsageError(f"{NVME_UNIT} is masked", hint=f"If that is no longer intended, run `{unmask}`, and {again}")
