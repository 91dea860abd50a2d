"""The contents of storage cells (health on one node): volume groups, iSCSI sessions and discovered Proxmox VE storages."""

from collections.abc import Mapping, Sequence

from msgspec import UNSET, UnsetType

from apply.cells.published_finding import PublishedFinding
from apply.cells.storage_lock import StorageLock
from store.codes.entry import Code
from store.health.detail import Detail


class VolumeList(Detail, frozen=True):
    """A value for a host's `auto_activation_volume_list`. `replaces` means that the host has such a list already."""

    entries: Sequence[str] = ()
    replaces: bool = False


class StorageDetail(Detail, frozen=True):
    """A storage of which only the type is known."""

    type: str = ""


class BaseVolumeGroupDetail(StorageDetail, frozen=True):
    """An `lvm` storage whose volume group is missing or was not checked.

    `luns` are the WWIDs that a reason refers to: the LUNs on which LVM should find the volume group, or those that contain a copy
    of it. `elsewhere` lists the nodes that have the volume group. `aliases` has the aliases of the reported LUNs.
    `are_namespaces` means that the `luns` are native NVMe namespaces, which have no map.
    """

    vg: str = ""
    luns: Sequence[str] = []
    elsewhere: Sequence[str] = []
    aliases: Mapping[str, str] = {}
    are_namespaces: bool | UnsetType = UNSET


class VolumeGroupDetail(BaseVolumeGroupDetail, frozen=True):
    """An `lvm` storage with its volume group.

    `on` lists the underlying devices by WWID, or else by device name. `names` are the active logical volumes. `flags` are
    informational codes that do not affect the state. `lock` is reported only while a hint may advise a change of the group.
    So are `needed`, the first volumes that the node's boot needs, and `volume_list`, which would stop it from activating the others.
    """

    size_bytes: int = 0
    free_bytes: int = 0
    active: bool = False
    missing_pvs: int = 0
    on: Sequence[str] = []
    names: Sequence[str] = []
    flags: Sequence[Code] = []
    lock: StorageLock | UnsetType = UNSET
    needed: Sequence[str] | UnsetType = UNSET
    volume_list: VolumeList | UnsetType = UNSET


class VolumeGroupMeasures(Detail, frozen=True):
    """The number of logical volumes in a volume group."""

    volumes: int = 0
    active_volumes: int = 0


class ReportedLoginError(PublishedFinding, frozen=True):
    """The reason for a failed login or connect, or another problem with a storage's connections."""


class SessionsDetail(StorageDetail, frozen=True):
    """An `iscsi` or `nvmeof` storage: the number of sessions or live controllers, and the portals without one.

    `flags` and `notes` do not affect the state. `wait_seconds` is how long I/O waits without a path to an NVMe subsystem, or `UNLIMITED`.
    `nqn` is that of the subsystem. `connects` means that the storage has `connect=yes`.
    """

    sessions: int = 0
    expected: int = 0
    missing: Sequence[str] = []
    errors: Sequence[ReportedLoginError] = []
    flags: Sequence[Code] = []
    notes: Sequence[ReportedLoginError] | UnsetType = UNSET
    wait_seconds: int | UnsetType = UNSET
    connects: bool | UnsetType = UNSET
    nqn: str | UnsetType = UNSET

    @property
    def is_nvme(self) -> bool:
        return self.type == "nvmeof"

    @property
    def missing_text(self) -> str:
        """A message about the `missing` portals."""
        what = "live NVMe controller at" if self.is_nvme else "iSCSI session with"
        return f"no {what} portal {', '.join(self.missing)}"


PROXMOX_PREFIX = "proxmox:"
"""The id prefix of a Proxmox VE storage that is not configured in Pathmesh. No managed storage can have such a name."""


class DiscoveredProxmoxStorage(Detail, frozen=True):
    """A Proxmox VE storage that a node should have: its type and its underlying LUNs.

    `nodes` are the lower-case names of the hosts that should have it, or None for all Proxmox VE nodes. If the storage is not
    shared, at most the reporting host is listed, because the others have LUNs of their own.
    """

    type: str = ""
    luns: Sequence[str] = []
    nodes: Sequence[str] | None = None


class ProxmoxStorages(Detail, frozen=True):
    """Proxmox VE's storages that a node should have and that are on LUNs, by row id (`proxmox:<id>`)."""

    storages: Mapping[str, DiscoveredProxmoxStorage] = {}


class DiscoveredVolumeGroups(Detail, frozen=True):
    """The names of the volume groups on this node's LUNs, by WWID."""

    groups: Mapping[str, Sequence[str]] = {}


PROXMOX_LUNS_PER_CELL = 256
"""So many entries of the maximum length fit into one cell."""


class RequestedLun(Detail, frozen=True):
    """Proxmox VE's settings for a LUN. `paths` is its `paths-expected`, or 0."""

    alias: str = ""
    paths: int = 0


class ProxmoxLuns(Detail, frozen=True):
    """A part of the LUNs for which Proxmox VE requests a map on this node, by WWID. The cells are numbered from 0."""

    luns: Mapping[str, RequestedLun] = {}
