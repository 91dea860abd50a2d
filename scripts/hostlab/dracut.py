"""An initramfs that Debian 13's dracut builds from a guest's multipath files.

dracut runs in a copy of the guests' root file system on this machine, because it would take minutes in a guest. The image is
therefore not host-only.
"""

import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path

from scripts.hostlab import cache, image
from scripts.hostlab.booting import disk
from scripts.hostlab.cache import TREE, run
from scripts.hostlab.machine import Guest
from scripts.hostlab.packages import Archive

RELEASE = "trixie"
_MODULES = "usr/lib/dracut/modules.d"
_GUEST_SCRIPTS = TREE / "scripts/hostlab/guest"
_BUILD = """
set -e
mount -t proc proc /proc; mount -t tmpfs dev /dev; mknod -m 666 /dev/null c 1 3; ln -s /proc/self/fd /dev/fd
dracut --force --no-hostonly --no-early-microcode --no-compress --nostrip --nohardlink \
    --modules "bash base fs-lib multipath shutdown lab $1" \
    --kernel-cmdline "rd.retry=15 rd.shell=0 rd.skipfsck rd.emergency=poweroff" /initramfs "$(ls /lib/modules)"
"""
_ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C", "TMPDIR": "/tmp"}


def _root() -> Path:
    """Return the root file system of the booting guests with dracut, and build it if it is missing. Raises LabError."""

    def make(directory: Path) -> None:
        root = directory / "root"
        run("cp", "-a", disk.root_of(RELEASE), root)
        disk.install(root, Archive(directory / "work", RELEASE).download_for(root, ["dracut-core"]))
        shutil.rmtree(directory / "work")

    return cache.build_entry(cache.entry_path("dracut", disk.root_of(RELEASE)), make) / "root"


def build_image(files: Mapping[str, str], target: Path, *, systemd: bool) -> None:
    """Run dracut on a host that has these files, which are given by their absolute paths. Raises LabError.

    Without `systemd`, dracut's own script is the image's first process.
    """
    with tempfile.TemporaryDirectory(dir=_root().parent) as directory:
        root = Path(directory, "root")
        run("cp", "-al", _root(), root)
        shutil.rmtree(root / "etc")  # dracut and this function write there, which must not change the linked files
        run("cp", "-a", _root() / "etc", root / "etc")
        shutil.copytree(_GUEST_SCRIPTS / "dracut-module", root / _MODULES / "80lab")
        shutil.copy(_GUEST_SCRIPTS / "initramfs-array", root / _MODULES / "80lab")
        (root / _MODULES / "80lab/initramfs-array").chmod(0o755)
        for name, text in files.items():
            file = root / name.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        more_modules = "systemd dracut-systemd" if systemd else ""
        run("unshare", "--mount", "--net", "chroot", root, "sh", "-c", _BUILD, "sh", more_modules, env=_ENVIRONMENT)
        shutil.move(root / "initramfs", target)


def install(guest: Guest) -> None:
    """Make a guest look as after `apt install dracut`, which removes initramfs-tools, but neither mkinitramfs nor multipath's hook."""
    guest.run("rm /usr/sbin/update-initramfs")
    guest.write("/etc/kernel/postinst.d/dracut", "")
    [script] = _root().glob(f"{_MODULES}/*multipath/module-setup.sh")
    guest.write(f"/{script.relative_to(_root())}", script.read_text())


def rebuild(guest: Guest, *, systemd: bool) -> None:
    """Do what `dracut --force` would do in the guest. Its /boot gets only an empty file with the image's name and time."""
    names = guest.run("find /etc/multipath.conf /etc/multipath -type f").out.splitlines()
    build_image({name: guest.read(name) for name in names}, guest.directory / "dracut.img", systemd=systemd)
    guest.run("touch /boot/initrd.img-$(uname -r)")


def boot(guest: Guest, root: str) -> None:
    """Reboot the guest with the last image, and wait for it. Raises LabError if the boot fails."""
    guest.shutdown()
    guest.boot(image.image(RELEASE), root=root, early=guest.directory / "dracut.img")
    guest.wait()
