"""A directory that stands in for the kernel's files about disks and their users."""

from pathlib import Path

from apply.health.identify_paths import identify_path
from apply.volumes.direct.scan import DirectDiskScanner
from apply.volumes.inventory.open_files import OpenFileScanner

FC, ISCSI, RAID = "pci0/0000:3b:00.0/host{n}/rport-{n}:0-0", "platform/host{n}/session{n}", "pci0/0000:02:00.0/host0"


class DiskHost:
    """A host whose disk `sdX` has the device number 8:16n, where n is the position of X in the alphabet."""

    def __init__(self, root: Path) -> None:
        self.root, self.now = root, 0.0
        self.open_files = OpenFileScanner(root, lambda: self.now, lambda: 0.0)
        self.scanner = DirectDiskScanner(root, identify_path, self.open_files, sleep=lambda _: None)
        (root / "sys/block").mkdir(parents=True)
        (root / "etc").mkdir()
        self.mount()

    def write(self, name: str, text: str = "") -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def disks(self, names: str, parent: str = FC, wwid: str = "naa.6001", size: int = 2048, serial: str = "S1") -> None:
        for dev in names.split():
            n = ord(dev[-1]) - ord("a")
            device = f"sys/devices/{parent.format(n=n)}/target{n}:0:0/{n}:0:0:1"
            block = f"{device}/block/{dev}"
            files = {f"{device}/wwid": wwid, f"{device}/vpd_pg80": f"\0\0\0\2{serial}", f"{block}/size": str(size)}
            files |= {f"{block}/dev": f"8:{16 * n}", f"{block}/{dev}1/dev": f"8:{16 * n + 1}", f"dev/{dev}": "", f"dev/{dev}1": ""}
            files |= {f"sys/class/fc_host/host{n}/port_name": f"0x21{n}", f"sys/class/fc_remote_ports/rport-{n}:0-0/port_name": f"0x50{n}"}
            for name, text in files.items():
                self.write(name, text)
            (self.root / block / "device").symlink_to("../..")
            (self.root / "sys/block" / dev).symlink_to(self.root / block)

    def add_map(self, paths: str) -> None:
        for name, text in {"dev": "253:0", "dm/name": "pool", "dm/uuid": "mpath-36001"}.items():
            self.write(f"sys/block/dm-0/{name}", text)
        self.write("dev/dm-0")
        for dev in paths.split():
            self.write(f"sys/block/{dev}/holders/dm-0")

    def process(self, pid: int, name: str, *devs: str, cgroup: str = "0::/") -> None:
        self.write(f"proc/{pid}/comm", name)
        self.write(f"proc/{pid}/cgroup", cgroup)
        (self.root / f"proc/{pid}/fd").mkdir()
        for descriptor, dev in enumerate(devs):
            (self.root / f"proc/{pid}/fd/{descriptor}").symlink_to(self.root / "dev" / dev)

    def mount(self, *numbers: str) -> None:
        self.write("proc/self/mountinfo", "".join(f"36 1 {number} / /srv rw - ext4 /dev/root rw\n" for number in numbers))

    def scan(self, **mapped: str) -> list[tuple[str, int, list[str]]]:
        return sorted((disk.dev, disk.paths, list(disk.used_by)) for disk in self.scanner.scan(mapped).disks)
