"""The list of the NVMe/TCP controllers that the boot connects without the agent.

Each line has a subsystem's NQN, an IP address, a TCP port and the controller's `fast_io_fail_tmo`, separated by blanks. An installed unit
outlives the release that installed it, so the meaning of these fields can never change. Readers ignore further fields and invalid lines.

The agent adds entries and updates their waiting times. It never removes one, because a mount may depend on it. All calls block.
"""

import re
from pathlib import Path

from apply.options.nvme_boot_entries import NVME_BOOT_FILE as NVME_BOOT_FILE
from apply.options.nvme_boot_entries import BootEntry as BootEntry
from apply.options.nvme_boot_entries import remove_entry_command as remove_entry_command
from apply.options.portals import SUBSYSTEM_NAME, canonical_portal
from store import atomic_file

_HEADER = (
    b"# pathmesh-nvme.service connects these NVMe/TCP controllers at boot. Pathmesh adds lines, and never removes one.\n"
    b"# SUBSYSTEM ADDRESS PORT FAST_IO_FAIL_TMO\n"
)
_LINE = re.compile(
    rf"[ \t]*({SUBSYSTEM_NAME.pattern})[ \t]+([0-9a-f.:]+)[ \t]+([0-9]+)[ \t]+(-1|0|[1-9][0-9]{{0,8}})(?:[ \t].*)?".encode(), re.DOTALL
)


def read_boot_entries(root: Path) -> list[BootEntry]:
    """Return the entries of the host below `root`. A missing file has none. Raises OSError if the file is unreadable."""
    return [entry for entry in map(_parse, _lines(root)) if entry is not None]


def add_boot_entry(root: Path, entry: BootEntry) -> bool:
    """Add an entry durably, or update its waiting time, and return whether the file has changed. All other lines are kept.

    Calls must not overlap. Raises OSError, or ValueError for an entry that the unit would read differently.
    """
    new = f"{entry.nqn} {entry.address} {entry.port} {entry.fast_io_fail_tmo}".encode()
    if _parse(new) != entry:
        raise ValueError(f"not a valid entry: {entry}")
    old_lines = _lines(root)
    lines = []
    is_listed = False
    for line in old_lines:
        old = _parse(line)
        is_same_pair = old is not None and (old.nqn, old.portal) == (entry.nqn, entry.portal)
        is_listed = is_listed or is_same_pair
        lines.append(new if is_same_pair and old != entry else line)
    if not is_listed:
        lines.append(new)
    if lines == old_lines:
        return False
    file = _path(root)
    atomic_file.make_directory(file.parent, 0o755)
    atomic_file.write(file, (b"" if old_lines else _HEADER) + b"\n".join(lines) + b"\n", 0o644)
    return True


def _path(root: Path) -> Path:
    return root / NVME_BOOT_FILE.lstrip("/")


def _lines(root: Path) -> list[bytes]:
    try:
        content = _path(root).read_bytes()
    except FileNotFoundError:
        return []
    return content.removesuffix(b"\n").split(b"\n") if content else []


def _parse(line: bytes) -> BootEntry | None:
    match = _LINE.fullmatch(line)
    if match is None:
        return None
    nqn, address, port, seconds = (field.decode() for field in match.groups())
    portal = f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
    # The unit compares the text with that of the kernel, so another spelling is no entry.
    return BootEntry(nqn, portal, int(seconds)) if canonical_portal(portal) == portal else None
