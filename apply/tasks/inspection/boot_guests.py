"""The disks of the Proxmox VE and libvirt guests that start when the host boots."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from apply.syntax.storage_cfg import ProxmoxStorage, lun_link, read_storage_cfg
from apply.tasks.inspection.boot_files import Reference, words_of

PROXMOX_LINE = r"^(\[|(onboot|(ide|sata|scsi|virtio|efidisk|tpmstate|mp|dev)[0-9]+|rootfs) *:)"
"""The lines of a guest's configuration that `proxmox_boot_disks` needs. They contain no secrets."""
_GUEST_LINE = re.compile(r"/local/(qemu-server|lxc)/([0-9]+)\.conf:(.*)")


def libvirt_boot_disks(references: Sequence[Reference], root: Path) -> list[Reference]:
    """Return the references of the domains with autostart. This call blocks."""
    links = root.glob("etc/libvirt/*/autostart/*.xml")
    guests = {f"libvirt guest {link.stem}" for link in links if link.parts[-3] != "storage"}
    return [entry for entry in references if entry.guest in guests]


def proxmox_boot_disks(lines: str, storage_cfg: str) -> list[Reference]:
    """Return the disks of this node's guests with `onboot`. `lines` is the output of grep for `PROXMOX_LINE`, with file names."""
    storages = {storage.id: storage for storage in read_storage_cfg(storage_cfg).storages}
    settings: dict[str, dict[str, str]] = defaultdict(dict)
    ended = set()
    for directory, number, line in _GUEST_LINE.findall(lines):
        guest = f"{'container' if directory == 'lxc' else 'VM'} {number}"
        if line.startswith("["):  # snapshots and pending changes follow
            ended.add(guest)
        elif guest not in ended:
            key, _, value = line.partition(":")
            settings[guest][key.strip()] = value.strip()
    references = []
    for guest, values in settings.items():
        if values.get("onboot", "").lower() in ("1", "on", "yes", "true"):
            references += [Reference(device, guest, guest=guest) for value in values.values() for device in _devices(value, storages)]
    return references


def _devices(value: str, storages: Mapping[str, ProxmoxStorage]) -> Iterator[str]:
    for word in words_of(value):
        name, _, volume = word.partition(":")
        storage = storages.get(name)
        if word.startswith("/dev/"):
            yield word
        elif link := lun_link(word):
            yield f"/dev/disk/by-id/{link}"
        elif storage is not None and storage.vgname:
            yield f"/dev/{storage.vgname}/{volume}"
        elif storage is not None and storage.type == "zfspool":
            yield f"/dev/zvol/{storage.pool}/{volume}"
