"""The layers of the swap areas on LUNs. An area returns if the next boot starts a unit for it, and that unit can start."""

import re
from collections.abc import Iterator

from agent.features.audit.layers.devices import Devices, Setup
from agent.features.audit.layers.model import Layer, fails, unreadable
from agent.features.audit.layers.mounts import Mounts
from apply.cells.audit.layers import Kind, Verdict
from apply.multipathd.topology import sanitize
from apply.volumes.boot.entries import FSTAB, present_device
from store.codes.audit.mounts import MOUNT_SOURCE_WRONG

_ADD_SWAP = "If the host needs it, add it to /etc/fstab without `noauto`, and unmask its unit"
_MOVE_SWAP = (
    "Move it to a local disk. If a service enables it after the login, or the host can do without it, accept this warning. "
    "Before version 261, systemd would wait for an entry in /etc/fstab before it starts the network"
)


class SwapAreas:
    """The swap areas that one host has now, or sets up at boot. An area is its file or its device's own node. All methods block."""

    def __init__(self, devices: Devices, mounts: Mounts) -> None:
        self._devices = devices
        self._boot = devices.boot
        self._mounts = mounts

    def layers(self) -> Iterator[Layer]:
        """Yield the layer of each area that is on a LUN."""
        for area, unit in self._units_by_area().items():
            layer = self._with_unit(area, unit) if unit else self._without_unit(area)
            if layer is not None:
                yield layer

    def _units_by_area(self) -> dict[str, str]:
        """Return the unit that the boot starts for each area, or an empty string."""
        units = dict.fromkeys(self._devices.backings.inventory.swap_areas, "")
        for unit in self._mounts.mount_units.started(".swap"):
            source = self._boot.units.value(unit, "Swap.What")
            kernel_name = present_device(source, self._boot.root)
            area = f"/dev/{kernel_name}" if kernel_name else source
            units[area] = unit
        return units

    def _with_unit(self, area: str, unit: str) -> Layer | None:
        source = self._boot.units.value(unit, "Swap.What")
        name = f"swap area {_as_in_fstab(source)}"
        if area.startswith("/dev/"):
            lower = self._devices.named(source, "", Setup(), key=name, code=MOUNT_SOURCE_WRONG)
        else:
            lower = self._below_file(area)
        if lower is None:
            return None
        return Layer(Kind.SWAP, sanitize(name), self._mounts.mount_units.started_verdict(unit), [lower])

    def _without_unit(self, area: str) -> Layer | None:
        is_device = area.startswith("/dev/")
        lower = self._devices.of(area.removeprefix("/dev/")) if is_device else self._below_file(area)
        if lower is None:
            return None
        name = lower.name if is_device else sanitize(area)
        return Layer(Kind.SWAP, f"swap area {name}", self._not_started(lower), [lower])

    def _not_started(self, lower: Layer) -> Verdict:
        if reason := self._boot.unread_tables.get(FSTAB):
            return unreadable(reason)
        return fails("no-entry", "the boot starts no entry for it", _MOVE_SWAP if lower.is_on_network else _ADD_SWAP)

    def _below_file(self, file: str) -> Layer | None:
        return self._mounts.holding(file) if file.startswith("/") else None


def _as_in_fstab(source: str) -> str:
    """Return a source as fstab usually has it, because the rules of `mount-without-netdev` name a swap area that way."""
    return re.sub(r"^/dev/disk/by-(uuid|label|partuuid|partlabel)/", lambda match: f"{match[1].upper()}=", source)
