"""The layers of multipath maps, of their partitions, and of LUNs that are used without a map.

A map returns if it passes the rules of `map-not-persistent`, even if nothing uses it. multipathd must also have read the stored
`uid_attribute`, and the blacklist's rules by property or protocol. A partition below one of the host's own mounts
must still be in its table.
"""

import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import NamedTuple

from agent.features.audit.layers.model import Layer, fails, not_checked, returns, unreadable, with_objection
from agent.features.audit.layers.next_boot import NextBoot
from agent.features.audit.layers.starters import program_starters
from agent.features.audit.layers.wires import Wires
from apply.cells.audit.boot import NO_PARTITIONS, NOT_ALLOWED, RENAMED
from apply.cells.audit.layers import Kind, Verdict
from apply.host.kernel.files import read_or_empty
from apply.multipathd.topology import sanitize
from apply.options.wwid import FRIENDLY_NAME
from apply.reconcile.maps.persistence import has_users
from apply.reconcile.maps.unread_settings import UnreadSettings
from apply.volumes.boot.partition_tables import PartitionTable
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.reader import Inventory
from store.codes.audit.boot import MAP_NOT_PERSISTENT
from store.codes.precautions import CHECK_NAMES
from store.shell import shell_command

_DM_RULES = ("55-dm|10-dm", "60-persistent-storage-dm|13-dm-disk", "95-dm-notify")
_KPARTX_RULES = "*-kpartx"
_KPARTX_CALL = re.compile(r"^[^#\n]*RUN\+?=\"\S*kpartx ([^\"]*)", re.MULTILINE)


class MapState(NamedTuple):
    """multipathd's maps by WWID, each with its `LunGroup.obstacle`. `unknown` is the reason if they could not be determined."""

    obstacles: Mapping[str, str] = {}
    unknown: str = ""
    platform: str = ""
    unread: UnreadSettings = UnreadSettings()


