"""Errors for failed LVM commands, with hints for the failures that the restrictions of the agent's systemd unit cause."""

import re
from pathlib import Path

from apply.host.run_command import ProgramOutput
from apply.host.sandbox import LVM_DIRECTORIES, RESTART_HINT, blocked_directories, describe_blocked
from store.codes.storages import LVM_FAILED
from store.errors import UnavailableError
from store.shell import shell_command

_MISSING_TARGET = re.compile(r": (thin|snapshot|raid|mirror|cache|writecache|integrity|zero)[\w+-]* target support missing from kernel")
"""LVM's message if it cannot activate a segment type, such as `thin-pool` or `raid5_ls`. The group captures the type's family."""
_LOCK_BUSY = "flock failed: Resource temporarily unavailable"


class LvmLocked(UnavailableError):
    """A command that must not wait has found one of LVM's locks taken, and has changed nothing."""


def lvm_error(command: str, output: ProgramOutput, root: Path) -> UnavailableError:
    """Return the error for an LVM command that failed on the host below `root`."""
    if _LOCK_BUSY in output.stderr:
        hint = "Find the command with `lslocks`, and try again when it has ended"
        return LvmLocked(f"lvm {command}: another command on this node holds a lock of LVM", code=LVM_FAILED, hint=hint)
    message, hints = f"lvm {command}: {output.error_summary}", []
    if modules := _missing_modules(output.stderr):
        hints.append(_module_hint(modules))
    # LVM has several messages for a directory that it cannot write, and some do not name the cause.
    if blocked := blocked_directories(LVM_DIRECTORIES, root):
        message += f" ({describe_blocked(blocked)})"
        hints.append(RESTART_HINT)
    return UnavailableError(message, code=LVM_FAILED, hint=". ".join(hints) or "See the message from lvm for the cause")


def _missing_modules(stderr: str) -> list[str]:
    """Return the kernel modules that LVM needed. It tries to load them itself, which `ProtectKernelModules` prevents."""
    return sorted({"dm_thin_pool" if family == "thin" else f"dm_{family}" for family in _MISSING_TARGET.findall(stderr)})


def _module_hint(modules: list[str]) -> str:
    load, list_names = shell_command("modprobe", "-a", *modules), shell_command("printf", r"%s\n", *modules)
    return (
        f"The agent is not permitted to load kernel modules. Run `{load}` and try again. "
        f"For later boots, run `{list_names} >> /etc/modules-load.d/pathmesh-lvm.conf`"
    )
