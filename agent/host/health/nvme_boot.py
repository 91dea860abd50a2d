"""The notes about the NVMe/TCP controllers of the next boot: a missing or inactive unit, and entries that are no longer allowed."""

import os
import time
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from agent.cluster.view.cluster_view import ClusterView
from agent.host.health.grace_periods import BOOT_GRACE_SECONDS
from apply.config.expected_portals import is_enabled_on
from apply.config.nvme_targets import NvmeTarget, nvme_target_of
from apply.host.kernel.nvme_connections import fabric_controllers, is_in_boot_table
from apply.host.nvme_boot_file import BootEntry, read_boot_entries, remove_entry_command
from apply.host.path_facts import NvmeAddress
from apply.options.portals import PAIR_SEPARATOR
from apply.volumes.boot.nvme_connectors import installed_nvme_cli, read_connectors
from apply.volumes.boot.nvme_unit import NVME_UNIT, nvme_unit_state
from apply.volumes.boot.unit_runs import MARKS
from apply.volumes.boot.units import Units
from store.codes.finding import encode_note
from store.codes.host import BOOT_ENTRY_REVOKED, NVME_UNIT_INACTIVE, NVME_UNIT_MISSING
from store.errors import abbreviate_list
from store.shell import in_sentence
from store.threads import run_in_thread

_MAX_LISTED = 4


class NvmeBootCheck:
    """A periodic check (see `PeriodicChecks`). `revoked()` is that of `AllowedPortals`. A node in monitor mode connects nothing."""

    def __init__(
        self,
        name: str,
        view: ClusterView,
        revoked: Callable[[], Collection[str]],
        root: Path,
        *,
        monitor_only: bool,
        uptime: Callable[[], float] = lambda: time.clock_gettime(time.CLOCK_BOOTTIME),
    ) -> None:
        self._name = name
        self._view = view
        self._revoked = revoked
        self._root = root
        self._monitor_only = monitor_only
        self._uptime = uptime

    async def notes(self) -> Sequence[str]:
        """Read the host's files, and return the notes."""
        targets = {}
        for storage in self._view.host_config.model.storages.values():
            target = nvme_target_of(storage)
            if target is not None and target.connects and is_enabled_on(storage, self._name) and not self._monitor_only:
                targets[storage.id] = target
        notes = await run_in_thread(_missing_unit_notes, self._root, targets) if targets else []
        # The unit is ordered before the agent, so even a longer boot has started it by now.
        if targets and self._uptime() >= BOOT_GRACE_SECONDS:
            notes += await run_in_thread(_inactive_unit_notes, self._root)
        if revoked := self._revoked():
            notes += await run_in_thread(_revoked_entry_notes, self._root, revoked)
        return notes


def _revoked_entry_notes(root: Path, revoked: Collection[str]) -> list[str]:
    """Return a note for each of the first revoked entries. An entry that is merely unknown to this cluster gets none. This call blocks."""
    notes = []
    for nqn, portal in sorted({(entry.nqn, entry.portal) for entry in read_boot_entries(root)}):
        if f"{nqn}{PAIR_SEPARATOR}{portal}" in revoked:
            message = f"the boot still connects {in_sentence(nqn)} at {portal}, which is revoked"
            notes.append(encode_note(BOOT_ENTRY_REVOKED, f"{message}. `{remove_entry_command(nqn, portal)}` removes the entry"))
    return notes[:_MAX_LISTED]


def _inactive_unit_notes(root: Path) -> list[str]:
    """Return a note if the unit is enabled, but neither active nor starting. This call blocks."""
    has_systemd = (root / "run/systemd/system").is_dir()
    is_active = os.path.lexists(root / MARKS / f"invocation:{NVME_UNIT}")
    if not has_systemd or is_active or nvme_unit_state(Units(root)):
        return []
    return [encode_note(NVME_UNIT_INACTIVE, f"the shutdown can hang, because {NVME_UNIT} is not active")]


def _missing_unit_notes(root: Path, targets: dict[str, NvmeTarget]) -> list[str]:
    """Return a note if the boot lacks the unit, and nothing else may connect all portals of these storages. This call blocks."""
    units = Units(root)
    state = nvme_unit_state(units)
    if not state:
        return []
    connectors = read_connectors(root, units, installed_nvme_cli(root, units))
    entries = [entry for connector in connectors if units.starts(connector.unit) for entry in connector.entries]
    of_firmware = {controller.nqn for controller in fabric_controllers(root / "sys") if is_in_boot_table(root / "sys", controller)}

    def is_connected(nqn: str, portal: str) -> bool:
        wanted = BootEntry(nqn, portal, 0)
        return nqn in of_firmware or any(entry.may_lead_to(nqn, NvmeAddress("tcp", wanted.address, wanted.port, "")) for entry in entries)

    names = [name for name, target in sorted(targets.items()) if not all(is_connected(target.name, portal) for portal in target.portals)]
    if not names:
        return []
    message = f"the next boot will not connect storage {abbreviate_list(names, _MAX_LISTED)} in time, because {NVME_UNIT} is {state}"
    return [encode_note(NVME_UNIT_MISSING, message)]
