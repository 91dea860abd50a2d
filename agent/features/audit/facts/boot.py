"""The readers for the checks that storage returns after a reboot and survives one failure."""

import os
import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple, cast

from msgspec.structs import replace

from agent.features.audit.facts.shared_groups import SharedGroupReader
from agent.features.audit.model.peer_guests import PeerGroups, luns_of_guests
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.audit.boot import (
    BY_DISCOVERY,
    BY_INITRAMFS,
    NO_PARTITIONS,
    BootFacts,
    BootLunFacts,
    GuestGroup,
    LunGroup,
    Service,
    SharedGroupFacts,
    Start,
)
from apply.files.allow_list_file import WwidsError
from apply.host.kernel.iscsi import FIRMWARE_DRIVER, SessionDetail, session_details
from apply.host.names import host_names
from apply.host.sysfs import Sysfs
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile.maps.persistence import has_mounted_partition, has_users, map_obstacles, queue_seconds
from apply.syntax.storage_cfg import read_storage_cfg
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.volumes.boot.entries import FSTAB, read_entries
from apply.volumes.boot.guest_groups import OfPeers, active_groups, guest_groups
from apply.volumes.boot.iscsi_settings import (
    NO_MULTIPATH_OPTIONS,
    IscsiSettings,
    initramfs_may_log_in,
    read_iscsi_settings,
    read_kernel_options,
)
from apply.volumes.boot.logins import BootUsers, LoginScan, logs_in, volume_platform
from apply.volumes.boot.spare_sessions import SpareSessions
from apply.volumes.boot.units import Units
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.usage import can_run_guests
from store.errors import UnavailableError
from store.threads import run_in_thread, run_scan

GUEST_SCAN_SECONDS = 3600
"""How often all processes and guest configurations are scanned while the active volumes stay the same."""


class _HypervisorUsers(NamedTuple):
    """The users that the hypervisors' files name, and the reasons why their storages or their guests are unknown."""

    users: BootUsers = BootUsers()
    storages_unknown: str = ""
    guests_unknown: str = ""


