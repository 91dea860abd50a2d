"""The families of Linux distributions, and the commands that hints name on each of them. This module does no I/O.

A step's template is for Debian. One that differs elsewhere is built by `for_each_distribution`, and `adapt_hint` selects its variant.
"""

import re
from collections.abc import Callable, Mapping
from enum import StrEnum

from store.codes.advice import Advice, Hint, Step, as_advice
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
_REBUILD_INITRAMFS = {
    Distribution.DEBIAN: "run `update-initramfs -u`",
    **dict.fromkeys((Distribution.RED_HAT, Distribution.SUSE), "run `dracut --force`"),
}
"""The families on which a tool's default output file is the image that boots. Arch Linux names its image after the kernel package."""
_FOR_IMAGE = "image"
_COMMAND_FOR_IMAGE = re.compile(r"(?:dracut --force ('?)/[\w./+~-]+\1|update-initramfs -u -k) ('?)[\w.+~-]+\2")
"""The result of `dracut_command`, or the command of initramfs-tools for one kernel."""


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


def for_each_distribution(template: Callable[[Distribution], str]) -> Advice:
    """Return one step with a variant for each distribution."""
    usual = template(Distribution.DEBIAN)
    variants = tuple((distribution.value, text) for distribution in Distribution if (text := template(distribution)) != usual)
    return Advice.of(Step(usual, variants=variants))


def adapt_hint(hint: Hint, distribution: Distribution) -> Advice:
    """Return the hint with this distribution's variant of each step."""
    return _variant(as_advice(hint), distribution)


def run_install(package: str, distribution: Distribution) -> str:
    """Return the sentence that installs a package, given by Debian's name. Without a known package manager, it names only the package."""
    if distribution not in _INSTALLERS:
        return f"Install {package} with the host's package manager"
    return f"Run `{_INSTALLERS[distribution]} {shell_command(_PACKAGES.get(distribution, {}).get(package, package))}`"


def start_daemon(distribution: Distribution) -> str:
    """Return the sentences that start multipathd. Red Hat's unit does not start without its main file."""
    if distribution is Distribution.RED_HAT:
        return "If /etc/multipath.conf does not exist, create it with `mpathconf --enable`. Then run `systemctl start multipathd`"
    return "Run `systemctl start multipathd`"


def initramfs_step(sentence: Callable[[str], str]) -> Advice:
    """Return a step around the clause that rebuilds the initramfs. It has a further variant for `with_initramfs_command`."""
    [step] = for_each_distribution(lambda host: sentence(_REBUILD_INITRAMFS.get(host, "rebuild the initramfs"))).steps
    return Advice.of(step._replace(variants=(*step.variants, (_FOR_IMAGE, sentence("run `{command}`")))))


def dracut_command(image: str, release: str) -> str:
    """Return the command that rebuilds an image. Its form is part of the wire format, because peers show no other command."""
    return shell_command("dracut", "--force", image, release)


def with_initramfs_command(hint: Hint, command: object) -> Advice:
    """Return the hint with the command that a node reports for its image, if that is valid. Debian hosts can use dracut too."""
    advice = as_advice(hint)
    if not isinstance(command, str) or not _COMMAND_FOR_IMAGE.fullmatch(command):
        return advice
    return _variant(advice, _FOR_IMAGE, command=command)


def _variant(advice: Advice, name: str, **values: str) -> Advice:
    steps = []
    for step in advice.steps:
        template = dict(step.variants).get(name)
        steps.append(step if template is None else step._replace(template=template.format_map(values), variants=()))
    return advice.with_steps(steps)
