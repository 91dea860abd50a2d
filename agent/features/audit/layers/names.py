"""The verdict on a name in /dev: whether the next boot creates it for the same device."""

import re
from collections import defaultdict
from collections.abc import Mapping
from functools import cached_property

from agent.features.audit.layers.maps import Maps
from agent.features.audit.layers.model import fails, not_checked, returns, unreadable
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.raid import Array
from apply.cells.audit.layers import Verdict
from apply.host.udev_database import udev_links, udev_properties, udev_record_time
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import device_path, is_unstable_name, stable_name
from apply.volumes.boot.signatures import Signature, is_from_signature
from apply.volumes.inventory.model import BlockDevice, vg_in_dm_name, whole_disk
from store.shell import shell_command

_STANDARD_LINK = re.compile(r"/dev/disk/by-(?:id|uuid|label|partuuid|partlabel|path)/")
_BY_ORDER = re.compile(r"/dev/(?:disk/by-diskseq|block)/")
_IDENTITIES = {"/dev/disk/by-label": "ID_FS_UUID", "/dev/disk/by-partlabel": "ID_PART_ENTRY_UUID"}
"""The property in udev's database that tells two devices with the same label apart."""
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
            cure = f"Use {stable_name(device)} instead. For a mount, then run `systemctl daemon-reload`"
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
        if self._is_ambiguous(path, device):
            return fails("ambiguous-label", "another device has the same label, so the name can lead to either of them", _USE_UUID)
        if is_from_signature(path) and (signature := self._signatures.get(device.kernel)):
            return _of_signature(path, signature)
        if _STANDARD_LINK.match(path):
            return returns("udev derives this link from the device's identity or content")
        if not boot.has_udev:
            return not_checked("unknown-link", "it is unknown what creates this link", _USE_UUID)
        if file := boot.last.changed(["/etc/udev/rules.d"], after=udev_record_time(device.number, boot.root) - boot.last.started):
            trigger = shell_command("udevadm", "trigger", "--settle", path)
            return not_checked("edited", f"{file} has changed since udev created this link", f"Run `{trigger}`, and repeat the audit")
        return returns("udev has created this link, and its rules have not changed since")

    def _is_ambiguous(self, path: str, device: BlockDevice) -> bool:
        """Return whether a label also belongs to other content. `file-system-copied` reports copies, which have the same UUID too."""
        identity = _IDENTITIES.get(path.rpartition("/")[0])
        if identity is None:
            return False
        numbers = {device.number, *self._claimants.get(device_path(path), ())}
        return len({udev_properties(number, self._boot.root).get(identity) for number in numbers}) > 1

    @cached_property
    def _claimants(self) -> dict[str, list[str]]:
        """The numbers of the device mapper's devices that udev has given each link."""
        claimants = defaultdict(list)
        for device in self._inventory.mapper_devices():
            for link in udev_links(device.number, self._boot.root):
                claimants[device_path(link)].append(device.number)
        return claimants


def _of_signature(path: str, signature: Signature) -> Verdict:
    if signature.unknown:
        return unreadable(signature.unknown)
    if device_path(path) not in signature.links:
        trigger = shell_command("udevadm", "trigger", "--settle", path)
        return fails(
            "signature-changed", "the device has got another label or UUID since udev created this link", f"Run `{trigger}`. {_USE_UUID}"
        )
    return returns("blkid finds this UUID or label on the device")