class BootReader:
    """The reader of the services and iSCSI logins."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()
        self._kernel_options: Sequence[str] | None = None

    async def read(self, requested: bool) -> BootFacts:
        """Return the current facts."""
        if self._kernel_options is None:
            self._kernel_options = await read_kernel_options(self._root, self._programs)
        sessions = await run_in_thread(_sessions_to_restore, self._root)
        try:
            settings = await read_iscsi_settings(self._root, self._programs)
        except UnavailableError as error:
            daemons = await run_in_thread(lambda: list(self._daemons(Units(self._root), sessions, None)))
            return BootFacts(daemons, iscsi_unknown=sanitize(f"open-iscsi's files cannot be read ({error.message})"))
        hypervisors = await self._hypervisor_users() if sessions else _HypervisorUsers()
        return await run_in_thread(self._facts, sessions, settings, hypervisors)

    async def _hypervisor_users(self) -> _HypervisorUsers:
        if not await run_in_thread(can_run_guests, self._root):
            return _HypervisorUsers()
        hypervisors = Hypervisors(self._root, self._programs, None, self._host.settings.storage_cfg)
        facts, is_proxmox_host = await hypervisors.read(), self._host.access.is_proxmox_host
        if is_proxmox_host and not facts.storage_cfg:
            unreadable = "Proxmox VE's storage.cfg cannot be read"
            return _HypervisorUsers(BootUsers(), unreadable, unreadable)
        names = host_names(self._host.node)
        storages = (await run_in_thread(read_storage_cfg, facts.storage_cfg)).storages
        targets = {storage.target.lower() for storage in storages if storage.type == "iscsi" and storage.is_enabled_on(names)}
        proxmox_dir, guests_unknown = self._host.settings.proxmox_dir, facts.unknown
        if is_proxmox_host and proxmox_dir is None:
            guests_unknown = "the guests of Proxmox VE are not read, because the setting `multipath.storage_tools` is off"
        try:
            disks = await hypervisors.boot_disks(facts, proxmox_dir)
        except UnavailableError as error:
            disks, guests_unknown = [], f"the configurations of guests cannot be read: {error.message}"
        users = BootUsers(targets, (), {disk.device: disk.guest for disk in disks}, {(disk.guest, disk.target) for disk in disks})
        return _HypervisorUsers(users, sanitize(facts.unknown), sanitize(guests_unknown))

    def _fstab_devices(self) -> tuple[list[str], str]:
        """Return the devices that /etc/fstab mounts at boot, and the reason if they are unknown."""
        entries, unread = read_entries(self._root)
        mounted = [entry for entry in entries if entry.file == FSTAB and entry.starts_at_boot]
        devices = [device for entry in mounted for device in (entry.device, *entry.other_devices)]
        return devices, ", ".join(describe_unread(file for file in unread if file.startswith(FSTAB)))

    def _facts(self, sessions: Sequence[SessionDetail], settings: IscsiSettings, hypervisors: _HypervisorUsers) -> BootFacts:
        units = Units(self._root)
        daemons = list(self._daemons(units, sessions, settings))
        if not sessions and not settings.records:
            return BootFacts(daemons)
        login_service = units.service("open-iscsi.service")
        if login_service.start is Start.UNKNOWN:
            login_service = units.service("iscsi.service", "iscsi-starter.service")
        fstab_devices, fstab_unknown = self._fstab_devices()
        users = hypervisors.users._replace(fstab_devices=fstab_devices)
        scan = LoginScan(self._root, sessions, settings, users, _startups(units, login_service))
        if scan.platform and not settings.initiator and not settings.records:
            return BootFacts(daemons, iscsi_unknown=f"open-iscsi seems to run in a container of {scan.platform}")
        is_node = not self._host.is_local or os.path.lexists(self._root / "var/lib/pathmesh/pathmesh.db")
        return BootFacts(
            daemons=daemons,
            login_service=login_service,
            agent=units.service("pathmesh.service") if is_node else None,
            logins=scan.logins(),
            platform=scan.platform,
            initiator=sanitize(settings.initiator),
            other_initiators=scan.other_initiators(),
            owner_unknown=hypervisors.storages_unknown or self._other_owner(settings),
            fstab_unknown=fstab_unknown,
            guests_unknown=hypervisors.guests_unknown,
        )

    def _other_owner(self, settings: IscsiSettings) -> str:
        if initramfs_may_log_in(self._root, self._kernel_options or ()):
            return BY_INITRAMFS
        return BY_DISCOVERY if settings.discovers else ""

    def _kernel_option(self, wanted: Collection[str]) -> str:
        return next((option for option in self._kernel_options or () if option in wanted), "")

    def _daemons(self, units: Units, sessions: Sequence[SessionDetail], settings: IscsiSettings | None) -> Iterator[Service]:
        """Yield the daemons that the host needs. `settings` is None if they are unreadable."""
        multipathd = units.service("multipathd.service", "multipathd.socket")
        if option := self._kernel_option(NO_MULTIPATH_OPTIONS):
            multipathd = Service(multipathd.unit, Start.KERNEL_OPTION, option)
        is_simulated = multipathd.start is Start.UNKNOWN and not self._host.access.is_real
        if multipathd.start is Start.ENABLED or (not is_simulated and self._needs_multipathd()):
            yield multipathd
        has_automatic_records = settings is not None and any("automatic" in record.startup for record in settings.records)
        if has_automatic_records or any(session.driver != FIRMWARE_DRIVER for session in sessions):
            iscsid = units.service("iscsid.service", "iscsid.socket")
            command = settings.daemon_command if settings is not None else ""
            is_started = "iscsid" in command and not ("iscsid.socket" in command and units.is_masked("iscsid.socket"))
            yield Service(iscsid.unit, Start.ON_DEMAND) if iscsid.start is Start.DISABLED and is_started else iscsid

    def _needs_multipathd(self) -> bool:
        """Return whether the host has a map, or several paths to one disk."""
        if any(device.is_map for device in Inventory(self._root).mapper_devices()):
            return True
        wwids = Sysfs(self._root / "sys").disks_except(()).values()
        return len(set(wwids)) < len(wwids)


def _startups(units: Units, login_service: Service) -> list[str]:
    """Return the values of `node.startup` whose records the service logs in. SUSE's also logs in to `onboot`."""
    if login_service.stays_stopped:
        return []
    return ["automatic", "onboot"] if logs_in(units, login_service.unit, "onboot") else ["automatic"]


