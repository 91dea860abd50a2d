"""The users of this host's maps and namespaces as the health poll sees them: the kernel's scan combined with LVM's report."""

from collections.abc import Collection, Mapping, Sequence

from agent.host.storage.namespace_users import namespace_users
from agent.host.storage.users import UserScanner
from apply.cells.guests import Guests
from apply.cells.nvme_subsystem import NamespaceUsers
from apply.health.maps.inputs import MapUsage
from apply.volumes.usage import with_groups
from store.health.cells import Cell


class PublishedUsers:
    """The result of the last published scan. An update replaces the mappings and never changes them, so readers may keep them."""

    def __init__(self) -> None:
        self.uses: Mapping[str, tuple[str, ...]] = {}
        self.guests: Mapping[str, Guests] = {}
        self.namespace_users: Mapping[str, NamespaceUsers] = {}
        self.map_usage = MapUsage()
        self.namespace_usage = MapUsage()
        self._lvm_uses: tuple[Mapping[str, Collection[str]], ...] = ({}, {}, {})

    def record_groups(self, lvm_uses: tuple[Mapping[str, Collection[str]], ...]) -> None:
        """Record the result of `groups_by_lun` for the following updates."""
        self._lvm_uses = lvm_uses

    def update(self, scanner: UserScanner, health_cells: Sequence[Cell], started: float) -> bool:
        """Adopt the last scan, with the age of the poll that began at `started`. Return whether the users have changed."""
        before = self._compared_facts()
        uncertain = scanner.uncertain
        all_uses = with_groups(scanner.uses, *self._lvm_uses)
        self.uses = {wwid: uses for wwid, uses in all_uses.items() if uses or wwid not in uncertain}
        self.guests = scanner.guests
        namespaces = {device.wwid for device in scanner.usage.namespaces}
        self.namespace_users = namespace_users(namespaces, self.uses, self.guests, self.namespace_users, health_cells)
        in_use = {wwid: bool(uses) for wwid, uses in self.uses.items() if wwid not in namespaces}
        self.map_usage = MapUsage(in_use, frozenset(scanner.usage.uses.keys() - namespaces), started)
        self.namespace_usage = scanner.releases.usage
        return self._compared_facts() != before

    def _compared_facts(self) -> tuple[object, ...]:
        """Return the facts whose change needs a new health poll. The time of a scan is not among them."""
        return self.uses, self.guests, self.namespace_usage.in_use, self.namespace_usage.devices
