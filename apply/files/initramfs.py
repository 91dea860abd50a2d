"""Checks that the initramfs has a current copy of multipath's files, by time stamp, and that it can find the root device.

With multipath-tools-boot, the initramfs contains a copy of the allow-list and of whatever else its hook copies. The maps needed for
booting are created from that copy. Pathmesh never rebuilds the image, so that an admin can choose the time. A managed file is
written only when its content changes, so a file that is newer than the image differs from the image's copy.

Debian's hook omits the drop-ins. An alias that is defined only in a drop-in therefore does not exist when the root file system is
mounted, and mounting it by that name fails. dracut's multipath module copies the drop-ins too (see `apply.files.dracut`).
"""

import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from apply.files import dracut
from apply.files.find_multipaths import written_choice
from apply.files.friendly_names import aliases_in, parse_bindings
from apply.files.host_paths import HostPaths, read_or_empty
from apply.files.render import MAIN_DROP_IN
from apply.files.root_device import LAST_BOOT, NEXT_BOOT, refers_to, root_names, root_wwid
from apply.host.kernel import system
from store.codes.distributions import dracut_command, with_initramfs_command
from store.codes.finding import Finding, finding
from store.codes.host import BOOT_NAME, INITRAMFS_STALE
from store.shell import shell_command

_HOOK = "usr/share/initramfs-tools/hooks/multipath"


class _Image(NamedTuple):
    """An image, the script that copies multipath's files into it, and the command that rebuilds it."""

    path: Path
    hook: Path
    command: str


