"""Guests that run Debian's own kernel under QEMU, because the User-Mode Linux kernel has no NVMe drivers.

They have an image of their own, which only `./scripts/lab build --nvme` builds. Once booted, they work like the lab's other guests.
"""

import os
import shutil
import time
from pathlib import Path

from scripts.hostlab import cache, image
from scripts.hostlab.cache import require_tools, run
from scripts.hostlab.errors import LabError
from scripts.hostlab.lab import Lab
from scripts.hostlab.machine import Guest
from scripts.hostlab.packages import Archive, sources

QEMU = "qemu-system-x86_64"
RELEASE = "trixie"
PACKAGES = (
    "busybox", "e2fsprogs", "initramfs-tools", "iproute2", "kmod", "multipath-tools", "nvme-cli", "procps", "python3", "udev",
    "util-linux", "zstd",
)  # fmt: skip
KERNEL_PACKAGE = "linux-image-amd64"
BOOT_MODULES = ("virtio_pci", "virtio_blk", "crc32c_generic", "ext4")
"""The drivers that the initramfs needs to mount the root file system."""
DISK_MIB = 1536
SHARE_MIB = 128
MEMORY_MIB = 1024
RECIPE = 1
"""Increase this number when a change to this module changes the image."""
BOOT = """\
#!/bin/sh
# The first process: mount the lab's files, give the network cards the names that they have in User-Mode Linux, and start the guest.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount /dev/vdb /lab
mkdir -p /etc/iscsi
modprobe virtio_net
for number in 0 1 2; do ip link set "eth$number" name "vec$number"; done
exec sh /lab/guest/init
"""


def image_directory() -> Path:
    """Return the directory of the image, which may not be built yet. Raises LabError if the machine has no package sources."""
    texts = [path.read_text() for path in sources()]
    return cache.entry_path("qemu", RECIPE, RELEASE, PACKAGES, KERNEL_PACKAGE, BOOT_MODULES, DISK_MIB, BOOT, image.dependencies(), texts)


def why_not() -> str:
    """Return the reason why no QEMU guest can start on this machine, or an empty string."""
    if os.geteuid() != 0:
        return "the lab's networks need root"
    try:
        require_tools(["ip", "mke2fs", QEMU], "the NVMe guest")
        built = image_directory().is_dir()
    except LabError as error:
        return str(error)
    return "" if built else "the NVMe guest is not built: ./scripts/lab build --nvme"


def build(say: image.Say) -> None:
    """Build the image unless it is up to date. Needs root and writes only to the cache directory. Raises LabError."""
    target = image_directory()
    if target.is_dir():
        say(f"nvme: {target} is up to date")
        return
    if os.geteuid() != 0:
        raise LabError("building the NVMe guest needs root", "run the command again as root")
    require_tools(["apt-get", "apt-config", "dpkg-deb", "perl", "mke2fs", "chroot", "unshare", "mount"], "building the NVMe guest")
    began = time.monotonic()
    cache.build_entry(target, lambda directory: _make(directory, say))
    say(f"nvme: built {target} in {time.monotonic() - began:.0f} s")


def _make(directory: Path, say: image.Say) -> None:
    work = directory / "work"
    root, tools = work / "root", work / "tools"
    tools.mkdir(parents=True)
    say("nvme: creating a root file system with Debian's kernel …")
    Archive(work / "archive").unpack(["mmdebstrap"], tools)
    image.bootstrap(RELEASE, tools, root, (*PACKAGES, KERNEL_PACKAGE))
    say("nvme: adding the agent's dependencies …")
    image.install_dependencies(root)
    image.finish(root, BOOT)
    say("nvme: writing the image …")
    kernel = next(root.glob("boot/vmlinuz-*"))
    # The package's own initramfs contains most drivers, and unpacking it is slow under emulation.
    (root / "etc/initramfs-tools/conf.d/lab").write_text("MODULES=list\n")
    (root / "etc/initramfs-tools/modules").write_text("\n".join(BOOT_MODULES) + "\n")
    run("chroot", root, "mkinitramfs", "-o", "/initramfs", kernel.name.removeprefix("vmlinuz-"))
    (root / "initramfs").rename(directory / "initramfs")
    kernel.rename(directory / "vmlinuz")
    shutil.rmtree(root / "boot")
    _write_disk(root, directory / "base.ext4", DISK_MIB)
    shutil.rmtree(work)


def _write_disk(content: Path, disk: Path, mebibytes: int) -> None:
    run("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-d", content, disk, f"{mebibytes}M")


class QemuLab(Lab):
    """A lab whose guests run under QEMU. The processor is emulated, so the machine needs no virtualisation support."""

    def _why_not(self) -> str:
        return why_not()

    def _boot(self, guest: Guest, *, multipathd: bool) -> None:
        built = image_directory()
        guest.directory.mkdir(parents=True, exist_ok=True)
        share = guest.directory / "share.ext4"
        _write_disk(self.share, share, SHARE_MIB)
        arguments = [
            "root=/dev/vda", "rw", "init=/sbin/lab-boot", "console=ttyS0", "net.ifnames=0", "quiet", "panic=-1", "fsck.mode=skip",
            *guest.lab_arguments(multipathd=multipathd),
        ]  # fmt: skip
        command = [
            *self.network.inside, QEMU, "-accel", "tcg", "-cpu", "max", "-m", str(MEMORY_MIB), "-nodefaults", "-no-reboot",
            "-display", "none", "-serial", "stdio", "-kernel", str(built / "vmlinuz"), "-initrd", str(built / "initramfs"),
            "-append", " ".join(arguments), "-drive", f"file={built / 'base.ext4'},format=raw,if=virtio,snapshot=on",
            "-drive", f"file={share},format=raw,if=virtio",
        ]  # fmt: skip
        for net, tap in enumerate(self.network.plug(guest.number)):
            command += ["-netdev", f"tap,id=net{net},ifname={tap},script=no,downscript=no"]
            command += ["-device", f"virtio-net-pci,netdev=net{net},romfile=,mac=52:54:00:00:{net:02x}:{guest.number:02x}"]
        guest.launch(command, {"TMPDIR": str(guest.directory)})  # QEMU keeps the snapshot of the root disk there.
