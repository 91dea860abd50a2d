"""The checks before a node connects a subsystem at a portal for the first time.

They never apply to a pair that the node has connected before. Otherwise a clone, or a line in another program's file, could keep a node
from the disks that it uses.
"""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.exclusive_volumes import PeerVolumes
from agent.host.storage.logins import Deferred
from apply.cells.audit.facts import read_facts
from apply.cells.connections import ConnectionFacts
from apply.host.kernel.files import read_or_empty
from apply.host.kernel.nvme import is_multipath_off
from apply.host.kernel.nvme_connections import namespace_devices, namespace_wwids
from apply.host.nvme_config import HOST_ID_FILE, HOST_NQN_FILE, StoredHost, default_host, stored_controllers, stored_hosts
from apply.host.run_command import LOOKUP_SECONDS, ProgramRunner
from apply.multipathd.topology import sanitize
from apply.volumes.activation.exclusive import ExclusiveVolume, describe, prevention
from apply.volumes.activation.volume_list import read_present_list
from apply.volumes.boot.backing import PLUGIN_MOUNT
from apply.volumes.connection_owners import ConfiguredOwners
from apply.volumes.inventory.reader import Inventory
from apply.volumes.lvm import Lvm
from apply.volumes.nvme_tcp import controllers_of, mount_points
from store.codes.initiators import HOST_ID, HOST_NQN
from store.codes.storages import CONNECT_DEFERRED, CONNECTED_BY_OTHERS, HOST_NAME_UNUSABLE, NATIVE_MULTIPATH_OFF
from store.errors import UnavailableError
from store.health.cells import AUDIT_FACTS
from store.limits import limit
from store.threads import run_in_own_thread

_STAS_CONF = "etc/stas/stacd.conf"


class FirstConnectGuard:
    """The checks of the host below `root`. `storage_cfg` is the file of Proxmox VE."""

    def __init__(self, view: ClusterView, root: Path, storage_cfg: Path | None) -> None:
        self._view = view
        self._root = root
        self._storage_cfg = storage_cfg
        self._peers = PeerVolumes(view)
        self._reading: asyncio.Future[str] | None = None

    async def check(self, programs: ProgramRunner, nqn: str) -> None:
        """Raise `Deferred` with the first obstacle to a new controller of a subsystem."""
        await self.check_manageable(nqn)
        host = await run_in_own_thread(_own_names, self._root, nqn)
        await self._peers.await_reports()
        self._check_names_are_unique(host)
        await self._check_activation(Lvm(programs, self._root), nqn)

    async def check_manageable(self, nqn: str) -> None:
        """Raise `Deferred` if the controllers of a subsystem belong to multipathd or to other software."""
        if await run_in_own_thread(is_multipath_off, self._root / "sys"):
            raise Deferred(f"{nqn} is left alone, because native NVMe multipath is off", code=NATIVE_MULTIPATH_OFF)
        if owner := await run_in_own_thread(_owner, self._root, nqn, await self._read_storage_cfg()):
            raise Deferred(f"{nqn} is left alone, because {sanitize(owner)} connects it", code=CONNECTED_BY_OTHERS)

    async def _read_storage_cfg(self) -> str:
        """Return the text of the file, or "" if there is none. Its file system can hang, so only one thread ever waits for it."""
        if self._storage_cfg is None:
            return ""
        if self._reading is None or self._reading.done():
            self._reading = run_in_own_thread(_read_bounded, self._storage_cfg)
            self._reading.add_done_callback(lambda late: late.cancelled() or late.exception())  # no caller asks for a late result
        reading = self._reading
        await asyncio.wait([reading], timeout=LOOKUP_SECONDS)
        if not reading.done() or reading.exception() is not None:
            message = f"{self._storage_cfg} cannot be read, so Proxmox VE may connect the subsystem"
            raise Deferred(message, code=CONNECT_DEFERRED, hint="Run `systemctl status pve-cluster` to see why")
        return reading.result()

    def _check_names_are_unique(self, host: StoredHost) -> None:
        """Compare with the names that the other nodes use, and with those in their files. A silent node may still be connected."""
        for node in self._view.node_names():
            if node == self._view.own_name:
                continue
            facts = read_facts(self._view.cell(node, AUDIT_FACTS, ConnectionFacts.SUBJECT), ConnectionFacts).facts or ConnectionFacts()
            taken = {*(self._view.node_facts(node).initiators or ()), *facts.host_nqns, *(facts.default_nvme_names or ())}
            for kind, name in ((HOST_NQN, host.nqn), (HOST_ID, host.id.lower())):
                if sanitize(name) in taken:
                    message = f"no first connect is made, because {node} has the same {kind.noun} {sanitize(name)}"
                    hint = f"{kind.replacement}. Do that on the node that has no controllers, and allow its new name on the array"
                    raise Deferred(message, code=HOST_NAME_UNUSABLE, hint=hint)

    async def _check_activation(self, lvm: Lvm, nqn: str) -> None:
        """Defer the connect while LVM might activate another node's thin pool or snapshot. LVM cannot predict that without the disk."""
        present = await run_in_own_thread(namespace_wwids, self._root / "sys", nqn)
        held = self._peers.of_subsystem(nqn, present)
        if not held or not await lvm.is_installed():
            return
        try:
            entries = await read_present_list(lvm)
        except UnavailableError:
            entries = None
        if at_risk := [volume for volume in held if not _excludes(entries, volume)]:
            message = f"{nqn} is not connected yet, because LVM may then activate {describe(at_risk)}, which loses data"
            raise Deferred(message, code=CONNECT_DEFERRED, hint=prevention(self._view.own_name, at_risk))


def _excludes(entries: Sequence[str] | None, volume: ExclusiveVolume) -> bool:
    """Return whether a list of volumes certainly excludes a volume. A tag may match it, and a thin volume brings its pool along."""
    if entries is None:
        return False
    return not any(entry.startswith("@") or entry.partition("/")[0] == volume.group for entry in entries)


def _own_names(root: Path, nqn: str) -> StoredHost:
    """Return the names with which nvme-cli connects. Raises `Deferred` unless both are stored, and those of the other controllers."""
    stored = next(iter(stored_hosts(root)), StoredHost("", ""))
    for name, file in ((stored.nqn, HOST_NQN_FILE), (stored.id, HOST_ID_FILE)):
        # Without the file, the name depends on the version of nvme-cli, or is new at each connect.
        if not name and not read_or_empty(root / file.lstrip("/")):
            raise Deferred(f"no first connect is made, because {file} is missing or empty", code=HOST_NAME_UNUSABLE)
    host = default_host(root)
    others = {controller.host_nqn for controller in controllers_of(root, nqn)} - {host.nqn, ""}
    if others:
        message = f"{nqn} is left alone, because other software has connected it as {sanitize(min(others))}"
        raise Deferred(message, code=CONNECTED_BY_OTHERS)
    return host


def _owner(root: Path, nqn: str, storage_cfg: str) -> str:
    if owner := ConfiguredOwners(stored_controllers(root), storage_cfg).of(nqn):
        return owner
    for line in read_or_empty(root / _STAS_CONF).splitlines():
        if nqn in line.partition("#")[0].replace(";", " ").replace("=", " ").split():
            return "nvme-stas"
    places = mount_points(Inventory(root), namespace_devices(root / "sys", nqn))
    return "a storage plugin" if any(map(PLUGIN_MOUNT.search, places)) else ""


def _read_bounded(path: Path) -> str:
    try:
        with path.open("rb") as file:
            return file.read(limit("storage_cfg_bytes")).decode(errors="replace")
    except FileNotFoundError:
        return ""
