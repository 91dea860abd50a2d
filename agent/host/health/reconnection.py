"""The settings that connect a lost path again, from the host's records and its memory, unless other software owns the path."""

from collections.abc import Collection, Sequence
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from apply.cells.connections import ConnectionSettings, Key
from apply.cells.path_reasons import Remedy
from apply.health.reasons.connections import HostConnections, controller_settings, portal_of
from apply.health.reasons.suspects import Examined, Suspect
from apply.host.identity.path_identity import PathIdentity, parse_path_identity
from apply.host.identity.transports import is_nvme
from apply.host.kernel.nvme_connections import namespace_devices
from apply.host.nvme_config import StoredController, stored_controllers
from apply.multipathd.topology import sanitize
from apply.options.portals import DEFAULT_INTERFACE
from apply.volumes.boot.backing import PLUGIN_MOUNT
from apply.volumes.boot.iscsi_settings import IscsiSettings, NodeRecord
from apply.volumes.boot.logins import volume_platform
from apply.volumes.connection_owners import ConfiguredOwners
from apply.volumes.inventory.reader import Inventory
from apply.volumes.nvme_tcp import mount_points


class HostRecords(NamedTuple):
    """What the host has stored. `iscsi` is None if open-iscsi's files are unreadable, and `configured` has the WWIDs of Pathmesh."""

    iscsi: IscsiSettings | None = IscsiSettings()
    storage_cfg: str = ""
    """The text of Proxmox VE's file. It can contain passwords, so never log or report it."""
    configured: Collection[str] = ()
    retiring: Collection[str] = ()


