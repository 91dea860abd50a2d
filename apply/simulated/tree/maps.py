"""The entries of the simulated host's maps, of udev's database, and of the users of maps and disks in /sys, /proc and /etc/pve.

The layout is that of a real host, with two exceptions that avoid the need for privileges. The entries of `dev` are regular files, and
`run/open-counts` contains what `dmsetup info --columns -o major,minor,open` would print.
"""

import hashlib
import json
from collections import Counter
from pathlib import Path

from apply.simulated.conf.model import SimulatedConfig
from apply.simulated.lun_file import LunSpec, Phase
from apply.simulated.maps import SimulatedMap
from apply.simulated.tree.path_devices import REQUEST_KB, device_fault
from apply.simulated.tree.places import HostPlaces, device_place
from apply.simulated.tree.writer import Entries
from apply.simulated.users import GuestSpec, Users

OPEN_COUNTS = "run/open-counts"
_MAJOR = 253
_FIRST_VOLUME_MINOR = 500_000
"""The minor number of the first logical volume. It is above that of any map."""
_FIRST_PID = 1000
_PROXMOX_NODE = "simulated"


class MapLayout:
    """A builder of these entries. `volume_minors` keeps the number of each logical volume stable between builds."""

    def __init__(self, root: Path, places: HostPlaces, volume_minors: dict[str, int]) -> None:
        self._root = root
        self._places = places
        self._volume_minors = volume_minors
        self._entries: Entries = {}
        self._open_counts: Counter[str] = Counter()
        self._mounts: list[str] = []
        self._open_devices: dict[tuple[str, str], list[str]] = {}
        """The devices that each process has open, by program and control group."""
        self._open_images: dict[tuple[str, str], list[tuple[str, int]]] = {}
        """The image files that each process has open, each with the ID of its mount."""
        self._mount_ids: dict[str, int] = {}
        self._proxmox_guests: dict[str, dict[str, object]] = {}

    def add_paths(self, lun: LunSpec, mpath: SimulatedMap | None, config: SimulatedConfig) -> None:
        """Add udev's records of a LUN's paths, and the users of one of the paths."""
        in_map = {path.spec.dev for path in mpath.paths} if mpath else set()
        for path in lun.paths:
            if path.phase is not Phase.SCANNED:
                is_claimed = path.dev in in_map or (mpath is not None and not config.is_blacklisted(lun, path))
                properties = {**_scsi_id(lun), "DM_MULTIPATH_DEVICE_PATH": f"{is_claimed:d}"}
                self._entries[f"run/udev/data/b{path.dev_t}"] = "".join(f"E:{name}={value}\n" for name, value in properties.items())
        if lun.users is not None and lun.users.direct:
            self._add_direct_users(lun, lun.users)

    def add_map(self, mpath: SimulatedMap, users: Users) -> None:
        """Add a map and its users."""
        minor, name = mpath.minor, f"dm-{mpath.minor}"
        self._add_device(minor, mpath.name, f"mpath-{mpath.wwid}")
        self._entries[f"sys/block/{name}/size"] = f"{mpath.sectors}\n"
        holder = self._root / "sys/block" / name
        for path in mpath.paths:
            dev = path.spec.dev
            self._entries[f"{device_place(path.spec, self._places)}/block/{dev}/holders/{name}"] = holder
            self._entries[f"sys/block/{name}/slaves/{dev}"] = Path(f"../../{dev}")
            if device_fault(path.lun, path.spec):
                self._entries[f"sys/block/{name}/queue/max_sectors_kb"] = f"{REQUEST_KB}\n"
        if users.direct:
            return
        if users.process:
            self._open(name, "dd", "/user.slice/user-0.slice/session-1.scope")
        if users.mount:
            self._open_counts[name] += 1
            self._add_mount(f"{_MAJOR}:{minor}", f"dm-{minor}", users.mount)
        for guest in users.guests:
            self._add_guest(guest, name, users)

    def add_namespace(self, dev: str, number: str, users: Users, *, exists: bool = True) -> None:
        """Add the users of a native NVMe namespace and, if it `exists`, its block device. They keep running without it."""
        before = set(self._entries)
        if users.mount:
            self._add_mount(number, dev, users.mount)
        for guest in users.guests:
            self._add_guest(guest, dev, users)
        self._entries |= {f"dev/{dev}": "", f"sys/block/{dev}/dev": f"{number}\n"}
        for name in () if exists else self._entries.keys() - before:
            if name.startswith(f"sys/block/{dev}/"):
                del self._entries[name]

    def _add_direct_users(self, lun: LunSpec, users: Users) -> None:
        path = next((path for path in lun.paths if path.dev == users.direct), None)
        if path is None:
            return
        programs = [("dd", "/user.slice/user-0.slice/session-1.scope")] if users.process else []
        programs += [_guest_process(guest) for guest in users.guests if guest.running and guest.disk == "raw" and guest.type != "ct"]
        for program in programs:
            self._open_devices.setdefault(program, []).append(path.dev)
        if users.mount:
            self._add_mount(path.dev_t, path.dev, users.mount)
        for guest in users.guests:
            if guest.disk == "image":
                self._add_guest(guest, path.dev, users)
        if users.volume_group:
            volume = self._add_volume(users.volume_group, "data", "")
            self._entries[f"{device_place(path, self._places)}/block/{path.dev}/holders/{volume}"] = self._root / "sys/block" / volume

    def _add_mount(self, number: str, dev: str, mount: str) -> None:
        where = mount.replace("\\", "\\134").replace(" ", "\\040")
        self._mount_ids[mount] = 100 + len(self._mounts)
        self._mounts.append(f"{self._mount_ids[mount]} 1 {number} / {where} rw - ext4 /dev/{dev} rw\n")

    def finish(self, *, with_users: bool) -> Entries:
        """Return all entries, in the order in which they are to be written."""
        for pid, ((program, cgroup), devs) in enumerate(self._open_devices.items(), _FIRST_PID):
            self._entries |= {f"proc/{pid}/comm": f"{program}\n", f"proc/{pid}/cgroup": f"0::{cgroup}\n"}
            self._entries |= {f"proc/{pid}/fd/{fd}": self._root / "dev" / dev for fd, dev in enumerate(devs, 3)}
            for fd, (image, mount_id) in enumerate(self._open_images.get((program, cgroup), ()), 3 + len(devs)):
                self._entries[f"proc/{pid}/mountinfo"] = "".join(self._mounts)
                self._entries[f"proc/{pid}/fdinfo/{fd}"] = f"pos:\t0\nflags:\t02140002\nmnt_id:\t{mount_id}\nino:\t{fd}\n"
                self._entries[f"proc/{pid}/fd/{fd}"] = Path(image)
        self._entries["proc/self/mountinfo"] = "".join(self._mounts)
        if not with_users:
            return self._entries
        guests = {"ids": self._proxmox_guests} if self._proxmox_guests else {}
        self._entries["etc/pve/.vmlist"] = json.dumps({"version": 1, **guests})
        self._entries["etc/pve/.members"] = json.dumps({"nodename": _PROXMOX_NODE, "version": 0})
        if self._proxmox_guests:
            self._entries["etc/pve/local"] = Path("nodes", _PROXMOX_NODE)
        counts = {dev.removeprefix("dm-"): count for dev, count in self._open_counts.items() if dev.startswith("dm-")}
        self._entries[OPEN_COUNTS] = "".join(f"{_MAJOR} {minor} {count}\n" for minor, count in counts.items())
        return self._entries

    def _add_guest(self, guest: GuestSpec, dev: str, users: Users) -> None:
        group = users.volume_group
        if guest.disk == "thin":
            data, metadata = (self._add_volume(group, "data", layer, dev) for layer in ("tdata", "tmeta"))
            dev = self._add_volume(group, "data", "tpool", data, metadata)
        if guest.has_active_volume:
            dev = self._add_volume(group, f"{guest.name}-root" if guest.type == "libvirt" else f"vm-{guest.id}-disk-0", "", dev)
        if guest.type != "libvirt":
            kind, directory, key = ("qemu", "qemu-server", "name") if guest.type == "vm" else ("lxc", "lxc", "hostname")
            self._proxmox_guests[str(guest.id)] = {"node": _PROXMOX_NODE, "type": kind, "version": 1}
            name = f"{key}: {guest.name}\n" if guest.name else ""
            self._entries[f"etc/pve/nodes/{_PROXMOX_NODE}/{directory}/{guest.id}.conf"] = f"cores: 2\n{name}memory: 2048\n"
        if not guest.running:
            return
        if guest.disk == "image":
            self._open_image(guest, users.mount)
        elif guest.type != "ct":
            self._open(dev, *_guest_process(guest))
        else:
            self._open_counts[dev] += 1  # mounted in the container's own namespace, so no process has it open

    def _open_image(self, guest: GuestSpec, mount: str) -> None:
        name = f"{guest.name}.qcow2" if guest.type == "libvirt" else f"images/{guest.id}/vm-{guest.id}-disk-0.qcow2"
        process = _guest_process(guest)
        self._open_devices.setdefault(process, [])
        self._open_images.setdefault(process, []).append((f"{mount}/{name}", self._mount_ids[mount]))

    def _add_volume(self, group: str, volume: str, layer: str, *below: str) -> str:
        """Add a logical volume or one of its layers on top of the devices `below`, and return its kernel name."""
        suffix = {"": "", "tpool": "-tpool"}.get(layer, f"_{layer}")
        name = f"{group.replace('-', '--')}-{volume.replace('-', '--')}{suffix}"
        minor = self._volume_minors.setdefault(name, _FIRST_VOLUME_MINOR + len(self._volume_minors))
        self._add_device(minor, name, f"LVM-{_lvm_uuid(group)}{_lvm_uuid(name)}{f'-{layer}' if layer else ''}")
        for lower in below:
            holder = f"sys/block/{lower}/holders/dm-{minor}"
            if holder not in self._entries:
                self._open_counts[lower] += 1
                self._entries[holder] = Path(f"../../dm-{minor}")
                self._entries[f"sys/block/dm-{minor}/slaves/{lower}"] = Path(f"../../{lower}")
        return f"dm-{minor}"

    def _add_device(self, minor: int, name: str, uuid: str) -> None:
        device = f"sys/block/dm-{minor}"
        self._open_counts.setdefault(f"dm-{minor}", 0)
        self._entries |= {f"dev/dm-{minor}": "", f"{device}/dev": f"{_MAJOR}:{minor}\n", f"{device}/dm/name": f"{name}\n"}
        self._entries[f"{device}/dm/uuid"] = f"{uuid}\n"

    def _open(self, dev: str, program: str, cgroup: str) -> None:
        self._open_counts[dev] += 1
        self._open_devices.setdefault((program, cgroup), []).append(dev)


def _scsi_id(lun: LunSpec) -> dict[str, str]:
    """Return the identifiers that udev imports from scsi_id. The first character of a WWID is the type of its designator."""
    kind = lun.wwid[0]
    designator = lun.wwid[1:]
    properties = {"ID_SERIAL": lun.wwid}
    if kind in "0123":
        properties["ID_SERIAL_SHORT"] = designator
    if kind == "3":
        properties["ID_WWN"] = f"0x{designator[:16]}"
        properties["ID_WWN_WITH_EXTENSION"] = f"0x{designator}"
    return properties


def _guest_process(guest: GuestSpec) -> tuple[str, str]:
    """Return the program and the control group of a virtual machine."""
    if guest.type == "vm":
        return "kvm", f"/qemu.slice/{guest.id}.scope"
    unit = f"qemu-{guest.id}-{guest.name}".replace("-", "\\x2d")
    return "qemu-system-x86", f"/machine.slice/machine-{unit}.scope/libvirt/emulator"


def _lvm_uuid(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()[:32]