class Initramfs:
    """The initramfs image of one kernel. `root` is the directory that contains /boot and /usr.

    Without an option, `update-initramfs` builds only the image of the newest kernel.
    """

    def __init__(self, paths: HostPaths, root: Path = Path("/"), release: str = os.uname().release, *, is_newest: bool = True) -> None:
        self._is_newest = is_newest
        self._paths = paths
        self._root = root
        self._release = release

    def notes(self) -> list[Finding]:
        """Return the warnings. There are none without the multipath hook or an image. This call blocks."""
        return self.inspect() or []

    def inspect(self) -> list[Finding] | None:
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
        missing_names = missing_names or self._renamed_root_notes(image, built, with_drop_ins=with_drop_ins)
        stale = self._stale_notes(image, built, with_drop_ins=with_drop_ins, with_main_conf=b"/etc/multipath.conf" in hook)
        return [*stale, *missing_names]

    def defect(self) -> str:
        """Return why a boot with this image may fail, with the command that builds it, or an empty string. This call blocks."""
        image = self._find_image()
        if image is None:
            return "no initramfs with multipath was found for it"
        try:
            is_empty = not image.path.stat().st_size
        except OSError:
            is_empty = True
        if is_empty:
            create = shell_command("update-initramfs", "-c", "-k", self._release) if image.hook == self._root / _HOOK else image.command
            return f"its initramfs is missing or empty. Check that /boot has space, run `{create}`, and update the boot loader's menu"
        notes = self.inspect()
        if notes is None:
            return "its initramfs cannot be examined"
        if not notes:
            return ""
        note = notes[0]
        if note.code == BOOT_NAME:  # a new image alone would not have the alias either
            return f"{note.message}. {with_initramfs_command(note.advice, image.command).text}"
        return note.message

    def _find_image(self) -> _Image | None:
        """Return the image of initramfs-tools if its multipath hook is installed, or else dracut's if it has the multipath module."""
        if (self._root / _HOOK).exists() and not dracut.replaces_initramfs_tools(self._root):
            command = shell_command("update-initramfs", "-u", *(() if self._is_newest else ("-k", self._release)))
            return _Image(self._root / "boot" / f"initrd.img-{self._release}", self._root / _HOOK, command)
        module = dracut.multipath_module(self._root)
        if module is None:
            return None
        path = max(dracut.image_paths(self._root, self._release), key=_mtime)
        if not _mtime(path):  # it belongs where the running kernel has its image
            running = os.uname().release
            path = Path(str(max(dracut.image_paths(self._root, running), key=_mtime)).replace(running, self._release))
        return _Image(path, module, dracut_command(f"/{path.relative_to(self._root)}", self._release))

    def _stale_notes(self, image: _Image, built: int, *, with_drop_ins: bool, with_main_conf: bool) -> list[Finding]:
        changed = []
        if _mtime(self._paths.wwids) > built and not self._only_unmanaged_lines_changed(built):
            changed.append("allow-list (wwids)")
        # multipathd creates the file without any name when it starts.
        has_new_names = _mtime(self._paths.bindings) > built and parse_bindings(self._paths.read_bindings())
        if has_new_names and not self._only_unmanaged_lines_changed(built):
            changed.append("list of names (bindings)")
        if with_drop_ins and max(map(_mtime, self._drop_ins()), default=0) > built:
            changed.append("configuration (conf.d)")
        if with_main_conf and _mtime(self._paths.main_conf) > built:
            changed.append("multipath.conf")
        if not changed:
            return []
        template = "{image} contains an outdated {files}. Run `{command}`"
        return [finding(INITRAMFS_STALE, template, image=str(image.path), files=" and ".join(changed), command=image.command)]

    def _only_unmanaged_lines_changed(self, built: int) -> bool:
        """Return whether the host keeps its own `find_multipaths`, and the configured LUNs are the same as when the image was built.

        multipathd then adds a line for every volume that a storage plugin attaches, which is no reason to rebuild the image.
        """
        return _mtime(self._paths.conf_dir / MAIN_DROP_IN) <= built and written_choice(self._paths) is False

    def _missing_name_notes(self, image: _Image, built: int) -> list[Finding]:
        """Return a warning for each map name in a `root=` argument that only the omitted drop-ins define."""
        in_image = set(parse_bindings(self._paths.read_bindings()).values())
        if _mtime(self._paths.main_conf) <= built:
            in_image.update(aliases_in(read_or_empty(self._paths.main_conf, "replace")).values())
        texts = [read_or_empty(path, "replace") for path in self._drop_ins()]
        drop_in_only = {name: wwid for text in texts for wwid, name in aliases_in(text).items() if name not in in_image}
        template = "{file} has root=/dev/mapper/{name}, and {image} does not contain that alias of {wwid}"
        return [
            finding(BOOT_NAME, template, file=str(file), name=name, image=str(image.path), wwid=drop_in_only[name])
            for name, file in sorted(root_names(self._root, (*NEXT_BOOT, *LAST_BOOT)).items())
            if name in drop_in_only
        ]

    def _renamed_root_notes(self, image: _Image, built: int, *, with_drop_ins: bool) -> list[Finding]:
        """Return a warning if the root LUN's name has changed in only one of the image and the boot loader.

        The name in the image is known if the host has booted with this image, or if the image is newer than all files that give names.
        """
        wwid = root_wwid(self._root)
        if not wwid:
            return []
        booted = set(root_names(self._root, LAST_BOOT))
        files = [self._paths.main_conf, *(sorted(self._drop_ins()) if with_drop_ins else ())]
        configured = self._configured_names(wwid, files, booted)
        if booted and built < system.booted_at(self._root) * 10**9:
            in_image = booted
        elif max(map(_mtime, (*files, self._paths.bindings))) <= built:
            in_image = configured
        else:
            return []
        wanted = root_names(self._root, NEXT_BOOT)
        if any(refers_to(name, in_image) for name in wanted):
            return []
        template = "{file} has root=/dev/mapper/{name}, and {image}, which `{command}` builds, does not contain that alias of {wwid}"
        return [
            finding(BOOT_NAME, template, file=str(file), name=name, image=str(image.path), command=image.command, wwid=wwid)
            for name, file in sorted(wanted.items())
            if refers_to(name, booted | configured)  # any other name may be the root of another system
        ]

    def _configured_names(self, wwid: str, files: Iterable[Path], booted: Iterable[str]) -> set[str]:
        """Return the names that a LUN can get from these configuration files."""
        if alias := aliases_in(*(read_or_empty(file, "replace") for file in files if file.is_file())).get(wwid):
            return {alias}
        generated = {name for name in booted if name.startswith("mpath")}  # multipathd can generate it without a binding
        return {wwid, parse_bindings(self._paths.read_bindings()).get(wwid, wwid), *generated}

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
