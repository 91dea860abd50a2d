"""The part of the inventory that visits every process, which is expensive: open files, and mounts in other namespaces.

It avoids /proc files that need access to a process's memory, such as `cmdline`, and follows no link to a regular file. Both can hang.
"""

import errno
import html
import os
import re
import stat
from collections.abc import Collection, Iterator
from functools import cached_property

from apply.cells.guests import Guest, GuestType
from apply.host.kernel.files import KernelFiles
from apply.host.kernel.mounts import Mount, parse_mounts
from apply.host.unit_escapes import unescape
from apply.volumes.inventory.model import Process

_UDEV_GROUP = "sys/fs/cgroup/system.slice/systemd-udevd.service"
LIBVIRT_STATE = "run/libvirt/qemu"
_SCSI_GENERIC_MAJOR = 21
_NO_DISKS = ("null", "pts/", "shm/", "hugepages/", "mqueue/")
_NO_IMAGES = ("/dev/", "/proc/", "/sys/", "/memfd:")
_GUEST_GROUP = re.compile(
    r"/(?:lxc/(?P<container>[0-9]{1,9})"
    r"|(?P<vm>[0-9]{1,9})\.scope"
    r"|(?:machine-)?(?P<machine>(?:qemu|lxc)-[0-9]+-(?P<domain>[^/\n]+))\.(?:scope|libvirt-qemu|libvirt-lxc))(?=/|$)",
    re.MULTILINE,
)
"""A guest's control group, at any depth and in any hierarchy. Of nested guests, the first match is the one that this host runs."""


