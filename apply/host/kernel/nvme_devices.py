"""The block devices that native NVMe multipath creates for the namespaces in a fabric."""

import re
from collections.abc import Iterator
from pathlib import Path

from apply.host.kernel.files import list_names, read_attribute
from apply.host.kernel.nvme import CONTROLLER_NAME, PCIE

_HEAD = re.compile(r"nvme[0-9]+n[0-9]+")


def namespace_names(sysfs: Path) -> list[str]:
    """Return the devices of all namespaces, including the local ones and the paths of maps."""
    return list(filter(_HEAD.fullmatch, list_names(f"{sysfs}/block", "nvme")))


def fabric_namespaces(sysfs: Path) -> Iterator[tuple[str, str]]:
    """Yield the device name and the WWID of each namespace. One that has outlasted its controllers is included."""
    for subsystem in list_names(f"{sysfs}/class/nvme-subsystem"):
        directory = f"{sysfs}/class/nvme-subsystem/{subsystem}"
        names = list_names(directory, "nvme")
        transports = {read_attribute(f"{directory}/{name}/transport") for name in filter(CONTROLLER_NAME.fullmatch, names)}
        if transports == {PCIE}:
            continue
        for name in filter(_HEAD.fullmatch, names):
            if wwid := read_attribute(f"{directory}/{name}/wwid"):
                yield name, wwid
