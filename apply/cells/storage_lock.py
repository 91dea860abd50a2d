"""A node's knowledge of the locks under which Proxmox VE changes a volume group."""

from store.health.detail import Detail


class StorageLock(Detail, frozen=True):
    """The shared storages on a volume group. `unknown` is the reason why they cannot be determined on a Proxmox VE host."""

    is_proxmox_host: bool = True
    storages: tuple[str, ...] = ()
    unknown: str = ""

    @property
    def required(self) -> bool:
        """Whether Pathmesh must not change the group."""
        return bool(self.storages or self.unknown)
