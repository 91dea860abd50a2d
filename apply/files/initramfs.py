"""Checks that the initramfs has a current copy of multipath's files, by time stamp, and that it can find the root device.

With multipath-tools-boot, the initramfs contains a copy of the allow-list and of whatever else its hook copies. The maps needed for
booting are created from that copy. Pathmesh never rebuilds the image, so that an admin can choose the time. A managed file is
written only when its content changes, so a file that is newer than the image differs from the image's copy.

Debian's hook omits the drop-ins. An alias that is defined only in a drop-in therefore does not exist when the root file system is
mounted, and mounting it by that name fails. dracut's multipath module copies the drop-ins too (see `apply.files.dracut`).
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from apply.files import dracut
from apply.files.find_multipaths import written_choice
from apply.files.friendly_names import aliases_in, parse_bindings
from apply.files.host_paths import HostPaths, read_or_empty
from apply.files.render import MAIN_DROP_IN
from store.codes.distributions import dracut_command
from store.codes.finding import encode_note
from store.codes.host import BOOT_NAME, INITRAMFS_STALE

_HOOK = "usr/share/initramfs-tools/hooks/multipath"
_BOOT_FILES = ("boot/grub/grub.cfg", "etc/kernel/cmdline", "proc/cmdline")
"""The files with the kernel command lines of the next boot and of the last one."""
_ROOT = re.compile(r"""\broot=/dev/mapper/([^\s"']+?)(?:-part[0-9]+)?(?=["'\s]|$)""")


class _Image(NamedTuple):
    """An image, the script that copies multipath's files into it, and the command that rebuilds it."""

    path: Path
    hook: Path
    command: str
    is_dracuts: bool = False


class Initramfs:
    """The initramfs image of the running kernel. `root` is the directory that contains /boot and /usr."""

    def __init__(self, paths: HostPaths, root: Path = Path("/"), release: str = os.uname().release) -> None:
        self._paths = paths
        self._root = root
        self._release = release

    def notes(self) -> list[str]:
        """Return warnings, each prefixed with its code. There are none without the multipath hook or an image. This call blocks."""
        return self.inspect() or []

    def inspect(self) -> list[str] | None:
        """Return the same warnings, or None if there is no readable image with the multipath hook. This call blocks."""
        try:
            image = self._find_image()
            if image is None:
                return None
            hook, built = image.hook.read_bytes(), image.path.stat().st_mtime_ns
        except OSError:
            return None
        with_drop_ins = b"conf.d" in hook or b"config_dir" in hook
        missing_names = [] if with_drop_ins else self._missing_name_notes(image, built)
        return [*self._stale_notes(image, built, with_drop_ins=with_drop_ins), *missing_names]

    def _find_image(self) -> _Image | None:
        """Return the image of initramfs-tools if its multipath hook is installed, or else dracut's if it has the multipath module."""
        if (self._root / _HOOK).exists():
            return _Image(self._root / "boot" / f"initrd.img-{self._release}", self._root / _HOOK, "update-initramfs -u")
        module = dracut.multipath_module(self._root)
        if module is None:
            return None
        path = max(dracut.image_paths(self._root, self._release), key=_mtime)
        return _Image(path, module, dracut_command(f"/{path.relative_to(self._root)}", self._release), is_dracuts=True)

    def _stale_notes(self, image: _Image, built: int, *, with_drop_ins: bool) -> list[str]:
        changed = []
        if _mtime(self._paths.wwids) > built and not self._only_unmanaged_lines_changed(built):
            changed.append("allow-list (wwids)")
        if with_drop_ins and max(map(_mtime, self._drop_ins()), default=0) > built:
            changed.append("configuration (conf.d)")
        if image.is_dracuts and _mtime(self._paths.main_conf) > built:
            changed.append("multipath.conf")
        if not changed:
            return []
        return [
            encode_note(
                INITRAMFS_STALE, f"{image.path} contains an outdated {' and '.join(changed)}. Run `{image.command}` when convenient"
            )
        ]

    def _only_unmanaged_lines_changed(self, built: int) -> bool:
        """Return whether the host keeps its own `find_multipaths`, and the configured LUNs are the same as when the image was built.

        multipathd then adds a line for every volume that a storage plugin attaches, which is no reason to rebuild the image.
        """
        return _mtime(self._paths.conf_dir / MAIN_DROP_IN) <= built and written_choice(self._paths) is False

    def _missing_name_notes(self, image: _Image, built: int) -> list[str]:
        """Return a warning for each map name in a `root=` argument that the image does not define."""
        in_image = set(parse_bindings(self._paths.read_bindings()).values())
        if _mtime(self._paths.main_conf) <= built:
            in_image.update(aliases_in(read_or_empty(self._paths.main_conf, "replace")).values())
        texts = [read_or_empty(path, "replace") for path in self._drop_ins()]
        drop_in_only = {name: wwid for text in texts for wwid, name in aliases_in(text).items() if name not in in_image}
        wanted = {name: file for file in _BOOT_FILES for name in _ROOT.findall(read_or_empty(self._root / file, "replace"))}
        return [
            encode_note(
                BOOT_NAME, f"/{file} has root=/dev/mapper/{name}, and {image.path} does not contain that alias of {drop_in_only[name]}"
            )
            for name, file in sorted(wanted.items())
            if name in drop_in_only
        ]

    def _drop_ins(self) -> Iterator[Path]:
        """Yield the drop-ins and their directory, whose modification time changes when a file is removed."""
        yield self._paths.conf_dir
        yield from self._paths.conf_dir.glob("*.conf")


def _mtime(path: Path) -> int:
    """Return the modification time in Unix nanoseconds, or 0 if the file does not exist."""
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0
