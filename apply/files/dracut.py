"""The initramfs image that dracut builds for a kernel, and whether it contains dracut's multipath module.

By default, dracut includes the module only if the host needs a multipath map to boot. The module copies `/etc/multipath.conf`, the
allow-list and the drop-ins. The image is never unpacked: its content is inferred from dracut's configuration and the mounts.
"""

import re
from pathlib import Path

from apply.files.host_paths import read_or_empty
from apply.files.root_device import boots_from_map

_ASSIGNMENT = re.compile(r"""^[ \t]*(hostonly|(?:force_add_|add_|omit_)?dracutmodules)(\+?)=("[^"]*"|'[^']*'|\S*)""", re.MULTILINE)


def replaces_initramfs_tools(root: Path) -> bool:
    """Return whether a Debian host has switched to dracut. It can keep mkinitramfs and the hook of multipath-tools-boot."""
    return (root / "etc/kernel/postinst.d/dracut").exists() and not (root / "usr/sbin/update-initramfs").exists()


def multipath_module(root: Path) -> Path | None:
    """Return the script of dracut's multipath module if this host's images include it. Its number differs between releases."""
    script = min((root / "usr/lib/dracut/modules.d").glob("[0-9][0-9]multipath/module-setup.sh"), default=None)
    if script is None:
        return None
    settings = _read_settings(root)
    listed = {name for name, words in settings.items() if "multipath" in words}
    if "force_add_dracutmodules" in listed:
        return script
    if "omit_dracutmodules" in listed:
        return None
    return script if listed or settings.get("hostonly") == ["no"] or boots_from_map(root) else None


def image_paths(root: Path, release: str) -> list[Path]:
    """Return the places where distributions put dracut's image of a kernel. Names that another generator may own are omitted."""
    names = [f"boot/initramfs-{release}.img", f"boot/initrd-{release}"]
    if machine_id := read_or_empty(root / "etc/machine-id").strip():
        names += [f"{partition}/{machine_id}/{release}/initrd" for partition in ("efi", "boot", "boot/efi")]
    if replaces_initramfs_tools(root) or not (root / "usr/sbin/mkinitramfs").exists():
        names.append(f"boot/initrd.img-{release}")
    arch_package = read_or_empty(root / "usr/lib/modules" / release / "pkgbase").strip()
    if arch_package and not (root / "usr/bin/mkinitcpio").exists():
        names.append(f"boot/initramfs-{arch_package}.img")
    return [root / name for name in names]


def _read_settings(root: Path) -> dict[str, list[str]]:
    """Return the words of the relevant settings. A drop-in in /etc replaces the distribution's file of the same name."""
    drop_ins = {path.name: path for base in ("usr/lib/dracut", "etc") for path in (root / base / "dracut.conf.d").glob("*.conf")}
    settings: dict[str, list[str]] = {}
    for path in (root / "etc/dracut.conf", *(drop_ins[name] for name in sorted(drop_ins))):
        for name, appends, value in _ASSIGNMENT.findall(read_or_empty(path)):
            settings[name] = [*(settings.get(name, ()) if appends else ()), *value.strip("\"'").split()]
    return settings
