"""The disk of a KVM host: the booting guest's root file system with libvirt, QEMU and os-brick.

Like the booting guest's disk, it has two layers, so that a change of the code only installs Pathmesh's package again.
"""

import shutil
import time
from functools import partial
from pathlib import Path

from scripts.hostlab import cache, image
from scripts.hostlab.booting import disk
from scripts.hostlab.cache import TREE, run
from scripts.hostlab.packages import Archive

RELEASE = "trixie"
PACKAGES = (
    "libvirt-clients", "libvirt-daemon-driver-storage-logical", "libvirt-daemon-system", "lsscsi", "qemu-system-x86", "qemu-utils",
    "sg3-utils", "systemd-container",
)  # fmt: skip
OS_BRICK = ("os-brick==7.3.0", "eventlet", "dnspython")
"""os-brick imports the other two, but does not declare them."""
OS_BRICK_SITE = "opt/os-brick"


def _root_entry() -> Path:
    return cache.entry_path("libvirt-root", disk.root_of(RELEASE).parent.name, PACKAGES, OS_BRICK)


def why_not() -> str:
    """Return the reason why no KVM host can start, or an empty string."""
    if reason := image.why_not(RELEASE):
        return reason
    is_built = _root_entry().is_dir() and not disk.why_not(RELEASE)
    return "" if is_built else "the guest with libvirt is not built: ./scripts/lab build --libvirt"


def build(say: image.Say) -> None:
    """Build the root file system if it is missing, and the images that it derives from. Needs root. Raises LabError."""
    disk.build([RELEASE], say)
    target = _root_entry()
    if target.is_dir():
        say(f"libvirt: {target} is up to date")
        return
    say("libvirt: adding libvirt, QEMU and os-brick …")
    began = time.monotonic()
    cache.build_entry(target, _make_root)
    say(f"libvirt: built {target} in {time.monotonic() - began:.0f} s")


def _make_root(directory: Path) -> None:
    root = directory / "root"
    work = directory / "work"
    run("cp", "-a", disk.root_of(RELEASE), root)
    disk.install(root, Archive(work, RELEASE).download_for(root, PACKAGES))
    image.install_wheels(root, OS_BRICK_SITE, OS_BRICK)
    shutil.rmtree(work)


def installed() -> image.Image:
    """Return the kernel and the disk with this source tree's package. Builds them if the code has changed. Raises LabError."""
    name = cache.entry_path("libvirt-disk", _root_entry().name, disk.SIZE_MIB, disk.source_digest()).name
    make = partial(disk.make_disk, RELEASE, _root_entry() / "root", disk.build_package)
    return image.Image(cache.build_entry(TREE / "build/lab" / name, make))
