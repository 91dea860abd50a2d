"""Guests that run Debian's own kernel under QEMU, because the User-Mode Linux kernel has no NVMe or Fibre Channel drivers.

They have an image of their own, which only `./scripts/lab build --qemu` builds. Once booted, they work like the lab's other guests.
"""

import io
import os
import shlex
import shutil
import subprocess
import sys
import tarfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path

from scripts.hostlab import cache, image
from scripts.hostlab.cache import require_tools, run
from scripts.hostlab.errors import LabError
from scripts.hostlab.forwarding import forwarded
from scripts.hostlab.lab import Lab
from scripts.hostlab.machine import CommandFailed, Done, Guest
from scripts.hostlab.network import Net
from scripts.hostlab.node import SOCKET, Node, each
from scripts.hostlab.packages import Archive, sources

QEMU = "qemu-system-x86_64"
RELEASE = "trixie"
PACKAGES = (
    "busybox", "dbus", "dmsetup", "e2fsprogs", "ifupdown", "initramfs-tools", "iproute2", "iputils-ping", "kmod", "lvm2", "mount",
    "multipath-tools", "nvme-cli", "open-iscsi", "procps", "psmisc", "python3", "sg3-utils", "strace", "systemd", "systemd-sysv", "udev",
    "util-linux", "zstd",
)  # fmt: skip
KERNEL_PACKAGE = "linux-image-amd64"
BOOT_MODULES = ("virtio_pci", "virtio_blk", "crc32c_generic", "ext4")
"""The drivers that the initramfs needs to mount the root file system."""
DISK_MIB = 4096
"""The size of a guest's disk, which also stores the LUNs of an array. The file is sparse."""
SHARE_MIB = 128
MEMORY_MIB = 1024
STORAGE_MTU = 2500
"""The largest frame on the storage networks, which is enough for FCoE."""
FAST_KERNEL = ("mitigations=off", "norandmaps")
"""Kernel options that speed up emulation. With fixed addresses, QEMU need not translate the libraries again for each new process."""
_LOCAL_COMMANDS = ("init", "join")
"""The commands that tests run, and that work on a node's files instead of its socket."""
RECIPE = 3
"""Increase this number when a change to this module changes the image."""
BOOT = """\
#!/bin/sh
# The first process: mount the lab's files, give the network cards the names that they have in User-Mode Linux, and start the guest.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount /dev/vdb /lab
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
        require_tools(["ip", "mke2fs", QEMU], "the QEMU guest")
        built = image_directory().is_dir()
    except LabError as error:
        return str(error)
    return "" if built else "the QEMU guest is not built: ./scripts/lab build --qemu"


def build(say: image.Say) -> None:
    """Build the image unless it is up to date. Needs root and writes only to the cache directory. Raises LabError."""
    target = image_directory()
    if target.is_dir():
        say(f"qemu: {target} is up to date")
        return
    if os.geteuid() != 0:
        raise LabError("building the QEMU guest needs root", "run the command again as root")
    require_tools(["apt-get", "apt-config", "dpkg-deb", "perl", "mke2fs", "chroot", "unshare", "mount"], "building the QEMU guest")
    began = time.monotonic()
    cache.build_entry(target, lambda directory: _make(directory, say))
    say(f"qemu: built {target} in {time.monotonic() - began:.0f} s")


def _make(directory: Path, say: image.Say) -> None:
    work = directory / "work"
    root, tools = work / "root", work / "tools"
    tools.mkdir(parents=True)
    say("qemu: creating a root file system with Debian's kernel …")
    Archive(work / "archive").unpack(["mmdebstrap"], tools)
    image.bootstrap(RELEASE, tools, root, (*PACKAGES, KERNEL_PACKAGE))
    say("qemu: adding the agent's dependencies …")
    image.install_dependencies(root)
    image.finish(root, BOOT)
    say("qemu: writing the image …")
    kernel = next(root.glob("boot/vmlinuz-*"))
    # The package's own initramfs contains most drivers, and unpacking it is slow under emulation.
    (root / "etc/initramfs-tools/conf.d/lab").write_text("MODULES=list\n")
    (root / "etc/initramfs-tools/modules").write_text("\n".join(BOOT_MODULES) + "\n")
    run("chroot", root, "mkinitramfs", "-o", "/initramfs", kernel.name.removeprefix("vmlinuz-"))
    (root / "initramfs").rename(directory / "initramfs")
    kernel.rename(directory / "vmlinuz")
    shutil.rmtree(root / "boot")
    _write_disk(root, directory / "base.ext4", DISK_MIB)
    _keep_python(root, directory / "python")
    shutil.rmtree(work)


def _keep_python(root: Path, target: Path) -> None:
    """Move the guest's Python with its libraries to `target`, where it compiles the code under test without emulation."""
    for pattern in ("usr/bin/python3.*", "usr/lib/python3.*", "usr/lib/*-linux-gnu", "usr/lib64"):
        for path in list(root.glob(pattern)):
            kept = target / path.relative_to(root)
            kept.parent.mkdir(parents=True, exist_ok=True)
            path.rename(kept)


