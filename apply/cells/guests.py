"""The running guests that use a map, as part of the map's cell."""

from collections.abc import Sequence
from enum import StrEnum
from typing import Annotated

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from store.health.detail import ALL_OR_NOTHING, Detail
from store.limits import limit


class GuestType(StrEnum):
    """The kinds of guest. `UNKNOWN` is a guest of which only the ID in a volume's name is known."""

    VM = "vm"
    CONTAINER = "ct"
    LIBVIRT = "libvirt"
    UNKNOWN = "guest"


class Guest(Detail, frozen=True):
    """One guest. `id` is its Proxmox VE ID, which a libvirt guest does not have. `name` is None if it has none, or if it is unknown."""

    type: str = GuestType.UNKNOWN.value
    id: int | None = None
    name: str | None = None


class Guests(Detail, frozen=True):
    """The guests on one map. `omitted` counts those that exceed the limit. Unless `complete`, there may be undetected guests."""

    running: Annotated[Sequence[Guest], ALL_OR_NOTHING] | UnsetType = UNSET
    omitted: int = 0
    complete: bool = False
    on_images: Annotated[Sequence[Guest], ALL_OR_NOTHING] | UnsetType = UNSET
    """Further guests, which have only image files on the map. They do not use the device themselves, and only add names.

    They are not in `running`, from which the checks of all versions infer who owns a LUN.
    """

    @property
    def listed(self) -> tuple[Guest, ...]:
        """The guests of both lists, each once."""
        return tuple(dict.fromkeys((*(self.running or ()), *(self.on_images or ()))))

    def hashable(self) -> "Guests":
        """Return a copy with tuples instead of lists."""
        return replace(self, running=tuple(self.running or ()), on_images=tuple(self.on_images or ()) or UNSET)


def bounded_guests(guests: Guests | None) -> Guests | None:
    """Return the guests that a peer reports, within this node's own limits. In the result, `running` includes those `on_images`."""
    if guests is None or guests.running is UNSET:
        return None
    if not guests.running and not guests.on_images and not guests.omitted:
        return Guests((), 0, guests.complete)
    reported = (*guests.running, *(guests.on_images or ()))
    length = limit("guest_name_chars")
    listed = tuple(Guest(guest.type[:length], guest.id, guest.name and guest.name[:length]) for guest in reported[: limit("map_guests")])
    omitted = min(max(guests.omitted, 0), 2**31) + len(reported) - len(listed)
    return Guests(listed, omitted, guests.complete, listed[len(guests.running) :] or UNSET)