class Reconnection:
    """One reading for all paths that are not connected. All calls block."""

    def __init__(self, root: Path, connections: HostConnections, records: HostRecords) -> None:
        self._root = root
        self._connections = connections
        self._records = records
        self._inventory = Inventory(root)

    def complete(self, suspect: Suspect, found: Examined) -> Examined | None:
        """Return the verdict with its remedy, or None if the path must stay away.

        It gets no remedy if a command might make another path, or destroy a record.
        """
        if suspect.map.is_doubted or suspect.map.id in self._records.retiring:
            return None
        identity = parse_path_identity(suspect.path)
        nqn = self._connections.nqn_of(suspect) if is_nvme(suspect.path) else ""
        if owner := self._owner(suspect, nqn or identity.target):
            evidence = (*found.verdict.evidence, f"{sanitize(owner)} manages the connection")
            return Examined(found.verdict._replace(remedy=Remedy.LEAVE_TO_PLUGIN, evidence=evidence))
        lost = self._controllers(suspect.path, nqn) if nqn else self._sessions(suspect.path, identity)
        if not lost:
            return found
        path = replace(identity, count=1).text()
        connections = tuple(replace(settings, path=path, lun=suspect.map.id) for settings in lost)
        return Examined(found.verdict._replace(remedy=Remedy.CONNECT), connections=connections)

    # -- iSCSI --------------------------------------------------------------------------------------------------------

    def _sessions(self, path: str, identity: PathIdentity) -> list[ConnectionSettings]:
        if self._records.iscsi is None:
            return []
        of_target = self._records_by_target.get(identity.target.lower(), [])
        at_portal = {record.interface: record for record in of_target if record.portal == portal_of(identity)}
        lost = []
        for interface in self._lost_interfaces(path, identity, at_portal):
            if interface in at_portal:
                lost.append(ConnectionSettings(interface=interface))
            # open-iscsi deletes a record without a portal group when it writes another one for the same portal.
            elif all(record.has_group for record in at_portal.values()):
                key = Key.NEEDED if any(record.uses_chap for record in of_target) else "" if of_target else Key.UNKNOWN
                lost.append(ConnectionSettings(interface=interface, key=str(key), lacks_record=True))
        return lost

    def _lost_interfaces(self, path: str, identity: PathIdentity, recorded: Collection[str]) -> list[str]:
        """Return the interface records through which the path was logged in, or none if that is uncertain."""
        in_use = {session.interface for session in self._connections.sessions_at(identity)}
        if known := {settings.interface for settings in self._connections.known(path)}:
            # If all have a session, the record asks for several (node.session.nr_sessions), and a login adds the missing ones.
            return sorted(known - in_use or known.intersection(recorded))
        idle = set(recorded) - in_use
        uses_interfaces = any(session.interface != DEFAULT_INTERFACE for session in self._connections.sessions)
        if not recorded and not uses_interfaces and not (self._records.iscsi or IscsiSettings()).interface_devices:
            return [DEFAULT_INTERFACE]
        return sorted(idle) if len(idle) == 1 else []

    @cached_property
    def _records_by_target(self) -> dict[str, list[NodeRecord]]:
        by_target: dict[str, list[NodeRecord]] = {}
        for record in self._records.iscsi.records if self._records.iscsi is not None else ():
            by_target.setdefault(record.target.lower(), []).append(record)
        return by_target

    # -- NVMe ---------------------------------------------------------------------------------------------------------

    def _controllers(self, path: str, nqn: str) -> list[ConnectionSettings]:
        connections = self._connections
        place, in_use = connections.place(path, nqn), {twin.interface for twin in connections.twins(path, nqn)}
        entries = {entry.interface: entry for entry in self._entries if connections.place(entry.path, entry.nqn) == place}
        candidates = connections.known(path, nqn) or [_of_entry(entry) for entry in entries.values()] or self._like_a_sibling(nqn)
        lost = [settings for settings in candidates if settings.interface not in in_use]
        if not lost:
            lost = [replace(settings, flags=(*settings.flags, "duplicate-connect")) for settings in candidates[:1]]
        return [self._with_entry(settings, entries.get(settings.interface)) for settings in lost]

    def _with_entry(self, settings: ConnectionSettings, entry: StoredController | None) -> ConnectionSettings:
        """Add what only the stored entry has: the digests, which sysfs does not show, and the key."""
        if entry is None or settings.host_nqn not in ("", entry.host_nqn):
            return settings
        settings = replace(settings, flags=tuple(dict.fromkeys((*settings.flags, *entry.flags))))
        if not entry.has_key:
            return settings
        # Given the file, nvme-cli connects all entries that have the host's names, and no others.
        has_other_id = bool(settings.host_id and entry.host_id) and settings.host_id != entry.host_id
        includes_plugin = any(other.application for other in self._entries if other.host_nqn == entry.host_nqn)
        return replace(settings, key=(Key.NEEDED if has_other_id or includes_plugin else Key.STORED).value)

    def _like_a_sibling(self, nqn: str) -> list[ConnectionSettings]:
        """Return the settings of another controller of the subsystem. If that is bound to an interface, the lost one's is unknown."""
        siblings = [controller for controller in self._connections.controllers if controller.nqn == nqn]
        if not siblings:
            return [ConnectionSettings(key=Key.UNKNOWN.value, nqn=nqn)]
        return [] if any(sibling.interface for sibling in siblings) else [controller_settings(siblings[0])]

    @cached_property
    def _entries(self) -> list[StoredController]:
        return list(stored_controllers(self._root))

    # -- owners -------------------------------------------------------------------------------------------------------

    def _owner(self, suspect: Suspect, target: str) -> str:
        """Return the software that connects to an iSCSI target or a subsystem, or an empty string if that is left to the admin."""
        if owner := self._owners.of(target):
            return owner
        places = self._mount_points(suspect)
        if any(map(PLUGIN_MOUNT.search, places)):
            return self._platform or "a storage plugin"
        return "" if places or suspect.map.id in self._records.configured else self._platform

    def _mount_points(self, suspect: Suspect) -> Sequence[str]:
        lun = suspect.map
        return mount_points(self._inventory, namespace_devices(self._root / "sys", lun.id) if lun.is_subsystem else [lun.sysfs])

    @cached_property
    def _platform(self) -> str:
        return volume_platform(self._root)

    @cached_property
    def _owners(self) -> ConfiguredOwners:
        return ConfiguredOwners(self._entries, self._records.storage_cfg)


def _of_entry(entry: StoredController) -> ConnectionSettings:
    return ConnectionSettings(interface=entry.interface, nqn=entry.nqn, host_nqn=entry.host_nqn, host_id=entry.host_id)