def _write_disk(content: Path, disk: Path, mebibytes: int) -> None:
    run("mke2fs", "-q", "-t", "ext4", "-d", content, disk, f"{mebibytes}M")


def mac_address(guest: int, net: Net) -> str:
    """Return the MAC address of a guest's card on a network."""
    return f"52:54:00:00:{int(net):02x}:{guest:02x}"


@contextmanager
def outside_client(guest: Guest) -> Iterator[list[str]]:
    """Yield a `pathmesh` command that runs on this machine and connects to the guest's agent. It starts much faster than in the guest."""
    with forwarded(guest, SOCKET) as socket:
        yield ["env", f"PYTHONPATH={guest.share / 'code'}", f"PATHMESH_SOCKET={socket}", sys.executable, "-P", "-m", "agent.cli"]


class QemuNode(Node):
    """A node whose commands run outside its guest if they only need the agent."""

    polling = {}  # noqa: RUF012 (a Mapping). Faster polling would keep the emulated processor busy.
    first_apply_seconds = 300.0

    def run(self, *words: str, check: bool = True, stdin: str = "", seconds: float = 300.0) -> Done:
        if words[0] in _LOCAL_COMMANDS:
            return super().run(*words, check=check, stdin=stdin, seconds=seconds)
        with outside_client(self.guest) as client:
            result = subprocess.run([*client, *words], input=stdin, capture_output=True, text=True, timeout=seconds, check=False)
        if check and result.returncode:
            output = (result.stdout + result.stderr).strip()[-1500:]
            raise CommandFailed(f"{self.name}: pathmesh {shlex.join(words)}: exit {result.returncode}: {output}")
        return Done(result.returncode, result.stdout, result.stderr)


class QemuLab(Lab):
    """A lab whose guests run under QEMU. The processor is emulated, so the machine needs no virtualisation support."""

    @cached_property
    def hosts(self) -> Sequence[Node]:
        """The nodes of the guests that are not arrays."""
        return [QemuNode(guest) for guest in self.guests]

    def reinstall(self) -> None:
        """Replace the hosts' code with that of the source tree, and restart the agents that systemd runs."""
        self._prepare()
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as tar:
            tar.add(self.share / "code", "code")
        replace = "rm -r /lab/code && tar -xm -C /lab && sync -f /lab && systemctl try-restart pathmesh"
        each([*self.hosts], lambda host: host.guest.run(replace, stdin=archive.getvalue(), seconds=600))

    def _why_not(self) -> str:
        return why_not()

    def _options(self, guest: Guest) -> list[str]:
        """Return the options of QEMU that depend on the kind of lab."""
        return ["-no-reboot"]

    def _prepare(self) -> None:
        super()._prepare()
        compile_all = ("-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash", "-s", self.share, "-p", "/lab")
        image.run_python(image_directory() / "python", *compile_all, self.share / "code")

    def _boot(self, guest: Guest, *, multipathd: bool) -> None:
        built = image_directory()
        guest.directory.mkdir(parents=True, exist_ok=True)
        share = guest.directory / "share.ext4"
        _write_disk(self.share, share, SHARE_MIB)
        arguments = [
            "root=/dev/vda", "rw", "init=/sbin/lab-boot", "console=ttyS0", "net.ifnames=0", "quiet", "panic=-1", "fsck.mode=skip",
            *FAST_KERNEL, *guest.lab_arguments(multipathd=multipathd),
        ]  # fmt: skip
        command = [
            *self.network.inside, QEMU, "-accel", "tcg", "-cpu", "qemu64", "-m", str(MEMORY_MIB), "-nodefaults",
            "-display", "none", "-serial", "stdio", "-kernel", str(built / "vmlinuz"), "-initrd", str(built / "initramfs"),
            "-append", " ".join(arguments), "-drive", f"file={built / 'base.ext4'},format=raw,if=virtio,snapshot=on",
            "-drive", f"file={share},format=raw,if=virtio", *self._options(guest),
        ]  # fmt: skip
        for net, tap in zip(Net, self.network.plug(guest.number, STORAGE_MTU), strict=True):
            command += ["-netdev", f"tap,id={net.name},ifname={tap},script=no,downscript=no"]
            command += ["-device", f"virtio-net-pci,netdev={net.name},romfile=,mac={mac_address(guest.number, net)}"]
        guest.launch(command, {"TMPDIR": str(guest.directory)})  # QEMU keeps the snapshot of the root disk there.
