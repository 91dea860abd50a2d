"""The families of Linux distributions, and the commands that hints name on each of them. This module does no I/O.

Hints are written for Debian, with Debian's package names. `adapt_hint` rewrites one for the host that it is about. It replaces only the
phrases that this module defines, so build a hint from them instead of writing such a command into it.
"""

import re
from collections.abc import Mapping
from enum import StrEnum

from store.shell import shell_command


class Distribution(StrEnum):
    """A family of distributions with the same package manager and package names."""

    DEBIAN = "debian"
    """Debian, Proxmox VE and Ubuntu."""
    RED_HAT = "redhat"
    """RHEL, its rebuilds, and Fedora."""
    SUSE = "suse"
    ARCH = "arch"
    OTHER = "other"


_FAMILIES: Mapping[str, Distribution] = {
    **dict.fromkeys(("debian", "ubuntu"), Distribution.DEBIAN),
    **dict.fromkeys(("rhel", "centos", "fedora"), Distribution.RED_HAT),
    **dict.fromkeys(("suse", "opensuse", "sles", "sled"), Distribution.SUSE),
    "arch": Distribution.ARCH,
}
"""The families by the IDs in os-release. Derived distributions list one of these IDs in `ID_LIKE`."""
_INSTALLERS: Mapping[Distribution, str] = {
    Distribution.DEBIAN: "apt install",
    Distribution.RED_HAT: "dnf install",
    Distribution.SUSE: "zypper install",
    Distribution.ARCH: "pacman -S",
}
_PACKAGES: Mapping[Distribution, Mapping[str, str]] = {
    Distribution.RED_HAT: {
        "multipath-tools": "device-mapper-multipath",
        "open-iscsi": "iscsi-initiator-utils",
        "dmsetup": "device-mapper",
        "udev": "systemd-udev",
        "libudev1": "systemd-libs",
    },
    Distribution.SUSE: {"dmsetup": "device-mapper"},
    Distribution.ARCH: {"dmsetup": "device-mapper", "udev": "systemd", "libudev1": "systemd-libs"},
}
"""The package names that differ from Debian's."""
_APT_INSTALL = re.compile(r"(Run )?`apt install ([a-z0-9.+-]+)`")
UPDATE_INITRAMFS = "`update-initramfs -u`"
RUN_UPDATE_INITRAMFS = f"Run {UPDATE_INITRAMFS}"
THEN_UPDATE_INITRAMFS = f"then run {UPDATE_INITRAMFS}"
DRACUT = "`dracut --force`"
_DRACUT_FINDS_IMAGE = frozenset({Distribution.RED_HAT, Distribution.SUSE})
"""The families on which dracut's default output file is the image that boots. Arch Linux names its image after the kernel package."""
_COMMAND_FOR_IMAGE = re.compile(r"`(?:dracut --force ('?)/[\w./+~-]+\1|update-initramfs -u -k) ('?)[\w.+~-]+\2`")
"""The result of `dracut_command` between backticks, or the command of initramfs-tools for one kernel."""
START_DAEMON = "Run `systemctl start multipathd`"
_ENABLE_AND_START_DAEMON = (
    "If /etc/multipath.conf does not exist, create it with `mpathconf --enable`. Then run `systemctl start multipathd`"
)
"""Red Hat's unit does not start without that file."""


def parse_os_release(text: str) -> Distribution:
    """Return the family that an os-release file describes."""
    fields = {name: value.strip("\"'") for name, _, value in (line.strip().partition("=") for line in text.splitlines())}
    ids = f"{fields.get('ID', '')} {fields.get('ID_LIKE', '')}".split()
    return next((_FAMILIES[name] for name in ids if name in _FAMILIES), Distribution.OTHER)


def reported_distribution(name: str) -> Distribution:
    """Return the family that a node reports. A name from a later version gets neutral hints."""
    try:
        return Distribution(name)
    except ValueError:
        return Distribution.OTHER


def run_install(package: str) -> str:
    """Return the phrase for a hint that installs a Debian package."""
    return f"Run `{shell_command('apt', 'install', package)}`"


def dracut_command(image: str, release: str) -> str:
    """Return the command that rebuilds an image. Its form is part of the wire format, because peers read it from a node's note."""
    return shell_command("dracut", "--force", image, release)


def adapt_hint(hint: str, distribution: Distribution) -> str:
    """Return the hint with this distribution's commands. Without a known package manager, it names only the package."""
    if distribution is Distribution.DEBIAN:
        return hint
    if distribution is Distribution.RED_HAT:
        hint = hint.replace(START_DAEMON, _ENABLE_AND_START_DAEMON)

    def install(match: re.Match[str]) -> str:
        verb, package = match[1] or "", match[2]
        if distribution not in _INSTALLERS:
            return f"Install {package} with the host's package manager" if verb else f"the host's package manager to install {package}"
        return f"{verb}`{_INSTALLERS[distribution]} {shell_command(_PACKAGES[distribution].get(package, package))}`"

    hint = _APT_INSTALL.sub(install, hint)
    if distribution in _DRACUT_FINDS_IMAGE:
        return hint.replace(UPDATE_INITRAMFS, DRACUT)
    return hint.replace(RUN_UPDATE_INITRAMFS, "Rebuild the initramfs").replace(THEN_UPDATE_INITRAMFS, "then rebuild the initramfs")


def with_initramfs_command(hint: str, message: str) -> str:
    """Return the hint with the dracut command that a node's message names, if any. Debian hosts can use dracut too."""
    command = _COMMAND_FOR_IMAGE.search(message)
    return hint if command is None else hint.replace(UPDATE_INITRAMFS, command[0])
