"""The reader of the autoactivation on Proxmox VE's shared storages.

LVM autoactivates a volume only if both the group and the volume allow it. Proxmox VE 9 leaves the group's flag on and turns off that of
each new volume, so the group's flag alone is no fault.
"""

import re
from collections.abc import Collection, Sequence

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.host.readers.source import AuditHost
from agent.host.storage.lvm_cache import may_block_io
from apply.cells.audit.boot import SharedGroup, SharedGroupFacts
from apply.host.names import host_names
from apply.host.run_command import ProgramRunner
from apply.syntax.storage_cfg import read_storage_cfg
from apply.tasks.storage_lock import read_storage_cfg_text, storage_lock_in
from apply.volumes.lvm import Lvm
from apply.volumes.proxmox import is_shared_storage
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.threads import run_in_thread

MAX_LISTED_VOLUMES = 8
"""How many volumes one command changes. It must end well within the time of the storage lock."""
_PROXMOX_VOLUME = re.compile(r"(?:snap_|del-)?(?:vm|base)-[0-9]+-")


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