class Processes:
    """The processes of one host. Each fact is read on first use."""

    def __init__(self, files: KernelFiles) -> None:
        self._files = files
        self._names = KernelFiles(files.root)
        """For files that only describe a process. If they are unreadable, the process still counts as a user."""
        self._described: dict[str, Process] = {}
        self._paths_by_pid: dict[str, dict[str, str]] = {}
        """The open files outside /dev, by descriptor. The search for open devices collects them."""
        self._tables_by_pid: dict[str, str] = {}
        """The text of each process's mountinfo. The search for mounts collects it."""

    def openers(self, number: str) -> list[Process]:
        """Return the processes that have this block device open, or its generic SCSI device."""
        found = (self._describe(pid) for pid in sorted(self._pids_by_device.get(number, ())))
        # A probe such as blkid can end between the scan and the reading of its name. Without a name, it would count as a guest.
        return [process for process in found if process.name or not self._has_ended(process.pid)]

    @property
    def open_devices(self) -> Collection[str]:
        """The numbers of the block devices that any process has open."""
        return self._pids_by_device.keys()

    def file_users(self, places: Collection[str]) -> dict[str, set[Process]]:
        """Return the processes with open files below these mount points, by the innermost mount point."""
        users: dict[str, set[Process]] = {}
        innermost_first = sorted(places, reverse=True)
        for pid in self._pids if places else ():
            for _, target in self._open_files(pid):
                if where := next((where for where in innermost_first if target.startswith(f"{where}/")), ""):
                    users.setdefault(where, set()).add(self._describe(pid))
        return users

    def files_of_virtual_machines(self) -> Iterator[tuple[Process, dict[str, str]]]:
        """Yield each QEMU process with the paths of its open files, by descriptor."""
        self._pids_by_device  # noqa: B018 (collects the paths)
        for pid, paths in self._paths_by_pid.items():
            # The name alone rules out most processes, which saves reading their control groups.
            if self._names.text(f"proc/{pid}/comm").startswith(("kvm", "qemu")):
                process = self._describe(pid)
                if not process.in_container:
                    yield process, paths

    def mount_table(self, pid: int) -> str:
        """Return the text of a process's mountinfo, or an empty string."""
        self._mounts_by_pid  # noqa: B018 (collects the tables)
        return self._tables_by_pid.get(str(pid), "")

    def open_paths(self, pid: str) -> dict[str, str]:
        """Return the paths that one process has open, by descriptor. No other process is visited."""
        paths = {}
        for link, target in self._open_files(pid):
            if target.startswith("/"):
                paths[link.rpartition("/")[2]] = "/" + target.removeprefix(self._files.prefix).lstrip("/")
        return paths

    def mounters(self, number: str) -> list[Process]:
        """Return one process of each mount namespace in which this block device is mounted."""
        return [self._describe(pid) for pid, mounts in self._mounts_by_pid.items() if any(mount.number == number for mount in mounts)]

    @cached_property
    def mounted(self) -> frozenset[str]:
        """The numbers of the devices that are mounted in the namespace of any process."""
        return frozenset(self.mount_types)

    @cached_property
    def mount_types(self) -> dict[str, str]:
        """The file system type of each device in `mounted`."""
        return {mount.number: mount.kind for mount in self.mounts}

    @cached_property
    def mounts(self) -> set[Mount]:
        """The mounts in the namespaces of all processes."""
        return set[Mount]().union(*self._mounts_by_pid.values())

    @cached_property
    def _mounts_by_pid(self) -> dict[str, list[Mount]]:
        """The mount table of one process from each group of processes that see the same mounts."""
        mounts = {}
        tables: dict[tuple[str, ...], str] = {}
        for pid in self._pids:
            try:
                # A process sees only the mounts below its root directory.
                view = tuple(self._link(f"proc/{pid}/{name}") for name in ("ns/mnt", "root"))
            except OSError:
                view = (pid,)
            if view not in tables and (table := self._files.text(f"proc/{pid}/mountinfo")):
                tables[view] = table
                mounts[pid] = list(parse_mounts(table))
            self._tables_by_pid[pid] = tables.get(view, "")
        return mounts

    @cached_property
    def _pids(self) -> list[str]:
        return [name for name in self._files.names("proc", required=True) if name.isdecimal()]

    @cached_property
    def _pids_by_device(self) -> dict[str, set[str]]:
        pids: dict[str, set[str]] = {}
        directory = f"{self._files.prefix}dev/"
        # Kubernetes and LXC mount single device nodes elsewhere, and a chroot mounts all of /dev.
        elsewhere = {mount.where: mount.inside.lstrip("/") for mount in self.mounts if mount.kind == "devtmpfs"}
        for pid in self._pids:
            for link, target in self._open_files(pid):
                parent, _, name = target.rpartition("/")
                node = elsewhere.get(target) or (name if parent in elsewhere else target.removeprefix(directory))
                if node == target and target.startswith("/") and not target.startswith(_NO_IMAGES):
                    self._paths_by_pid.setdefault(pid, {})[link.rpartition("/")[2]] = target
                if node == target or node.startswith(_NO_DISKS):
                    continue
                try:
                    status = os.stat(self._files.prefix + link)  # noqa: PTH116
                except OSError as error:
                    self._files.record(f"proc/{pid}/fd", error)
                    continue
                if number := self._device_number(node, status):
                    pids.setdefault(number, set()).add(pid)
        return pids

    def _open_files(self, pid: str) -> Iterator[tuple[str, str]]:
        """Yield the link and the target of each file descriptor."""
        directory = f"proc/{pid}/fd"
        for descriptor in self._files.names(directory):
            link = f"{directory}/{descriptor}"
            try:
                yield link, self._link(link)
            except OSError as error:
                if error.errno != errno.ENAMETOOLONG:  # such a file is not in /dev
                    self._files.record(directory, error)

    def _link(self, path: str) -> str:
        return os.readlink(self._files.prefix + path)  # noqa: PTH115

    def _device_number(self, node: str, status: os.stat_result) -> str:
        """Return the number of the block device behind an entry of /dev, or an empty string."""
        files, number = self._files, f"{os.major(status.st_rdev)}:{os.minor(status.st_rdev)}"
        if stat.S_ISBLK(status.st_mode):
            return number
        if stat.S_ISCHR(status.st_mode):
            is_generic = os.major(status.st_rdev) == _SCSI_GENERIC_MAJOR or node.startswith("bsg/")
            return self._disk_of(f"sys/dev/char/{number}") if is_generic else ""
        # A simulated host cannot create device nodes, so the name of a regular file identifies the device.
        if node.startswith(("sg", "bsg/")):
            return self._disk_of(f"sys/class/{node}" if "/" in node else f"sys/class/scsi_generic/{node}")
        return files.text(f"sys/block/{node}/dev") or files.text(f"sys/block/{node.rstrip('0123456789')}/{node}/dev")

    def _disk_of(self, generic: str) -> str:
        disks = self._files.names(f"{generic}/device/block")
        return self._files.text(f"sys/block/{disks[0]}/dev") if disks else ""

    def _has_ended(self, pid: int) -> bool:
        """Return whether a process is known to be gone. Any other error leaves that open."""
        try:
            (self._files.root / f"proc/{pid}").lstat()
        except OSError as error:
            return error.errno in (errno.ENOENT, errno.ESRCH)
        return False

    def _describe(self, pid: str) -> Process:
        if pid not in self._described:
            name = self._names.text(f"proc/{pid}/comm")
            scope, guest = _scope_and_guest(name, self._names.text(f"proc/{pid}/cgroup"))
            if domain := self._libvirt_domains.get(pid):
                guest = Guest(GuestType.LIBVIRT.value, name=domain)
            is_agent = int(pid) == os.getpid() and (self._files.root / "proc/self").is_symlink()
            self._described[pid] = Process(int(pid), name, scope, guest, is_agent, pid in self._udev_pids)
        return self._described[pid]

    @cached_property
    def _libvirt_domains(self) -> dict[str, str]:
        """The names that virsh uses, by process ID. The name in a scope is shortened, and lacks characters such as `_`."""
        return {pid: name for name, pid in libvirt_pids(self._names).items()}

    @cached_property
    def _udev_pids(self) -> set[str]:
        return {pid for group in (_UDEV_GROUP, f"{_UDEV_GROUP}/udev") for pid in self._names.text(f"{group}/cgroup.procs").split()}


def libvirt_pids(files: KernelFiles) -> dict[str, str]:
    """Return the process ID of each started domain, by the name that virsh uses. libvirt escapes a pid file's name as for XML."""
    names = (name for name in files.names(LIBVIRT_STATE) if name.endswith(".pid") and name != "driver.pid")
    return {html.unescape(name.removesuffix(".pid")): files.text(f"{LIBVIRT_STATE}/{name}") for name in names}


def _scope_and_guest(program: str, cgroups: str) -> tuple[str, Guest | None]:
    """Return the scope and the guest of a process, given the content of its `cgroup` file."""
    cgroups = unescape(cgroups)
    if match := _GUEST_GROUP.search(cgroups):
        if match["container"]:
            return f"lxc-{match['container']}", Guest(GuestType.CONTAINER.value, int(match["container"]))
        if match["machine"]:
            return f"machine-{match['machine']}", Guest(GuestType.LIBVIRT.value, name=match["domain"])
        if program.startswith(("kvm", "qemu")) or "/qemu.slice/" in cgroups:  # the slice also has helpers, such as swtpm
            return match["vm"], Guest(GuestType.VM.value, int(match["vm"]))
    for unit in reversed(cgroups.rpartition("\n")[2].split("/")):
        if unit.endswith(".scope") and not unit.startswith("session-"):
            return unit.removesuffix(".scope"), None
    return "", None
