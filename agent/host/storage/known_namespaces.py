"""The devices of the NVMe namespaces at the last scan, saved for the next run of the agent in the same boot.

Once the kernel has removed a namespace's device, nothing shows which namespace its remaining users had. Without this record, a restart
of the agent would end `namespace-replaced` while their I/O still fails.
"""

import msgspec

from agent.host.storage.saved_value import SavedValue
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.usage import HostUsage
from store.kv import Records

RECORD_KIND, RECORD_NAME = "namespace-devices", "last-scan"


class SavedDevice(msgspec.Struct, frozen=True):
    """A namespace or its partition. `holders` has the UUID of each device on it, by kernel name."""

    kernel: str
    number: str
    wwid: str
    holders: dict[str, str] = {}


class SavedScan(msgspec.Struct, frozen=True):
    """The record. Kernel names and device numbers are valid only in the boot with this ID."""

    boot: str = ""
    devices: tuple[SavedDevice, ...] = ()


class KnownNamespaces:
    """The record of one host. A host without namespaces never writes it."""

    def __init__(self, records: Records, boot: str) -> None:
        self._record = SavedValue(records, RECORD_KIND, RECORD_NAME, SavedScan())
        self._boot = boot

    async def load(self) -> HostUsage:
        """Return the namespaces and their holders as an earlier run saw them last."""
        saved = await self._record.load(SavedScan)
        if saved.boot != self._boot:
            return HostUsage()
        namespaces, stacked = [], dict[str, tuple[BlockDevice, ...]]()
        for device in saved.devices:
            namespaces.append(BlockDevice(device.kernel, device.number, holders=tuple(device.holders), wwid=device.wwid))
            holders = (BlockDevice(kernel, "", uuid=uuid) for kernel, uuid in device.holders.items())
            stacked[device.wwid] = (*stacked.get(device.wwid, ()), *holders)
        return HostUsage(namespaces=tuple(namespaces), stacked=stacked)

    async def save(self, usage: HostUsage) -> None:
        """Save the namespaces of a scan if they have changed."""
        uuids = {device.kernel: device.uuid for device in usage.all_devices} if usage.namespaces else {}
        devices = tuple(
            SavedDevice(device.kernel, device.number, device.wwid, {name: uuids.get(name, "") for name in device.holders})
            for device in usage.namespaces
        )
        await self._record.save(SavedScan(self._boot, devices) if devices else SavedScan())
