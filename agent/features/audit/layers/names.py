"""The verdict on a name in /dev: whether the next boot creates it for the same device.

A name returns if it leads to the device in use, and is the device's own name or a link in udev's database. `blkid` must find a UUID or
label on the device, and no other file system may have the label. No other disk may claim a link that does not depend on content. A
partition must have the name that udev's rule for kpartx gives it, and an admin's rule must not have changed since it made the link.
"""

import re
from collections import defaultdict
from collections.abc import Mapping
from functools import cached_property

from agent.features.audit.layers.maps import Maps
from agent.features.audit.layers.model import fails, not_checked, returns, unreadable
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.raid import Array
from apply.cells.audit.layers import Verdict
from apply.host.kernel import disks
from apply.host.kernel.disks import whole_disk
from apply.host.udev_database import udev_links, udev_properties, udev_record_time
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings, lasting_name
from apply.volumes.boot.entries import device_path, is_unstable_name, stable_name
from apply.volumes.boot.signatures import Signature, is_from_signature
from apply.volumes.inventory.model import BlockDevice, vg_in_dm_name
from store.codes.precautions import RELEASE
from store.shell import in_sentence, shell_command

_STANDARD_LINK = re.compile(r"/dev/disk/by-(?:id|uuid|label|partuuid|partlabel|path)/")
_BY_ORDER = re.compile(r"/dev/(?:disk/by-diskseq|block)/")
_BY_PARTITION = ("/dev/disk/by-partlabel/", "/dev/disk/by-partuuid/")
_BY_LABEL = ("/dev/disk/by-label/", *_BY_PARTITION)
"""The links that follow from something that was written on the device, and that other content can have too."""
_BY_UUID = ("/dev/disk/by-uuid/", "/dev/disk/by-id/lvm-pv-uuid-")
"""The links that only the members and the copies of one content share."""
_USE_UUID = "Use the UUID that `lsblk --fs` shows, or the LUN's name in /dev/disk/by-id that begins with dm-uuid or nvme"


