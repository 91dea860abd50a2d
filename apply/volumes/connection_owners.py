"""The other software that connects to an iSCSI target or an NVMe subsystem, according to its configuration. This module does no I/O."""

import re
from collections.abc import Iterable

from apply.host.nvme_config import StoredController
from apply.syntax.storage_cfg import HEADER, NVMEOF, PROXMOX_TYPES

_TARGET_NAME = re.compile(r"\b[in]qn\.[0-9]{4}-[0-9]{2}\.[\w.:-]+")


class ConfiguredOwners:
    """The claims in nvme-cli's entries, and in the text of Proxmox VE's storage.cfg."""

    def __init__(self, entries: Iterable[StoredController], storage_cfg: str) -> None:
        self._entries = [entry for entry in entries if entry.application]
        self._plugin_targets = _plugin_targets(storage_cfg)

    def of(self, target: str) -> str:
        """Return the software that claims a target or a subsystem, or an empty string."""
        for entry in self._entries:
            if entry.nqn == target:
                return entry.application
        for name, storage in self._plugin_targets.items():
            if target.lower() == name or target.lower().startswith(f"{name.rstrip(':')}:"):
                return f"the Proxmox VE storage {storage}"
        return ""


def _plugin_targets(storage_cfg: str) -> dict[str, str]:
    """Return the `nvmeof` storages and those of plugins, by the lower-case targets and subsystems that their properties name."""
    targets: dict[str, str] = {}
    plugin_storage = ""
    for line in storage_cfg.splitlines():
        if header := HEADER.fullmatch(line):
            plugin_storage = header[2] if header[1] == NVMEOF or header[1] not in PROXMOX_TYPES else ""
        elif plugin_storage and not line.lstrip().startswith("#"):
            targets |= dict.fromkeys(_TARGET_NAME.findall(line.lower()), plugin_storage)
    return targets
