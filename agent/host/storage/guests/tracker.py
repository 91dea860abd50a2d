"""The running guests on each map, derived from the open devices that are stacked on the map.

A guest is recognized by the process that has a device open or, without such a process, by the name of the logical volume. A file
system or a ZFS pool hides its users, so on a host that can run guests, the list of such a map is marked as incomplete. The guests
whose images are found in a file system are listed separately, and the list stays incomplete.

A container of Proxmox VE on LVM or thin LVM is detected if its volume `vm-ID-…` is mounted, and a guest with that ID exists. A libvirt
guest has the name that `virsh` uses.

A volume counts for every LUN below it, also through thin pools and encrypted devices. While /etc/pve does not respond, the last known
names stay, a new virtual machine has only its ID, and a new container is an unidentified user.
"""

from collections.abc import Collection, Mapping

from agent.host.storage.guests.names import GuestNames, named_guests
from agent.host.storage.open_counts import OpenerTracker
from apply.cells.guests import Guest, Guests
from apply.volumes.inventory.model import guests_on
from apply.volumes.usage import HostUsage
from store.limits import limit


class GuestTracker:
    """Tracker of the guests on one host. Without `names`, guests have only their IDs."""

    def __init__(self, names: GuestNames | None) -> None:
        self.by_wwid: Mapping[str, Guests] = {}
        """The guests on each map. A map is absent if nothing is known about its guests."""
        self._names = names
        self._inputs: object = None
        """Everything from which `by_wwid` and `_ids` were derived. Most scans find the same again."""
        self._ids: frozenset[int] = frozenset()

    def update(self, usage: HostUsage, tracker: OpenerTracker, images: Mapping[str, Collection[Guest]], *, has_hypervisor: bool) -> None:
        """Derive the guests from one scan, with which `tracker` is already updated. `images` is by device number."""
        known_names = dict(self._names.by_id) if self._names is not None else {}
        inputs = (usage, tracker.openers, tracker.counted, images, has_hypervisor, known_names)
        if inputs != self._inputs:
            self._derive(usage, tracker, images, has_hypervisor)
        self._inputs = inputs
        if self._names is not None:
            self._names.request(self._ids)

    def _derive(self, usage: HostUsage, tracker: OpenerTracker, images: Mapping[str, Collection[Guest]], has_hypervisor: bool) -> None:
        devices = [(device.wwid, device) for device in usage.devices]
        devices += [(wwid, device) for wwid, above in usage.stacked.items() for device in above]
        guests: dict[str, set[Guest]] = {device.wwid: set() for device in usage.devices}
        on_images: dict[str, set[Guest]] = {wwid: set() for wwid in guests}
        uncounted: set[str] = set()
        hidden: set[str] = set()
        for wwid, device in devices:
            if usage.unread or device.number not in tracker.counted:
                uncounted.add(wwid)
            openers = tracker.openers.get(device.number)
            used_by_kernel = device.number in usage.mounted or openers == ()
            on_device, has_no_others = guests_on(device, openers or (), used_by_kernel=used_by_kernel)
            guests[wwid].update(on_device)
            if device.number in usage.mounted:
                on_images[wwid].update(images.get(device.number, ()))
            if not has_no_others:
                hidden.add(wwid)
        incomplete = uncounted | (hidden if has_hypervisor else set())
        everyone = set[Guest]().union(*guests.values(), *on_images.values())
        self._ids = frozenset(guest.id for guest in everyone if guest.id is not None)
        self.by_wwid = {
            wwid: named_guests(on_map, on_images[wwid], self._names, limit("map_guests"), complete=wwid not in incomplete)
            for wwid, on_map in guests.items()
            if on_map or on_images[wwid] or wwid not in uncounted
        }

    async def stop(self) -> None:
        """Cancel the background work."""
        if self._names is not None:
            await self._names.stop()
