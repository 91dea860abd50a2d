"""The layer and the names of an md array. mdadm has no dry run, so the evidence is the last boot, or else mdadm.conf(5)."""

import re
from collections.abc import Sequence
from functools import cached_property

from agent.features.audit.layers.model import fails, not_checked, returns
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.layers import Verdict
from apply.host.kernel.files import KernelFiles
from apply.host.udev_database import udev_links, udev_properties
from apply.volumes.boot.host_names import HOSTNAME, next_host_name
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.names.mdadm_conf import ConfLine, matching_pattern, read_mdadm_conf, scanned_patterns
from store.shell import shell_command

_PROPERTIES = {"uuid": "MD_UUID", "name": "MD_NAME", "metadata": "MD_METADATA", "level": "MD_LEVEL", "num-devices": "MD_DEVICES"}
_AS_AT_LAST_BOOT = "it was assembled during the last boot, and mdadm's files have not changed since"


class Array:
    """One array, and the devices of its members. All methods block."""

    def __init__(self, boot: NextBoot, device: BlockDevice, members: Sequence[BlockDevice]) -> None:
        self._boot = boot
        self._device = device
        self._members = members
        self._properties = udev_properties(device.number, boot.root)
        self.name = self._properties.get("MD_NAME") or self._properties.get("MD_UUID") or device.kernel
        self._add_line = f"Put the output of `{shell_command('mdadm', '--detail', '--brief', f'/dev/{device.kernel}')}` into mdadm.conf"

    def verdict(self) -> Verdict:
        """Return whether udev assembles the array."""
        if self._boot.program("mdadm") is None:
            return fails("not-installed", "mdadm is not installed", "Install mdadm")
        # The last boot proves nothing about a member that has been renamed since.
        if not all(map(self._is_scanned, self._members)):
            return not_checked(
                "member-excluded", "the DEVICE lines of mdadm.conf may exclude a member", "Add the members to them, or remove the lines"
            )
        if self._is_proven:
            return returns(_AS_AT_LAST_BOOT)
        names = [_short(words[0]) for words in self._lines("ARR") if words and words[0].startswith("/")]
        if len(set(names)) < len(names) or len(self._own_lines) > 1:
            return not_checked("duplicate-entry", "mdadm.conf lists a name or an array twice", "Remove the duplicate ARRAY line")
        if self._own_lines and self._own_lines[0][0] == "<ignore>":
            return fails("ignored", "mdadm.conf tells mdadm to ignore it", self._add_line)
        if self._own_lines:
            return returns("udev assembles it, and mdadm.conf lists it")
        if any(word.startswith("-") for words in self._lines("AUT") for word in words):
            return not_checked("restricted", "mdadm.conf does not list it, and restricts the automatic assembly", self._add_line)
        return returns("udev assembles it, and mdadm.conf allows that")

    def name_verdict(self, path: str) -> Verdict:
        """Return whether the array gets a name such as /dev/md0 or /dev/md/data again."""
        if self._is_proven:
            return returns(_AS_AT_LAST_BOOT)
        listed = [_short(words[0]) for words in self._own_lines if "=" not in words[0]]
        if listed == [_short(path)]:
            return returns("mdadm.conf gives the array this name")
        if listed:
            return fails("renamed", "mdadm.conf gives the array another name", "Use the UUID of its content, or correct the ARRAY line")
        is_taken = any(_short(words[0]) == _short(path) for words in self._lines("ARR") if words)
        has_other_host = any(words != ["<system>"] for words in self._lines("HOM"))
        if self._properties.get("MD_NAME") == f"{next_host_name(self._boot.root)}:{_short(path)}" and not is_taken and not has_other_host:
            return returns("the array's metadata has this name, and the name of this host")
        return not_checked("unproven-name", "mdadm.conf does not give the array this name, so it may get another", self._add_line)

    @cached_property
    def _is_proven(self) -> bool:
        files = [path for path in ("/etc/mdadm", "/etc/mdadm.conf", "/etc/mdadm.conf.d") if (self._boot.root / path[1:]).exists()]
        return self._boot.came_up(self._device.number, [*(files or ["/etc/mdadm"]), HOSTNAME])

    def _is_scanned(self, member: BlockDevice) -> bool:
        patterns = scanned_patterns(self._conf)
        names = [f"/dev/{member.kernel}", *udev_links(member.number, self._boot.root)]
        return not patterns or bool(matching_pattern(patterns, names))

    @cached_property
    def _own_lines(self) -> list[list[str]]:
        """The ARRAY lines whose conditions all match."""
        lines = []
        for words in self._lines("ARR"):
            conditions = {name.lower(): value for name, equals, value in (word.partition("=") for word in words) if equals}
            conditions.pop("spares", None)
            if not conditions.keys().isdisjoint(("uuid", "name")) and all(map(self._has, conditions, conditions.values())):
                lines.append(words)
        return lines

    def _has(self, name: str, value: str) -> bool:
        own = self._properties.get(_PROPERTIES.get(name, ""))
        if own is None:
            return name in ("spare-group", "bitmap", "auto", "devices")
        if name == "uuid":
            return re.sub(r"\W", "", value).lower() == own.replace(":", "")
        return value in (own, own.partition(":")[2], own.removeprefix("raid"))

    def _lines(self, keyword: str) -> list[list[str]]:
        """Return the other words of the lines with a keyword, of which mdadm reads three letters."""
        return [line.words for line in self._conf if line.keyword == keyword]

    @cached_property
    def _conf(self) -> list[ConfLine]:
        return read_mdadm_conf(KernelFiles(self._boot.root))


def _short(path: str) -> str:
    """Return the name of an array without its directory. /dev/md0 and /dev/md/0 are the same."""
    return re.sub(r"^/dev/md/?", "", path)