class Names:
    """The names of one host. All methods block."""

    def __init__(self, boot: NextBoot, backings: Backings, maps: Maps, signatures: Mapping[str, Signature]) -> None:
        self._boot = boot
        self._backings = backings
        self._inventory = backings.inventory
        self._maps = maps
        self._signatures = signatures

    def verdict(self, path: str, kernel: str, expected: str, code: str) -> Verdict:
        """Return the verdict on a name that leads to the device `kernel`, and whose user has the device `expected`. Each can be empty."""
        if not kernel:
            return fails("missing", "it does not exist", _USE_UUID, code)
        if expected and not self._is_same(kernel, expected):
            return fails("elsewhere", "it leads to another device than the one that is in use", _USE_UUID, code)
        if is_unstable_name(path) or _BY_ORDER.match(path):
            return fails("kernel-name", "the kernel assigns it again at each boot", _USE_UUID, code)
        if path.startswith("/dev/disk/by-path/") and self._backings.map_of_path(kernel):
            return fails("path-device", "it is one path of a multipath map", _USE_UUID, code)
        return self._of_device(path, self._inventory.device_or_partition(kernel))

    def _is_same(self, kernel: str, expected: str) -> bool:
        if kernel in self._inventory.members(BlockDevice(expected, "")):
            return True
        has_one_path = any(self._backings.map_of_path(name) for name in (kernel, expected) if not name.startswith("dm-"))
        return has_one_path and self._backings.of(kernel).luns == self._backings.of(expected).luns

    def _of_device(self, path: str, device: BlockDevice) -> Verdict:
        if device.wwid and device.partition and path.endswith(device.name) and (name := self._maps.name_at_boot(device)) != device.name:
            cure = f"Use {in_sentence(stable_name(device))} instead. For a mount, then run `systemctl daemon-reload`"
            return fails("renamed", f"at boot, udev calls this partition {sanitize(name)}", cure)
        if path.startswith("/dev/md"):
            whole = self._inventory.device(whole_disk(device.kernel))
            return Array(self._boot, whole, ()).name_verdict(re.sub(r"p?[0-9]+$", "", path) if device.partition else path)
        own_names = [f"/dev/{device.kernel}", f"/dev/mapper/{device.name}", f"/dev/{vg_in_dm_name(device.name)}/{device.volume}"]
        if path in own_names:
            return returns("the device has this name whenever it exists")
        return self._of_link(path, device)

    def _of_link(self, path: str, device: BlockDevice) -> Verdict:
        boot = self._boot
        if boot.has_udev and device_path(path) not in map(device_path, udev_links(device.number, boot.root)):
            return fails("manual-link", "udev has not created this link, so it is lost at a reboot", _USE_UUID)
        if path.startswith(_BY_LABEL) and self._has_other_content(path, device):
            return fails("ambiguous-label", "another device has the same label, so the name can lead to either of them", _USE_UUID)
        if not path.startswith(_BY_LABEL) and self._has_other_device(path, device):
            cure = f"Use {name} instead" if (name := lasting_name(self._inventory, device)) not in ("", path) else _USE_UUID
            return fails("ambiguous-link", "udev gives this link to another device too, so it can lead to either of them", cure)
        if is_from_signature(path) and (signature := self._signatures.get(device.kernel)):
            return _of_signature(path, signature, lasting_name(self._inventory, device))
        if _STANDARD_LINK.match(path):
            return returns("udev derives this link from the device's identity or content")
        if not boot.has_udev:
            return not_checked("unknown-link", "it is unknown what creates this link", _USE_UUID)
        if file := boot.last.changed(["/etc/udev/rules.d"], after=udev_record_time(device.number, boot.root) - boot.last.started):
            trigger = shell_command("udevadm", "trigger", "--settle", path)
            settle = f"The new rules may remove the device's link, so first {RELEASE}. Then run `{trigger}`, and repeat the audit"
            return not_checked("edited", f"{file} has changed since udev created this link", settle)
        return returns("udev has created this link, and its rules have not changed since")

    def _has_other_content(self, path: str, device: BlockDevice) -> bool:
        """Return whether a label also belongs to other content. `file-system-copied` reports copies, which have the same UUID too."""
        numbers = {device.number, *(other.number for other in self._claimants.get(device_path(path), ()))}
        records = [udev_properties(number, self._boot.root) for number in numbers]
        file_systems = {record.get("ID_FS_UUID") for record in records}
        if path.startswith(_BY_PARTITION) and file_systems == {None}:
            return len({record.get("ID_PART_ENTRY_UUID") for record in records}) > 1
        return len(file_systems) > 1

    def _has_other_device(self, path: str, device: BlockDevice) -> bool:
        """Return whether another device claims a link that does not depend on content. Debian 12 gives all namespaces the serial's."""
        is_unique = device.kernel.startswith("dm-") and _STANDARD_LINK.match(path)
        if is_unique or path.startswith(_BY_UUID):
            return False
        others = [other for other in self._claimants.get(device_path(path), ()) if not self._is_same(other.kernel, device.kernel)]
        return any(self._place(other) != self._place(device) for other in others)

    def _place(self, device: BlockDevice) -> tuple[str, str]:
        """Return the disk and the partition that a device leads to. The paths of a LUN without a map lead to the same."""
        disk = whole_disk(device.kernel)
        return disks.wwid(self._boot.root / "sys", disk) or disk, device.kernel.removeprefix(disk)

    @cached_property
    def _claimants(self) -> dict[str, list[BlockDevice]]:
        """The devices that udev has given each link. A map stands for its paths, whose records can describe former content."""
        devices = self._inventory.mapper_devices()
        sysfs = self._boot.root / "sys"
        for disk in disks.names(sysfs):
            if not disk.startswith("dm-") and not self._backings.map_of_path(disk):
                devices += [BlockDevice(name, number) for name, number in disks.numbers_on(sysfs, disk).items()]
        claimants = defaultdict(list)
        for device in devices:
            for link in udev_links(device.number, self._boot.root):
                claimants[device_path(link)].append(device)
        return claimants


def _of_signature(path: str, signature: Signature, other_name: str) -> Verdict:
    if signature.unknown:
        return unreadable(signature.unknown)
    if device_path(path) not in signature.links:
        # lsblk would show the old UUID, which it takes from udev.
        name = other_name if other_name and not is_from_signature(other_name) else "the label or UUID that blkid shows"
        cure = (
            f"Use {name} instead. For a mount, then run `systemctl daemon-reload`. "
            "Do not trigger udev while the device is in use, because systemd can unmount it when the old link disappears"
        )
        return fails("signature-changed", "the device has got another label or UUID since udev created this link", cure)
    return returns("blkid finds this UUID or label on the device")
