"""The disks of the Proxmox VE and libvirt guests that start when the host boots, or are running."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

from apply.host.kernel.files import KernelFiles
from apply.syntax.storage_cfg import ProxmoxStorage, lun_link, read_storage_cfg
from apply.tasks.inspection.boot_files import Reference, words_of
from apply.volumes.inventory.processes import libvirt_pids

PROXMOX_LINE = r"^(\[|(onboot|(ide|sata|scsi|virtio|efidisk|tpmstate|mp|dev)[0-9]+|rootfs) *:)"
"""The lines of a guest's configuration that `proxmox_boot_disks` needs. They contain no secrets."""
_GUEST_LINE = re.compile(r"/local/(qemu-server|lxc)/([0-9]+)\.conf:(.*)")


def running_guests(root: Path) -> frozenset[str]:
    """Return the virtual machines that have a pid file, named as in a `Reference`. This call blocks."""
    of_libvirt = (f"libvirt guest {name}" for name in libvirt_pids(KernelFiles(root)))
    return frozenset({*of_libvirt, *(f"VM {file.stem}" for file in root.glob("run/qemu-server/*.pid"))})


def libvirt_boot_disks(references: Sequence[Reference], root: Path, running: Collection[str] = ()) -> list[Reference]:
    """Return the references of the domains with autostart, and as `on_demand` those of the other `running` ones. This call blocks."""
    links = root.glob("etc/libvirt/*/autostart/*.xml")
    guests = {f"libvirt guest {link.stem}" for link in links if link.parts[-3] != "storage"}
    return [entry._replace(on_demand=entry.guest not in guests) for entry in references if entry.guest in guests or entry.guest in running]


def further_libvirt_disks(stored: Sequence[Reference], running: Sequence[Reference], root: Path) -> list[Reference]:
    """Return the disks that the `running` domains have beyond the `stored` ones. This call blocks.

    A domain without any file is transient: the program that has started it, such as a cluster manager, also has its configuration.
    """
    named = {(disk.guest, disk.device) for disk in stored}
    files = (*root.glob("etc/libvirt/qemu/*.xml"), *root.glob("etc/libvirt/qemu/autostart/*.xml"))
    persistent = {f"libvirt guest {file.stem}" for file in files}
    further = (disk for disk in running if (disk.guest, disk.device) not in named)
    return [disk._replace(on_demand=True, is_unsaved=disk.guest in persistent) for disk in further]


def proxmox_boot_disks(lines: str, storage_cfg: str, running: Collection[str] = ()) -> list[Reference]:
    """Return the disks of this node's guests with `onboot`, and as `on_demand` those of the other `running` ones.

    `lines` is the output of grep for `PROXMOX_LINE`, with file names.
    """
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
        starts = values.get("onboot", "").lower() in ("1", "on", "yes", "true")
        if starts or guest in running:
            disks = (disk for value in values.values() for disk in _disks(value, storages))
            references += [disk._replace(text=guest, guest=guest, on_demand=not starts) for disk in disks]
    return references


def _disks(value: str, storages: Mapping[str, ProxmoxStorage]) -> Iterator[Reference]:
    for word in words_of(value):
        name, _, volume = word.partition(":")
        storage = storages.get(name)
        if word.startswith("/dev/"):
            yield Reference(word, "")
        elif device := _device_of(word, volume, storage):
            # A storage activates its base first.
            base = storages.get(storage.base.partition(":")[0], storage) if storage is not None else None
            yield Reference(device, "", storage=name, target=_target_of(base) if base is not None else "")


def _target_of(storage: ProxmoxStorage) -> str:
    return (storage.target if storage.type == "iscsi" else storage.subsysnqn).lower()


def _device_of(word: str, volume: str, storage: ProxmoxStorage | None) -> str:
    if link := lun_link(word):
        return f"/dev/disk/by-id/{link}"
    if storage is not None and storage.vgname:
        return f"/dev/{storage.vgname}/{volume}"
    return f"/dev/zvol/{storage.pool}/{volume}" if storage is not None and storage.type == "zfspool" else ""
