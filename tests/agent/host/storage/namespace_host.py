"""A host with one NVMe namespace, and the users of that namespace."""

from agent.host.storage.namespace_users import namespace_users, with_namespace_users
from agent.host.storage.users import UserScanner
from apply.cells.nvme_subsystem import FORMER_SUFFIX
from apply.simulated.tree.maps import MapLayout
from apply.simulated.tree.writer import TreeWriter
from apply.simulated.users import GuestSpec, Users
from tests.apply.health.nvme.subsystems import diagnose, subsystem

WWID, FORMER = "eui.1", "eui.1" + FORMER_SUFFIX
UP = ("optimized", "optimized")


def guest(number, disk="lv", running=True):
    return Users(volume_group="vg", guests=(GuestSpec("vm", number, "", disk, running),))


class NamespaceHost:
    """A host with one namespace, whose device the test chooses."""

    def __init__(self, root):
        self.root, self._writer, self._minors = root, TreeWriter(root, "test"), {}
        self.scanner = UserScanner(root, None, None, 1.0, lambda: 0.0)

    def write(self, present, users, transport="tcp"):
        """Show the namespace as device number `present`, or not at all. `users` are by device number."""
        layout, entries = MapLayout(self.root, {}, self._minors), {}
        for number in sorted({*users, present} - {None}):
            layout.add_namespace(f"nvme0n{number}", f"259:{number}", users.get(number, Users()), exists=number == present)
        if present is not None:
            place = "sys/class/nvme-subsystem/nvme-subsys0"
            entries = {f"{place}/nvme0/transport": transport, f"{place}/nvme0n{present}/wwid": WWID}
        self._writer.write(layout.finish(with_users=True) | entries)

    async def guests(self):
        """Return the IDs of the guests on each device, after enough polls."""
        for _ in range(3):
            await self.scanner.poll(full=True)
        return {name: [item.id for item in guests.running] for name, guests in self.scanner.guests.items()}

    def cell(self):
        scanner = self.scanner
        users = namespace_users({device.wwid for device in scanner.usage.namespaces}, scanner.uses, scanner.guests, {}, [])
        return with_namespace_users(diagnose(subsystem("live", "live", UP))[0], users, is_current=True)
