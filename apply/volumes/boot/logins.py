"""The comparison of a host's iSCSI sessions with everything on the host that logs in after a reboot."""

import os
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from apply.cells.audit.boot import FIRMWARE, LIBVIRT, PROXMOX, Login, Logins, RecordFault
from apply.host.kernel import net
from apply.host.kernel.iscsi import FIRMWARE_DRIVER, SOFTWARE_DRIVER, SessionDetail, login_values
from apply.multipathd.topology import sanitize
from apply.options.portals import DEFAULT_INTERFACE
from apply.volumes.boot.iscsi_settings import IscsiSettings, NodeRecord
from apply.volumes.boot.login_owners import firmware_portals, libvirt_pools, pool_logs_in
from apply.volumes.boot.record_faults import has_credentials, record_faults
from apply.volumes.boot.session_stacks import NamedDevices, is_mounted_by_host
from apply.volumes.boot.units import Units
from apply.volumes.inventory.reader import Inventory

_PLATFORMS = {
    "Kubernetes": ("var/lib/kubelet", "var/lib/k0s/kubelet", "var/snap/microk8s/common/var/lib/kubelet", "etc/kubernetes/kubelet.conf"),
    "OpenStack": ("var/lib/nova", "var/lib/cinder", "etc/kolla/nova-compute", "var/snap/openstack-hypervisor"),
    "oVirt": ("etc/vdsm",),
}
"""The platforms that log in whenever they attach a volume, and the files that reveal each."""
_MAX_GUESTS = 3


def volume_platform(root: Path) -> str:
    """Return the name of the platform that attaches volumes to this host, or an empty string."""
    for name, files in _PLATFORMS.items():
        if any(os.path.lexists(root / file) for file in files):
            return name
    return ""


def is_from_firmware(session: SessionDetail, portals_by_target: Mapping[str, Collection[str]]) -> bool:
    """Return whether an adapter or the boot firmware has logged in the session, given the result of `firmware_portals`."""
    portals = portals_by_target.get(session.target.lower(), ())
    return session.driver == FIRMWARE_DRIVER or session.portal in portals or "" in portals


def logs_in(units: Units, unit: str, startup: str) -> bool:
    """Return whether a command of a service logs in to the records with this value of `node.startup`. This call blocks."""
    return bool(re.search(rf"(?:--loginall[= ]|-L ?)(?:{startup}|all)\b", " ".join(units.values(unit, "Service.ExecStart"))))


def waits_for_logins(units: Units, unit: str) -> bool:
    """Return whether a service waits for its automatic logins. With `-W`, iscsiadm ends when it has sent the requests. This call blocks."""
    commands = [command for command in units.values(unit, "Service.ExecStart") if re.search(r"\b(?:automatic|all)\b", command)]
    return not commands or any({"-W", "--no_wait"}.isdisjoint(command.split()) for command in commands)


class BootUsers(NamedTuple):
    """The users of a host's sessions at boot. The devices are paths in /dev."""

    proxmox_targets: Collection[str] = ()
    """The lower-case targets of the host's Proxmox VE storages."""
    fstab_devices: Collection[str] = ()
    guests_by_device: Mapping[str, str] = {}
    guest_targets: Collection[tuple[str, str]] = ()
    """Each guest of Proxmox VE with each lower-case target to which its start logs in."""


