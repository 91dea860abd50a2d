"""The readers of the autoactivation on Proxmox VE's shared storages, and on any LUN.

LVM autoactivates a volume only if both the group and the volume allow it. Proxmox VE 9 leaves the group's flag on and turns off that of
each new volume, so the group's flag alone is no fault.
"""

import os
import re
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.features.audit.facts.kernel_mounts import volumes_of
from agent.features.audit.model.cell_size import room_in_cell
from agent.host.readers.source import AuditHost, Source, root_of
from agent.host.storage.lvm_cache import may_block_io
from apply.cells.audit.boot import AutoactivatedGroup, AutoactivationFacts, SharedGroup, SharedGroupFacts
from apply.health.identify_paths import identify_path
from apply.host.kernel import disks
from apply.host.names import host_names
from apply.host.run_command import ProgramRunner
from apply.syntax.storage_cfg import read_storage_cfg
from apply.tasks.storage_lock import read_storage_cfg_text, storage_lock_in
from apply.volumes.activation.families import FAMILY_FIELDS, fragile_families
from apply.volumes.activation.volume_list import read_list_basis
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.tools import LVM_FILES, Tools
from apply.volumes.inventory.reader import Inventory
from apply.volumes.lvm import Lvm, needs_locks
from apply.volumes.proxmox import is_shared_storage
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.threads import run_in_thread

MAX_LISTED_VOLUMES = 8
"""How many volumes one command changes. It must end well within the time of the storage lock."""
_PROXMOX_VOLUME = re.compile(r"(?:snap_|del-)?(?:vm|base)-[0-9]+-")
_PV_FIELDS = ("vg_name", "vg_uuid", "vg_seqno", "pv_uuid", "pv_major", "pv_minor", "vg_lock_type", "vg_systemid")
"""`vg_seqno` grows with each change of a group or its volumes, on any node. Without a change, the volumes are not listed again."""