class Maps:
    """The lowest block devices of one host. All methods block."""

    def __init__(self, boot: NextBoot, inventory: Inventory, wires: Wires, state: MapState, tables: Mapping[str, PartitionTable]) -> None:
        self._boot = boot
        self._inventory = inventory
        self._wires = wires
        self._state = state
        self._tables = tables
        self._by_platform = returns(f"{state.platform} creates the map when it attaches the volume")

    def map(self, device: BlockDevice) -> Layer:
        """Return the layer of a map. A generated name such as mpatha can mean another LUN on each node, so the WWID replaces it."""
        name = device.wwid if FRIENDLY_NAME.fullmatch(device.name) else device.name
        below = [*self._software, *(layer for path in self._inventory.below(device.kernel) for layer in self._wires.of_disk(path))]
        verdict = self._map_verdict(device)
        if verdict == self._by_platform:
            below += program_starters(self._boot, self._state.platform)
        return Layer(Kind.MAP, sanitize(name), verdict, below, lun=sanitize(device.wwid))

    def disk(self, device: BlockDevice, wwid: str) -> Layer:
        """Return the layer of a LUN without a map, or of a native NVMe namespace. `disk-claimed-at-boot` has the rule for it."""
        verdict = returns("the kernel creates the device, and multipathd does not claim it")
        return Layer(Kind.DISK, sanitize(wwid), verdict, [*self._udev, *self._wires.of_disk(device.kernel)], lun=sanitize(wwid))

    def partition(self, device: BlockDevice, lower: Layer) -> Layer:
        """Return the layer of a partition on the device of the layer `lower`."""
        name = f"{_number(device)} of {lower.name}"
        of_table = self._table_obstacle(device)
        if not device.uuid:
            return Layer(Kind.PARTITION, name, of_table or returns("the kernel reads the partition table"), [lower])
        if not device.wwid:
            verdict = not_checked(
                "no-kpartx", "udev creates partitions only on multipath maps", "Check that an enabled service runs kpartx"
            )
            return Layer(Kind.PARTITION, name, with_objection(verdict, of_table), [lower])
        verdict = returns("udev runs kpartx for the map")
        if self._state.obstacles.get(device.wwid) == NO_PARTITIONS:
            verdict = fails(
                "skip-kpartx", "the files on disk set skip_kpartx for its map", "Set skip_kpartx to no for the LUN", MAP_NOT_PERSISTENT
            )
        software = self._boot.software("kpartx", programs=["kpartx"], rules=[_KPARTX_RULES])
        return Layer(Kind.PARTITION, name, with_objection(verdict, of_table), [*software, lower], lun=sanitize(device.wwid))

    def name_at_boot(self, partition: BlockDevice) -> str:
        """Return the name that udev gives to the partition of a map. `kpartx -a` chooses another."""
        lower = self._inventory.below(partition.kernel)
        name = self._inventory.device(lower[0]).name if lower else ""
        delimiter = ("p" if name[-1:].isdigit() else "") if self._delimiter is None else self._delimiter
        return f"{name}{delimiter}{_number(partition)}"

    def _table_obstacle(self, partition: BlockDevice) -> Verdict | None:
        table = self._tables.get(partition.kernel)
        if table is None or _number(partition) in table.numbers:
            return None
        if table.unknown:
            return unreadable(table.unknown)
        if partition.name:
            show = shell_command("dmsetup", "table", "--", sanitize(partition.name))
        else:
            show = shell_command("cat", f"/{partition.directory}/start", f"/{partition.directory}/size")
        cure = (
            "Back up its data before you unmount it or reboot. "
            f"Then restore the partition with the same start and size, which `{show}` shows in sectors of 512 bytes"
        )
        return fails("not-in-table", "its device has no readable partition table that lists it, so only the running kernel knows it", cure)

    def _map_verdict(self, device: BlockDevice) -> Verdict:
        state, obstacle = self._state, self._state.obstacles.get(device.wwid)
        if obstacle is None:
            return unreadable(state.unknown or "multipathd does not list the map", "Start multipathd, and repeat the audit")
        if obstacle in ("", NO_PARTITIONS):
            return self._unread_obstacle(device) or returns("multipathd's files claim the LUN under this name")
        if has_users(self._inventory, device):
            code: str = MAP_NOT_PERSISTENT
        elif state.platform:
            return self._by_platform
        else:
            code = ""
        if obstacle == NOT_ALLOWED:
            fault = "not-allowed"
            problem, cure = "its WWID is not in /etc/multipath/wwids", f"run `{shell_command('multipath', '-a', '--', device.wwid)}`"
        elif obstacle == RENAMED:
            fault = "renamed"
            problem, cure = "the files on disk no longer assign its name", "set the current name as the LUN's alias"
        else:
            fault = "blacklisted"
            problem = f"the rule at {obstacle} blacklists at least one of its paths"
            cure = "narrow the rule, or add an exception"
        return fails(fault, problem, f"If the host needs the map after a reboot, {cure}", code)

    def _unread_obstacle(self, device: BlockDevice) -> Verdict | None:
        unread = self._state.unread
        if keyword := unread.other_wwids.get(device.wwid):
            cure = (
                f"Undo the change of {keyword} in /etc/multipath.conf or /etc/multipath/conf.d. Do not reconfigure multipathd before that"
            )
            return fails(
                "other-wwid", f"the files on disk have another {keyword} than the running multipathd, so the LUN gets another WWID", cure
            )
        if unread.rule:
            settle = (
                "Remove the rule, or check with `multipath -d -v3` that it excludes no path. "
                f"Also {CHECK_NAMES}. Only then reconfigure multipathd"
            )
            return not_checked("unread-rule", f"multipathd has not read the rule at {unread.rule}, which may blacklist its paths", settle)
        return None

    @cached_property
    def _delimiter(self) -> str | None:
        """The text between the name of a map and the number of its partition, or None if kpartx chooses it."""
        for file in self._boot.rule_files(_KPARTX_RULES):
            for arguments in _KPARTX_CALL.findall(read_or_empty(file)):
                option = re.search(r"-p +(\S+)", arguments)
                return option[1] if option else None
        return "-part"

    @cached_property
    def _udev(self) -> list[Layer]:
        return list(self._udev_layers())

    def _udev_layers(self) -> Iterator[Layer]:
        if self._boot.has_udev:
            yield from map(self._boot.service, ("systemd-udevd.service", "systemd-udev-trigger.service"))
        yield from self._boot.software("udev", rules=["60-persistent-storage", "99-systemd"])

    @cached_property
    def _software(self) -> list[Layer]:
        rules = ["*-multipath", "*-dm-mpath", *_DM_RULES]
        software = self._boot.software("multipath-tools", programs=["multipath", "dmsetup"], rules=rules, modules=["dm_multipath"])
        return [self._wires.daemon("multipathd.service", "multipathd.socket"), *software, *self._udev]


def _number(partition: BlockDevice) -> str:
    match = re.match(r"part([0-9]+)", partition.uuid) or re.search(r"([0-9]+)$", partition.kernel)
    return match[1] if match else ""
