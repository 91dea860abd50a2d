"""Whether the copy of multipath's files in the initramfs is still what is on this host, by time stamps, and enough to find the root.

With multipath-tools-boot the initramfs holds a copy of the allow-list (and of what else its hook copies), and the maps that the boot needs
are made by that copy. It is never rebuilt here: that is for a person to do when it suits. A file of ours is written only when its content
changes, so one that is newer than the image is another one there.

Debian's hook leaves the drop-ins out. So an alias that only they give is not there when the root is mounted: a kernel that is told to mount
it by that name does not find it.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

from apply.files.friendly_names import bound_names, names_in
from apply.files.host_paths import HostPaths
from store.codes.host import BOOT_NAME, INITRAMFS_STALE

_HOOK = "usr/share/initramfs-tools/hooks/multipath"
_BOOT_FILES = ("boot/grub/grub.cfg", "etc/kernel/cmdline", "proc/cmdline")
"""What the kernel is told at the next boot, and was at the last."""
_ROOT = re.compile(r"""\broot=/dev/mapper/([^\s"']+?)(?:-part[0-9]+)?(?=["'\s]|$)""")


class Initramfs:
    """The image of the running kernel. `root` is where /boot and /usr are found."""

    def __init__(self, paths: HostPaths, root: Path = Path("/"), release: str = os.uname().release) -> None:
        self._paths = paths
        self._root = root
        self._hook = root / _HOOK
        self._image = root / "boot" / f"initrd.img-{release}"

    def notes(self) -> list[str]:
        """What is worth knowing, each starting with its code; none if there is no such copy. Blocks: not for the event loop."""
        try:
            hook, built = self._hook.read_bytes(), self._image.stat().st_mtime_ns
        except OSError:
            return []
        with_drop_ins = b"conf.d" in hook
        return [*self._stale(built, with_drop_ins=with_drop_ins), *([] if with_drop_ins else self._nameless(built))]

    def _stale(self, built: int, *, with_drop_ins: bool) -> list[str]:
        changed = []
        if _written(self._paths.wwids) > built:
            changed.append("allow-list (wwids)")
        if with_drop_ins and max(map(_written, self._drop_ins()), default=0) > built:
            changed.append("configuration (conf.d)")
        if not changed:
            return []
        return [f"{INITRAMFS_STALE}: {self._image} holds an older {' and '.join(changed)}; when it suits: update-initramfs -u"]

    def _nameless(self, built: int) -> list[str]:
        """Names by which the root is looked for, and that the image does not have."""
        there = set(bound_names(self._paths.read_bindings()).values())
        if _written(self._paths.main_conf) <= built:
            there.update(names_in(_text(self._paths.main_conf)).values())
        given = {name: wwid for path in self._drop_ins() for wwid, name in names_in(_text(path)).items() if name not in there}
        wanted = {name: file for file in _BOOT_FILES for name in _ROOT.findall(_text(self._root / file))}
        return [
            f"{BOOT_NAME}: /{file} has root=/dev/mapper/{name}, and {self._image} does not know that name of {given[name]}"
            for name, file in sorted(wanted.items())
            if name in given
        ]

    def _drop_ins(self) -> Iterator[Path]:
        """The directory, whose time moves when a file goes, and the files in it."""
        yield self._paths.conf_dir
        yield from self._paths.conf_dir.glob("*.conf")


def _text(path: Path) -> str:
    """What a file holds; nothing if it cannot be read."""
    try:
        return path.read_text(errors="replace")
    except OSError:
        return ""


def _written(path: Path) -> int:
    """When it was written last (unix nanoseconds); 0 if it is not there."""
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0