class LoginScan:
    """One comparison. `startups` are the values of `node.startup` whose records are logged in at boot. All calls block."""

    def __init__(
        self, root: Path, sessions: Sequence[SessionDetail], settings: IscsiSettings, users: BootUsers, startups: Collection[str]
    ) -> None:
        self.platform = volume_platform(root)
        self._root = root
        self._inventory = Inventory(root)
        self._sessions = sessions
        self._settings = settings
        self._values = settings.values
        self._users = users
        self._has_login_service = bool(startups)
        self._startups = {"automatic", *startups}
        self._records = {_key(record): record for record in settings.records}
        self._firmware_portals = firmware_portals(root)
        self._pools = libvirt_pools(root)
        self._fstab = NamedDevices(self._inventory, users.fstab_devices)
        self._sessions_by_target: dict[str, list[SessionDetail]] = defaultdict(list)
        for session in sessions:
            self._sessions_by_target[session.target.lower()].append(session)

    def logins(self) -> list[Logins]:
        """Return the sessions and the records without one. A platform's are left out, because they come and go with its volumes."""
        targets: dict[Logins, set[str]] = defaultdict(set)
        for session, logins in self._with_guests(list(self._session_logins())):
            targets[logins].add(sanitize(session.target))
        for record, state in self._idle_records():
            targets[Logins(sanitize(record.portal), sanitize(record.interface), state)].add(sanitize(record.target))
        return [replace(logins, targets=sorted(names)) for logins, names in targets.items()]

    def other_initiators(self) -> list[str]:
        """Return the initiator names of the sessions that would get another name from the host's file."""
        names = set()
        for session in self._sessions:
            has_own_name = session.interface in self._settings.interface_initiators or self._is_from_firmware(session)
            if session.initiator and not has_own_name and session.initiator.lower() != self._settings.initiator.lower():
                names.add(sanitize(session.initiator))
        return sorted(names)

    def _session_logins(self) -> Iterator[tuple[SessionDetail, Logins]]:
        for session in self._sessions:
            owner = self._owner(session)
            # Both hypervisors start after the mounts, which would wait for the session in vain.
            in_fstab = owner in (PROXMOX, LIBVIRT) and bool(self._fstab.on(session.disks))
            if self._lacks_device(session):
                state = Login.NO_DEVICE
            elif owner and not in_fstab and (owner != LIBVIRT or self._pool_logs_in(session)):
                state = Login.MANAGED
            elif self.platform and not owner and not is_mounted_by_host(self._inventory, session.disks, self._fstab):
                continue
            else:
                state = self._record_state(session)
            group = session.portal_group if state is Login.NO_RECORD else ""
            logins = Logins(sanitize(session.portal), sanitize(session.interface), state, group, owner=owner, in_fstab=in_fstab)
            yield session, replace(logins, faults=tuple(fault.value for fault in self._faults(session, state, owner)))

    def _faults(self, session: SessionDetail, state: Login, owner: str) -> Iterator[RecordFault]:
        record, sysfs = self._values.records.get(_key(session)), self._root / "sys"
        if state is Login.MANAGED and owner == PROXMOX:  # its discovery makes the records from iscsid.conf
            running = login_values(sysfs, session.number)
            if not any(has_credentials(values, running) for values in (self._values.defaults, record or {})):
                yield RecordFault.CHAP
        elif record is not None and state not in (Login.MANAGED, Login.NO_DEVICE):
            count = sum(_key(other) == _key(session) for other in self._sessions_by_target[session.target.lower()])
            yield from record_faults(sysfs, session, {**record, **self._values.interfaces.get(session.interface, {})}, count)

    def _owner(self, session: SessionDetail) -> str:
        target = session.target.lower()
        if self._is_from_firmware(session):
            return FIRMWARE
        if target in self._users.proxmox_targets:
            return PROXMOX
        return LIBVIRT if target in self._pools else ""

    def _pool_logs_in(self, session: SessionDetail) -> bool:
        """Return whether a libvirt pool restores the session. It does not log in if the target already has a session."""
        target = session.target.lower()
        siblings = self._sessions_by_target[target]
        has_automatic_record = any(key[0] == target and "automatic" in record.startup for key, record in self._records.items())
        if (has_automatic_record and self._has_login_service) or any(map(self._is_from_firmware, siblings)):
            return False
        return pool_logs_in(self._pools[target], session, {sibling.portal for sibling in siblings})

    def _record_state(self, session: SessionDetail) -> Login:
        record = self._records.get(_key(session))
        if record is None:
            return Login.NO_RECORD
        if not self._startups.isdisjoint(record.startup):
            # Leading logins try only the named interfaces, and skip a target that already has a session.
            can_lead = session.interface != DEFAULT_INTERFACE and len(self._sessions_by_target[session.target.lower()]) == 1
            return Login.LEADING if record.leading and not can_lead else Login.AUTOMATIC
        return Login.ON_BOOT if "onboot" in record.startup else Login.MANUAL

    def _with_guests(self, entries: Sequence[tuple[SessionDetail, Logins]]) -> Iterator[tuple[SessionDetail, Logins]]:
        """Add the guests whose disks no session provides before the guests start.

        libvirt starts its pools first. Proxmox VE's status daemon logs in too late, but the start of a guest activates its storages.
        """
        early = {session.number for session, logins in entries if self._is_early(session, logins)}
        if len(early) == len(entries):
            yield from entries
            return
        disks, guests_by_device = NamedDevices(self._inventory, self._users.guests_by_device), self._users.guests_by_device
        provided = set()
        for session, logins in entries:
            for disk in disks.on(session.disks):
                logs_in = logins.owner == PROXMOX and (guests_by_device[disk], session.target.lower()) in self._users.guest_targets
                if session.number in early or logs_in:
                    provided.add(disk)
        for session, logins in entries:
            guests = {sanitize(guests_by_device[disk]) for disk in disks.on(session.disks) - provided}
            yield session, replace(logins, guests=tuple(sorted(guests)[:_MAX_GUESTS]))

    def _is_early(self, session: SessionDetail, logins: Logins) -> bool:
        if logins.owner in (FIRMWARE, LIBVIRT):
            return True
        state = self._record_state(session) if logins.state is Login.MANAGED else logins.state
        return state is Login.AUTOMATIC and self._has_login_service

    def _idle_records(self) -> Iterator[tuple[NodeRecord, Login]]:
        connected = {_key(session) for session in self._sessions}
        targets, portals = {key[0] for key in connected}, {key[:2] for key in connected}
        firmware_portals = {_key(session)[:2] for session in self._sessions if self._is_from_firmware(session)}
        for key, record in self._records.items():
            if key in connected or key[:2] in firmware_portals or (record.leading and key[0] in targets):
                continue
            if "automatic" in record.startup:
                yield record, Login.IDLE_AUTOMATIC
            elif not self.platform and key[:2] not in portals:
                yield record, Login.IDLE_MANUAL

    def _lacks_device(self, session: SessionDetail) -> bool:
        """Return whether the next login would be bound to a network interface that does not exist."""
        device = self._settings.interface_devices.get(session.interface, "default")
        if device == "default" or session.driver != SOFTWARE_DRIVER or self._is_from_firmware(session):
            return False
        if session.connection is not None and session.connection.device == device:
            return False  # it may be an alternative name, which sysfs does not list
        return not net.exists(self._root / "sys", device)

    def _is_from_firmware(self, session: SessionDetail) -> bool:
        return is_from_firmware(session, self._firmware_portals)


def _key(entry: SessionDetail | NodeRecord) -> tuple[str, str, str]:
    return entry.target.lower(), entry.portal, entry.interface
