"""An initramfs built by Debian's own tools, for guests whose root file system is on a LUN.

It is built with the image, because building it in a guest takes minutes. The host files that the multipath-tools-boot hook would
copy are appended when the guest boots. The kernel unpacks concatenated archives in order, and a later file replaces an earlier one.
"""

from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from scripts.hostlab.cache import TREE, run

SCRIPTS = {
    "hooks/lab-array": TREE / "scripts/hostlab/guest/initramfs-hook",
    "scripts/init-premount/lab-array": TREE / "scripts/hostlab/guest/initramfs-array",
}
"""The lab's scripts, keyed by their paths in /etc/initramfs-tools."""
COPIED_FILES = ("etc/multipath.conf", "etc/multipath/bindings", "etc/multipath/wwids")
"""The host files that the hook copies in all releases."""
_DIRECTORY, _FILE = 0o040755, 0o100644


def build_initramfs(root: Path, kernel: Path, release: str, target: Path) -> None:
    """Build the initramfs of `root` and write it to `target`. `root` must contain the modules of the kernel `release`."""
    (root / "boot" / f"config-{release}").write_text(run(kernel, "--showconfig"))  # mkinitramfs reads it to choose a compression.
    config_dir = root / "etc/initramfs-tools"
    for name, script in SCRIPTS.items():
        (config_dir / name).write_bytes(script.read_bytes())
        (config_dir / name).chmod(0o755)
    (config_dir / "conf.d/lab").write_text("MODULES=list\n")
    run("chroot", root, "mkinitramfs", "-o", "/initramfs", release, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"})
    (root / "initramfs").rename(target)


def with_files(initramfs: Path, files: Mapping[str, str], target: Path) -> None:
    """Write a copy of the initramfs with `files` added to `target`. The file names are relative to its root."""
    original = initramfs.read_bytes()
    target.write_bytes(original + bytes(-len(original) % 512) + cpio_archive(files))


def cpio_archive(files: Mapping[str, str]) -> bytes:
    """Return a cpio `newc` archive of the files and their directories. See the kernel's Documentation/driver-api/early-userspace."""
    directories = {str(parent) for name in files for parent in PurePosixPath(name).parents} - {"."}
    entries = [(name, _DIRECTORY, b"") for name in sorted(directories)]
    entries += [(name, _FILE, text.encode()) for name, text in files.items()]
    entries.append(("TRAILER!!!", 0, b""))
    return b"".join(_entry(number, *entry) for number, entry in enumerate(entries, 1))


def _entry(inode: int, name: str, mode: int, content: bytes) -> bytes:
    words = (inode, mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(name) + 1, 0)
    head = b"070701" + b"".join(b"%08X" % word for word in words) + name.encode() + b"\0"
    return head + bytes(-len(head) % 4) + content + bytes(-len(content) % 4)
