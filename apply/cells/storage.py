"""What a node tells of a storage: of its volume group, or of its iSCSI sessions."""

from collections.abc import Mapping, Sequence

from store.codes.entry import Code
from store.health.detail import Detail


class StorageDetail(Detail, frozen=True):
    """A storage of which nothing is known but its type."""

    type: str = ""


class GroupName(StorageDetail, frozen=True):
    """An `lvm` storage whose volume group is not there, or was not looked for.

    `luns` are the WWIDs that a reason is about: where LVM should find the group, or what carries a copy of it. `elsewhere` are nodes that
    have the group. `aliases` are those of the LUNs that are told.
    """

    vg: str = ""
    luns: Sequence[str] = []
    elsewhere: Sequence[str] = []
    aliases: Mapping[str, str] = {}


class GroupDetail(GroupName, frozen=True):
    """An `lvm` storage with its volume group; `on` are the WWIDs, or else the device names, of what it is on.

    `names` are the logical volumes that are active. `flags` are codes that somebody should know, and that worsen nothing.
    """

    size_bytes: int = 0
    free_bytes: int = 0
    active: bool = False
    missing_pvs: int = 0
    on: Sequence[str] = []
    names: Sequence[str] = []
    flags: Sequence[Code] = []


class GroupMeasures(Detail, frozen=True):
    """How many logical volumes there are."""

    volumes: int = 0
    active_volumes: int = 0


class ToldComplaint(Detail, frozen=True):
    """Why a login failed."""

    code: str = ""
    message: str = ""
    hint: str = ""


class SessionsDetail(StorageDetail, frozen=True):
    """An `iscsi` storage: how many sessions are there, and the portals to which one is missing. `flags` are as those of a group."""

    sessions: int = 0
    expected: int = 0
    missing: Sequence[str] = []
    errors: Sequence[ToldComplaint] = []
    flags: Sequence[Code] = []


PROXMOX_PREFIX = "proxmox:"
"""Stands before the id of a storage that Proxmox VE has, and nobody configured here: no storage of ours can be named so."""


class ProxmoxFound(Detail, frozen=True):
    """One of Proxmox VE's storages that a node should have: its type, and the LUNs that it is on.

    `nodes` are the host names that it is for, in lower case; None = it is for all of Proxmox VE's nodes. If the storage is not
    shared, at most the reporting host is listed, because the others have LUNs of their own.
    """

    type: str = ""
    luns: Sequence[str] = []
    nodes: Sequence[str] | None = None


class ProxmoxStorages(Detail, frozen=True):
    """Proxmox VE's storages that a node should have and that are on LUNs, by row id (`proxmox:<id>`)."""

    storages: Mapping[str, ProxmoxFound] = {}


class FoundGroups(Detail, frozen=True):
    """The names of the volume groups that stand on LUNs here, by WWID."""

    groups: Mapping[str, Sequence[str]] = {}
