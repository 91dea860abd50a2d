"""The PCI function and the card of a device, from its position in the kernel's device tree."""

import re
from pathlib import Path

from apply.host.kernel.files import device_location, link_name, list_names

_FUNCTION = re.compile(r"[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]")


def all_functions(sysfs: Path) -> list[str]:
    """Return the addresses of all PCI functions."""
    return list_names(f"{sysfs}/bus/pci/devices")


def functions_above(sysfs: Path, device: str) -> list[Path]:
    """Return the directories of the PCI functions at and above `device`, the nearest first. `device` is a path within `sysfs`."""
    location = Path(device_location(sysfs, sysfs / device).lstrip("/"))
    return [sysfs / parent for parent in (location, *location.parents) if _FUNCTION.fullmatch(parent.name)]


def function_of(sysfs: Path, device: str) -> str:
    """Return the address of the PCI function that a device belongs to, or an empty string."""
    return next((function.name for function in functions_above(sysfs, device)), "")


def card_of(sysfs: Path, device: str) -> str:
    """Return the PCI address, without the function, of the card that a device belongs to, or an empty string."""
    functions = functions_above(sysfs, device)
    if not functions:
        return ""
    # The virtual functions of one SR-IOV card have several device numbers.
    physical = link_name(functions[0] / "physfn") or functions[0].name
    return physical.rpartition(".")[0]
