"""The users of a simulated LUN's map, as the LUN file describes them: a mount, a volume group and guests."""

from dataclasses import dataclass

GUEST_TYPES = ("vm", "ct", "libvirt")
DISK_TYPES = ("raw", "lv", "thin", "image")


@dataclass(frozen=True, slots=True)
class GuestSpec:
    """A guest with a disk on the LUN.

    `disk` is `raw` for the whole map, `lv` or `thin` for a volume in the LUN's volume group, or `image` for a file below its mount.
    """

    type: str
    id: int
    name: str
    disk: str
    running: bool

    @property
    def has_active_volume(self) -> bool:
        """Whether its logical volume is active. Proxmox VE deactivates that of a stopped guest, unless it is a thin volume."""
        return self.disk in ("lv", "thin") and (self.running or self.disk == "thin" or self.type == "libvirt")


@dataclass(frozen=True, slots=True)
class Users:
    """The users of one map. `process` means that a process that is not a guest has the map open."""

    process: bool = False
    mount: str = ""
    volume_group: str = ""
    guests: tuple[GuestSpec, ...] = ()
    direct: str = ""
    """The path device that these users use. They bypass the LUN's map if it has one, and otherwise prevent its creation."""

    @property
    def keep_map_open(self) -> bool:
        """Whether the kernel would refuse to remove the map."""
        if self.direct:
            return False
        return self.process or bool(self.mount) or any(guest.running or guest.has_active_volume for guest in self.guests)
