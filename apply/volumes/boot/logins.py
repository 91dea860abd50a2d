"""The comparison of a host's iSCSI sessions with everything on the host that logs in after a reboot."""

import os
import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from msgspec.structs import replace

from apply.cells.audit.boot import Login, Logins
from apply.host.iscsi.sessions import SOFTWARE_DRIVER, SessionDetail
from apply.host.sysfs import read_or_empty
from apply.multipathd.topology import sanitize
from apply.options.portals import DEFAULT_INTERFACE
from apply.volumes.boot.iscsi_settings import IscsiSettings, NodeRecord
from apply.volumes.inventory.reader import Inventory

_PLATFORMS = {
    "Kubernetes": ("var/lib/kubelet", "var/lib/k0s/kubelet", "var/snap/microk8s/common/var/lib/kubelet", "etc/kubernetes/kubelet.conf"),
    "OpenStack": ("var/lib/nova", "var/lib/cinder", "etc/kolla/nova-compute", "var/snap/openstack-hypervisor"),
    "oVirt": ("etc/vdsm",),
}
"""The platforms that log in whenever they attach a volume, and the files that reveal each."""
_PLATFORM_MOUNT = re.compile(r"kubelet|/kubernetes\.io")
_LIBVIRT_TARGET = re.compile(r"""<device\s+path=["']([^"']+)""")
FIRMWARE_DRIVER = "qla4xxx"
"""The driver of adapters that store their targets and log in without iscsid."""


def volume_platform(root: Path) -> str:
    """Return the name of the platform that attaches volumes to this host, or an empty string."""
    for name, files in _PLATFORMS.items():
        if any(os.path.lexists(root / file) for file in files):
            return name
    return ""


class LoginScan:
    """One comparison. `proxmox_targets` are the lower-case targets of the host's Proxmox VE storages. All calls block."""

    def __init__(self, root: Path, sessions: Sequence[SessionDetail], settings: IscsiSettings, proxmox_targets: Collection[str]) -> None:
        self.platform = volume_platform(root)
        self._root = root
        self._inventory = Inventory(root)
        self._sessions = sessions
        self._settings = settings
        self._records = {_key(record): record for record in settings.records}
        self._firmware_targets = {read_or_empty(file).lower() for file in root.glob("sys/firmware/i*/target*/target-name")}
        pools = "".join(map(read_or_empty, root.glob("etc/libvirt/storage/autostart/*.xml")))
        self._hypervisor_targets = {*proxmox_targets, *_LIBVIRT_TARGET.findall(pools.lower())}

    def logins(self) -> list[Logins]:
        """Return the sessions and the records without one. A platform's are left out, because they come and go with its volumes."""
        targets: dict[Logins, set[str]] = defaultdict(set)
        states: list[tuple[SessionDetail | NodeRecord, Login]] = [*self._session_states(), *self._idle_records()]
        for entry, state in states:
            group = entry.portal_group if state is Login.NO_RECORD and isinstance(entry, SessionDetail) else ""
            targets[Logins(sanitize(entry.portal), sanitize(entry.interface), state, group)].add(sanitize(entry.target))
        return [replace(logins, targets=sorted(names)) for logins, names in targets.items()]

    def other_initiators(self) -> list[str]:
        """Return the initiator names of the sessions that would get another name from the host's file."""
        names = set()
        for session in self._sessions:
            has_own_name = session.interface in self._settings.interface_initiators or self._is_from_firmware(session)
            if session.initiator and not has_own_name and session.initiator.lower() != self._settings.initiator.lower():
                names.add(sanitize(session.initiator))
        return sorted(names)

    def _session_states(self) -> Iterator[tuple[SessionDetail, Login]]:
        session_counts = Counter(session.target.lower() for session in self._sessions)
        for session in self._sessions:
            record = self._records.get(_key(session))
            if self._lacks_device(session):
                yield session, Login.NO_DEVICE
            elif self._is_from_firmware(session) or session.target.lower() in self._hypervisor_targets:
                yield session, Login.MANAGED
            elif self.platform and not self._is_mounted_by_host(session):
                continue
            elif record is None:
                yield session, Login.NO_RECORD
            elif "automatic" in record.startup:
                # Leading logins try only the named interfaces, and skip a target that already has a session.
                can_lead = session.interface != DEFAULT_INTERFACE and session_counts[session.target.lower()] == 1
                yield session, Login.LEADING if record.leading and not can_lead else Login.AUTOMATIC
            else:
                yield session, Login.ON_BOOT if "onboot" in record.startup else Login.MANUAL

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
        return not os.path.lexists(self._root / "sys/class/net" / device)

    def _is_from_firmware(self, session: SessionDetail) -> bool:
        return session.driver == FIRMWARE_DRIVER or session.target.lower() in self._firmware_targets

    def _is_mounted_by_host(self, session: SessionDetail) -> bool:
        """Return whether the session carries a file system that is not a volume of the platform."""
        inventory = self._inventory
        disks = [device for disk in session.disks for device in inventory.with_partitions(disk)]
        for device in (*disks, *inventory.above(disks)):
            places = inventory.mount_points(device)
            if places and not any(map(_PLATFORM_MOUNT.search, places)):
                return True
        return False


def _key(entry: SessionDetail | NodeRecord) -> tuple[str, str, str]:
    return entry.target.lower(), entry.portal, entry.interface
