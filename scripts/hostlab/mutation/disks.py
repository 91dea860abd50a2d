"""The disks for mutation testing: the booting guest's root file system with more storage tools, once for each network manager.

They do not contain Pathmesh. A guest runs the source tree from the lab's share, so a change of the code rebuilds nothing.
"""

import shutil
import tempfile
import time
from enum import StrEnum
from pathlib import Path

from scripts.hostlab import cache, image
from scripts.hostlab.booting import disk
from scripts.hostlab.cache import run
from scripts.hostlab.machine import memory_directory
from scripts.hostlab.packages import Archive

RELEASE = "trixie"


class Manager(StrEnum):
    """The program that starts a host's network."""

    IFUPDOWN = "ifupdown"
    IFUPDOWN2 = "ifupdown2"
    NETPLAN = "netplan"
    NETWORK_MANAGER = "network-manager"


_STORAGE_PACKAGES = ("cryptsetup", "mdadm", "systemd-cryptsetup")
_NETWORK_PACKAGES = {
    Manager.IFUPDOWN: ("bridge-utils", "ifenslave"),
    Manager.IFUPDOWN2: ("ifupdown2",),
    Manager.NETPLAN: ("netplan.io",),
    Manager.NETWORK_MANAGER: ("network-manager",),
}


def image_of(manager: Manager) -> image.Image:
    """Return the kernel and the disk with this network manager, which may not be built yet."""
    inputs = (disk.root_of(RELEASE).parent.name, disk.SIZE_MIB, _STORAGE_PACKAGES, _NETWORK_PACKAGES[manager])
    return image.Image(cache.entry_path(f"mutants-{manager}", *inputs))


def why_not() -> str:
    """Return the reason why no guest for mutation testing can start, or an empty string."""
    is_built = all(image_of(manager).directory.is_dir() for manager in Manager) if not image.why_not(RELEASE) else False
    return "" if is_built and not disk.why_not(RELEASE) else "the guests for mutants are not built: as root, ./scripts/lab build --mutants"


def build(say: image.Say) -> None:
    """Build the missing disks, and the images that they derive from. Needs root. Raises LabError."""
    disk.build([RELEASE], say)
    for manager in Manager:
        target, began = image_of(manager).directory, time.monotonic()
        if not target.is_dir():
            cache.build_entry(target, lambda directory, manager=manager: _make(manager, image.Image(directory)))
            say(f"{manager}: built {target} in {time.monotonic() - began:.0f} s")


def _make(manager: Manager, target: image.Image) -> None:
    shutil.copy2(image.image(RELEASE).kernel, target.kernel)
    with tempfile.TemporaryDirectory(prefix="pathmesh-disk-", dir=memory_directory(target.directory, disk.SIZE_MIB // 4)) as work:
        root = Path(work) / "root"
        run("cp", "-a", disk.root_of(RELEASE), root)
        packages = Archive(Path(work) / "archive", RELEASE).download_for(root, [*_STORAGE_PACKAGES, *_NETWORK_PACKAGES[manager]])
        disk.install(root, packages, *([] if manager is Manager.IFUPDOWN else ["ifupdown-"]))
        disk.write_disk(root, target)
