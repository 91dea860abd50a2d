"""The installed kernels, and the one that the boot loader starts next. All calls block."""

import re
from collections.abc import Collection
from pathlib import Path

from apply.files.host_paths import read_or_empty
from apply.host.kernel.system import booted_by_systemd_boot

_KERNEL = re.compile(r"(?:vmlinu[xz]|Image)-([0-9]+\.[\w.+~-]+)")
"""Rescue kernels, and the links without a version, do not match."""
_COPY = re.compile(r"\.(?:old|bak|gz|xz|zst|sig|hmac|dpkg-\w+)$")
_PINS = ("etc/kernel/next-boot-pin", "etc/kernel/proxmox-boot-pin")
"""The files of `proxmox-boot-tool kernel pin`, in order of precedence."""
_DEFAULT = re.compile(r"""^\s*set default=["']?(.*?)["']?\s*$""", re.MULTILINE)
_LINUX = re.compile(r"^\s*linux(?:efi|16)?\s+(\S+)", re.MULTILINE)


def installed_kernels(root: Path) -> list[str]:
    """Return the releases of the installed kernels, with the newest last."""
    releases = {file.parent.name for file in root.glob("usr/lib/modules/*/vmlinuz") if file.exists()}
    for file in root.glob("boot/*"):
        if (match := _KERNEL.fullmatch(file.name)) and not _COPY.search(file.name):
            releases.add(match[1])
    return sorted(releases, key=_version)


def chosen_kernel(root: Path, installed: Collection[str]) -> str:
    """Return the installed kernel that the boot loader is known to start, or an empty string."""
    for pin in _PINS:
        if (release := read_or_empty(root / pin, "replace").strip()) in installed:
            return release
    if booted_by_systemd_boot(root):
        return ""  # GRUB's files are left over
    for directory in (root / "boot/grub", root / "boot/grub2"):
        if menu := read_or_empty(directory / "grub.cfg", "replace"):
            entry = _default_entry(root, menu, read_or_empty(directory / "grubenv", "replace"))
            return max((release for release in installed if re.search(rf"{re.escape(release)}(?![\w.+])", entry)), key=len, default="")
    return ""


def _default_entry(root: Path, menu: str, environment: str) -> str:
    """Return the name or the kernel file of GRUB's default entry, or an empty string if it is unknown."""
    variables = dict(line.partition("=")[::2] for line in environment.splitlines())
    defaults = [value for value in _DEFAULT.findall(menu) if "next_entry" not in value]
    default = defaults[-1] if defaults else "0"
    if "saved_entry" in default:
        default = variables.get("saved_entry") or "0"
    default = variables.get("next_entry") or default
    has_entry_files = re.search(r"^\s*blscfg\b", menu, re.MULTILINE) is not None
    if default == "0":
        first = _LINUX.search(menu)
        return first[1] if first and not has_entry_files else ""
    name = default.rpartition(">")[2]
    if has_entry_files:
        return name if any(file.stem == name for file in root.glob("boot/loader/entries/*.conf")) else ""
    # GRUB falls back to the first entry if none has the name. An entry in a submenu needs the submenu's name too.
    indent = r"[ \t]+" if ">" in default else ""
    return name if re.search(rf"""^{indent}menuentry\b.*["']{re.escape(name)}["']""", menu, re.MULTILINE) else ""


def _version(release: str) -> list[tuple[int, str]]:
    """Return a key that orders releases as the package managers do. A number is newer than a word."""
    return [(int(part), "") if part.isdecimal() else (-1, part) for part in re.findall(r"[0-9]+|[A-Za-z]+", release)]
