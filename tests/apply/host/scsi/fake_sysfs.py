"""A sysfs tree with disks in a temporary directory, and the VPD pages for them."""

import shutil
from pathlib import Path

NAA = bytes.fromhex("60014050000000000000000000000001")
WWID = f"3{NAA.hex()}"


def designator(kind: int, body: bytes, *, association: int = 0, binary: bool = True) -> bytes:
    return bytes([1 if binary else 2, association << 4 | kind, 0, len(body)]) + body


def page(*designators: bytes, first_byte: int = 0) -> bytes:
    body = b"".join(designators)
    return bytes([first_byte, 0x83]) + len(body).to_bytes(2, "big") + body


class FakeSysfs:
    def __init__(self, root: Path) -> None:
        self.root = root
        (root / "sys/block").mkdir(parents=True)

    def write(self, directory: str | Path, **attributes: str) -> Path:
        path = self.root / "sys" / directory
        path.mkdir(parents=True, exist_ok=True)
        for name, value in attributes.items():
            (path / name).write_text(f"{value}\n" if value else "")
        return path

    def add_host(self, number: int, bus: str = "platform") -> Path:
        host = self.write(f"devices/{bus}/host{number}/scsi_host/host{number}", scan="")
        (self.write("class/scsi_host") / host.name).symlink_to(host)
        return host

    def add_disk(self, name: str, host: int, naa: bytes = NAA) -> Path:
        """Add an iSCSI disk of 64 MiB with the device number `8:<host>`, and return its directory."""
        self.write(f"class/iscsi_session/session{host}", targetname="iqn.2001-05.com.example:a", tpgt=str(host), state="LOGGED_IN")
        return self.add_disk_at(name, f"platform/host{host}/session{host}/target{host}:0:0/{host}:0:0:1", host, naa)

    def add_disk_at(self, name: str, place: str, minor: int = 0, naa: bytes = NAA) -> Path:
        """Add a disk of 64 MiB whose device is at `place` in the device tree, and return its directory."""
        device = self.write(f"devices/{place}", vendor="LIO-ORG ", model="disk  ", state="running", rescan="", delete="")
        (device / "vpd_pg83").write_bytes(page(designator(3, naa)))
        disk = self.write(device / "block" / name, size="131072", dev=f"8:{minor}")
        (disk / "holders").mkdir()
        (disk / "device").symlink_to(device)
        link = self.root / "sys/block/new"  # created while a predecessor exists, so that it gets another inode
        link.symlink_to(disk)
        link.rename(link.with_name(name))
        return disk

    def remove_disk(self, name: str) -> None:
        link = self.root / "sys/block" / name
        shutil.rmtree((link / "device").resolve())
        link.unlink()

    def set_udev_wwid(self, number: str, wwid: str) -> None:
        database = self.root / "run/udev/data"
        database.mkdir(parents=True, exist_ok=True)
        (database / f"b{number}").write_text(f"E:ID_SERIAL={wwid}\n")