class BootLunReader:
    """The reader of the facts about each map."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()
        self._guest_scan: tuple[int, list[GuestGroup]] | None = None
        """The fingerprint of the last complete scan's input, and its result."""
        self._peer_groups = PeerGroups()
        self._active_uuids: frozenset[str] = frozenset()
        self._of_peers = OfPeers()

    def is_due(self) -> bool:
        """Return whether another node has changed its verdict on a group that is active here."""
        return bool(self._active_uuids) and self._groups_of_peers() != self._of_peers.groups

    def _groups_of_peers(self) -> frozenset[str]:
        return self._active_uuids & self._peer_groups.read(self._host.cells, self._host.node)

    async def read(self, requested: bool) -> BootLunFacts:
        """Return the current facts."""
        facts = await run_in_thread(self._facts, await self._host.snapshot())
        groups, unknown = await self._guest_groups(requested)
        return replace(facts, guest_groups=groups, guests_unknown=sanitize(unknown))

    def _facts(self, snapshot: DaemonSnapshot) -> BootLunFacts:
        obstacles, unknown = self._obstacles(snapshot)
        seconds = queue_seconds(snapshot)
        sessions = SpareSessions(_sessions_to_restore(self._root))
        luns: dict[LunGroup, list[str]] = defaultdict(list)
        for wwid, mpath in sorted(snapshot.maps.items()):
            disks = [path.dev for _, path in mpath.paths()]
            is_iscsi = sessions.are_iscsi(disks)
            group = LunGroup(seconds[wwid], obstacles.get(wwid, ""), only_iscsi=is_iscsi, spare_sources=sessions.sources(disks))
            luns[group].append(sanitize(wwid))
        groups = [replace(group, luns=wwids) for group, wwids in luns.items()]
        return BootLunFacts(groups, obstacles_unknown=sanitize(unknown), platform=volume_platform(self._root))

    def _obstacles(self, snapshot: DaemonSnapshot) -> tuple[dict[str, str], str]:
        """Return the obstacles of the maps that are in use, and the reason if there may be more."""
        try:
            obstacles = map_obstacles(snapshot, self._host.access.paths)
        except OSError as error:
            return {}, f"{error.filename}: {error.strerror}"
        except WwidsError as error:
            return {}, error.message
        inventory = Inventory(self._root)
        maps = [device for device in inventory.mapper_devices() if device.is_map and device.wwid in obstacles] if obstacles else []
        in_use = {}
        for device in maps:
            is_affected = has_mounted_partition if obstacles[device.wwid] == NO_PARTITIONS else has_users
            if is_affected(inventory, device):
                in_use[device.wwid] = obstacles[device.wwid]
        return in_use, ", ".join(describe_unread(inventory.unread))

    async def _guest_groups(self, requested: bool) -> tuple[list[GuestGroup], str]:
        """Return the guests' active volume groups, and the reason if there may be more."""
        inventory = Inventory(self._root, self._host.devices)
        active = await run_scan(active_groups, inventory)
        self._active_uuids = frozenset(group.uuid for group in active)
        luns = {lun for group in active for lun in group.luns}
        self._of_peers = OfPeers(luns_of_guests(self._host.cells, self._host.node, luns), self._groups_of_peers())
        volumes = (volume.uuid for group in active for volume in group.volumes)
        fingerprint = hash((*volumes, self._of_peers, time.monotonic() // GUEST_SCAN_SECONDS))
        if not requested and self._guest_scan is not None and self._guest_scan[0] == fingerprint:
            return self._guest_scan[1], ""
        configured, unknown = await self._configured_disks() if active else ((), "")
        groups = await run_in_thread(guest_groups, inventory, active, configured, self._of_peers)
        unknown = unknown or ", ".join(describe_unread(inventory.unread))
        self._guest_scan = None if unknown else (fingerprint, groups)
        return groups, unknown

    async def _configured_disks(self) -> tuple[Collection[str], str]:
        if not await run_in_thread(can_run_guests, self._root):
            return (), ""
        # Without storage.cfg, all references are those of guests.
        hypervisors = await Hypervisors(self._root, self._programs, self._host.settings.proxmox_dir).read()
        return [reference.device for reference in hypervisors.references], hypervisors.unknown


SOURCES: tuple[Source, ...] = (
    Source(BootFacts, BootReader),
    Source(BootLunFacts, BootLunReader, is_due=lambda reader: cast(BootLunReader, reader).is_due()),
    Source(SharedGroupFacts, SharedGroupReader),
)


def _sessions_to_restore(root: Path) -> list[SessionDetail]:
    """Return the sessions that the next boot of the host below `root` must restore. This call blocks.

    A simulated host takes its sessions from its LUN file. They depend on its configuration only if it was given an /etc/iscsi.
    """
    is_simulated = root != Path("/") and (root / "run/simulated").is_dir()
    if is_simulated and not (root / "etc/iscsi").is_dir():
        return []
    return session_details(root / "sys", with_disks=True)