class SharedGroupReader:
    """The reader of the groups of shared `lvm` storages. It runs LVM only on a host that has such a storage."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._programs = host.access.programs.sibling()

    async def read(self, requested: bool) -> SharedGroupFacts:
        """Return the current facts."""
        text = await storage_cfg_text(self._host, self._programs)
        cfg = await run_in_thread(read_storage_cfg, text)
        if cfg.truncated:
            raise UnavailableError("storage.cfg is too large", code=PROGRAM_FAILED)
        # LVM also activates the group of a storage that is disabled or meant for other nodes.
        shared = [storage for storage in cfg.storages if storage.type == "lvm" and storage.vgname and is_shared_storage(storage)]
        if not shared:
            return SharedGroupFacts(examined=0)
        require_usable_lvm(self._host)
        lvm = Lvm(self._programs)
        visible = {row["vg_name"] for row in await lvm.rows("vgs", ("vg_name",), "--readonly", only=())}
        automatic = await lvm.autoactivated()
        names = host_names(self._host.node)
        expected = {storage.vgname for storage in shared if storage.is_enabled_on(names)}
        groups = [SharedGroup(name, unknown=f"LVM does not find volume group {name}") for name in sorted(expected - visible)]
        groups += await run_in_thread(_autoactivated_groups, text, {storage.vgname for storage in shared}, automatic)
        return SharedGroupFacts(groups, await lvm.supports_autoactivation_flag(), len(visible & {storage.vgname for storage in shared}))


class AutoactivationReader:
    """The reader of the volumes on LUNs that the boot activates.

    Only LVM can tell, because udev does not notice that another node has created a group. It omits groups with a foreign system ID.
    """

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()
        self._tools = Tools(self._root, host.access.programs)

    async def read(self, requested: bool) -> AutoactivationFacts:
        """Return the current facts."""
        host = self._host
        lvm = Lvm(self._programs, self._root)
        has_lvm = host.access.is_real or host.access.has_tools  # a simulated host shows volumes, but has no LVM
        if not has_lvm or not await lvm.is_installed():
            return AutoactivationFacts()
        require_usable_lvm(host)
        if host.access.is_real and os.geteuid():
            raise UnavailableError("LVM shows its volume groups only to root", code=PROGRAM_FAILED)
        members = [row for row in await lvm.rows("pvs", _PV_FIELDS, "--readonly", only=()) if row["vg_name"] and not needs_locks(row)]
        luns = await run_in_thread(_luns_by_group, self._root, members)
        if not luns:
            return AutoactivationFacts()
        self._tools.begin(requested=requested)
        question = partial(self._read_groups, members, luns)
        try:
            groups = await self._tools.ask("lvm", question, files=LVM_FILES, state=(members, luns))
        except UnavailableError:
            self._tools.begin(requested=True)  # so that the next reading tries again
            raise
        return await self._with_basis(lvm, groups)

    async def _read_groups(
        self, members: Sequence[Mapping[str, str]], luns: Mapping[str, Collection[str]], programs: ProgramRunner
    ) -> list[AutoactivatedGroup]:
        """Return the groups on LUNs in which the boot activates a volume. Each report reads all LUNs."""
        lvm = Lvm(programs, self._root)
        automatic = await lvm.volumes_at_boot()
        rows = await lvm.rows("lvs", FAMILY_FIELDS, "--readonly", only=())
        with_system_id = {row["vg_name"] for row in members if row["vg_systemid"]}
        groups = []
        for name in sorted(luns):
            volumes = {volume.partition("/")[2] for volume in automatic if volume.startswith(f"{name}/")}
            families, has_plain = fragile_families([row for row in rows if row["vg_name"] == name], volumes)
            if families or has_plain:
                groups.append(AutoactivatedGroup(name, sorted(luns[name]), families, has_plain, name in with_system_id))
        return groups

    async def _with_basis(self, lvm: Lvm, groups: Sequence[AutoactivatedGroup]) -> AutoactivationFacts:
        """Return the facts with what a list that leaves out some families must keep, if that fits into the cell."""
        fragile = {group.name for group in groups if group.families}
        if not fragile:
            return AutoactivationFacts(groups)
        basis = await read_list_basis(lvm, self._root)
        volumes = {name: tags for name, tags in sorted(basis.volumes.items()) if tags or name.partition("/")[0] in fragile}
        facts = AutoactivationFacts(groups, replace(basis, volumes=volumes))
        if len(msgspec.msgpack.encode(facts)) <= room_in_cell(0.75, is_local=self._host.is_local):
            return facts
        return AutoactivationFacts([replace(group, families=[replace(item, volumes=()) for item in group.families]) for group in groups])


def _luns_by_group(root: Path, members: Sequence[Mapping[str, str]]) -> dict[str, set[str]]:
    """Return the LUNs below the physical volumes of each group that is not local. This call blocks."""
    backings = Backings(Inventory(root), identify_path)
    luns: dict[str, set[str]] = {}
    for row in members:
        device = disks.with_number(root / "sys", f"{row['pv_major']}:{row['pv_minor']}")
        for lun, _ in volumes_of(backings, device.name, row["pv_uuid"]) if device is not None else ():
            luns.setdefault(row["vg_name"], set()).add(lun)
    return luns


async def storage_cfg_text(host: AuditHost, programs: ProgramRunner) -> str:
    """Return the text of storage.cfg, which is empty on a host without Proxmox VE."""
    try:
        return await read_storage_cfg_text(programs, host.settings.storage_cfg)
    except UnavailableError:
        if host.access.is_proxmox_host:
            raise
        return ""


def require_usable_lvm(host: AuditHost) -> None:
    """Raise UnavailableError if LVM must not run. It reads every map and namespace, and would hang on one that blocks I/O."""
    if not host.access.has_tools:
        raise UnavailableError("the storage tools are disabled on this node", code=PROGRAM_FAILED)
    if any(may_block_io(cell) for kind in KINDS_WITH_PATHS for cell in host.cells.cells_of(host.node, kind).values()):
        raise UnavailableError("LVM is not queried while a map or a namespace may block I/O", code=PROGRAM_FAILED)


def _autoactivated_groups(storage_cfg: str, shared: Collection[str], automatic: Collection[str]) -> Sequence[SharedGroup]:
    """Return those of the `shared` groups that have one of the `automatic` volumes, which are named as `group/volume`."""
    groups = []
    for name in sorted(shared):
        volumes = sorted(volume.partition("/")[2] for volume in automatic if volume.startswith(f"{name}/"))
        if not volumes:
            continue
        of_guests = [volume for volume in volumes if _PROXMOX_VOLUME.match(volume)]
        others = [volume for volume in volumes if not _PROXMOX_VOLUME.match(volume)]
        groups.append(SharedGroup(name, storage_lock_in(storage_cfg, name), of_guests[:MAX_LISTED_VOLUMES], others[:MAX_LISTED_VOLUMES]))
    return groups


SOURCES = (Source(AutoactivationFacts, AutoactivationReader),)
