"""The setup that makes a guest resemble a large virtualisation host. The guest must have booted without multipathd.

    large_host.py luns COUNT PATHS     create the LUNs, each with a volume group of two volumes, and put them on the allow-list
    large_host.py users OTHERS FILES   once the maps exist, start one "kvm" per volume and OTHERS other processes, each with FILES files

Starting a program in a guest is slow. `san`, LVM's commands and all of udev's rules would start thousands, and take many minutes.
"""

import os
import struct
import subprocess
import sys
import time
import zlib
from pathlib import Path

MIB = 1 << 20
LUN_BYTES = 64 * MIB
TARGET = Path("/sys/kernel/config/target")
_METADATA_START, _SECTOR = 4096, 512
_KEPT_RULES = ("50-udev-default", "55-dm", "56-lvm", "60-persistent-storage", "60-persistent-storage-dm", "95-dm-notify")
_CLAIM_RULE = 'KERNEL=="sd*", ENV{DM_MULTIPATH_DEVICE_PATH}="1", ENV{ID_FS_TYPE}="mpath_member", ENV{SYSTEMD_READY}="0"\n'


def physical_volume(lun: int) -> bytes:
    """Return the beginning of a LUN with the volume group `vgLUN`: LVM's label, the header of its metadata area, and the metadata."""
    volumes = "".join(
        f'vm-{100 + 2 * lun + index}-disk-0 {{\nid = "{lun:031}{index}"\nstatus = ["READ", "WRITE", "VISIBLE"]\nsegment_count = 1\n'
        f'segment1 {{\nstart_extent = 0\nextent_count = 1\ntype = "striped"\nstripe_count = 1\nstripes = ["pv0", {index}]\n}}\n}}\n'
        for index in range(2)
    )
    text = (
        f'vg{lun} {{\nid = "{lun:031}g"\nseqno = 1\nformat = "lvm2"\nstatus = ["RESIZEABLE", "READ", "WRITE"]\n'
        'flags = ["NOAUTOACTIVATE"]\nextent_size = 8192\nmax_lv = 0\nmax_pv = 0\n'
        f'physical_volumes {{\npv0 {{\nid = "{lun:031}p"\nstatus = ["ALLOCATABLE"]\ndev_size = {LUN_BYTES // _SECTOR}\n'
        f"pe_start = {MIB // _SECTOR}\npe_count = 15\n}}\n}}\nlogical_volumes {{\n{volumes}}}\n}}\n"
        'contents = "Text Format Volume Group"\nversion = 1\n\0'
    ).encode()
    area = (_METADATA_START, MIB - _METADATA_START)
    label = struct.pack("<I8s32s9QII", 32, b"LVM2 001", f"{lun:031}p".encode(), LUN_BYTES, MIB, 0, 0, 0, *area, 0, 0, 2, 1)
    label = label.ljust(_SECTOR - 20, b"\0")
    header = struct.pack("<16sI4QI", b" LVM2 x[5A%r0N*>", 1, *area, _SECTOR, len(text), _checksum(text)).ljust(_SECTOR - 4, b"\0")
    start = bytes(_SECTOR) + struct.pack("<8sQI", b"LABELONE", 1, _checksum(label)) + label
    return start.ljust(_METADATA_START, b"\0") + struct.pack("<I", _checksum(header)) + header + text


def _checksum(data: bytes) -> int:
    """Return LVM's CRC-32, which has its own initial value and no inversions."""
    return zlib.crc32(data, 0xF597A6CF ^ 0xFFFFFFFF) ^ 0xFFFFFFFF


def _shell(line: str) -> None:
    subprocess.run(["sh", "-ec", line], check=True)


def create_luns(count: int, paths: int) -> None:
    """Create the LUNs on the kernel's SCSI target, with the WWIDs that `san` gives them."""
    for rules in Path("/lib/udev/rules.d").glob("*.rules"):
        if rules.stem not in _KEPT_RULES:
            Path("/etc/udev/rules.d", rules.name).symlink_to("/dev/null")
    Path("/etc/udev/rules.d/99-paths.rules").write_text(_CLAIM_RULE)
    _shell("udevadm control --reload; modprobe -a target_core_file tcm_loop; mount -t configfs none /sys/kernel/config")
    ports = [TARGET / f"loopback/naa.600140500000000{port}/tpgt_1" for port in range(paths)]
    for number, port in enumerate(ports):
        port.mkdir(parents=True)
        (port / "nexus").write_text(f"naa.500140500000000{number}")
    for lun in range(1, count + 1):
        with Path(f"/run/lun{lun}.raw").open("wb") as disk:
            disk.write(physical_volume(lun))
            disk.truncate(LUN_BYTES)
        backend = TARGET / f"core/fileio_0/lun{lun}"
        backend.mkdir(parents=True)
        (backend / "control").write_text(f"fd_dev_name={disk.name},fd_dev_size={LUN_BYTES}")
        (backend / "wwn/vpd_unit_serial").write_text(f"{lun:08x}-0000-4000-8000-000000000000")
        (backend / "enable").write_text("1")
        for port in ports:
            (port / f"lun/lun_{lun}").mkdir()
            (port / f"lun/lun_{lun}/backend").symlink_to(backend)
    Path("/etc/multipath/wwids").write_text("".join(f"/36001405{lun:08x}00004000800000000/\n" for lun in range(1, count + 1)))
    while len(list(Path("/sys/block").glob("sd*"))) < count * paths:
        time.sleep(0.2)
    # A real host is not its own array, and the agent would read the exports.
    _shell("umount /sys/kernel/config; udevadm settle --timeout=900")


def start_users(others: int, files: int) -> None:
    """Activate the volumes, and start the processes. Each "kvm" is in the control group of a Proxmox VE guest."""
    _shell("udevadm settle --timeout=900; vgchange -qq -ay; udevadm settle --timeout=900; mount -t cgroup2 none /sys/fs/cgroup")
    Path("/usr/local/bin/kvm").symlink_to("/bin/sleep")
    inherited = [os.open("/etc/passwd", os.O_RDONLY) for _ in range(files - 3)]

    def start(program: str, stdin: Path) -> int:
        with stdin.open("rb") as file:
            silent = subprocess.DEVNULL
            return subprocess.Popen([program, "infinity"], stdin=file, stdout=silent, stderr=silent, pass_fds=inherited).pid

    for volume in Path("/dev").glob("vg[0-9]*/vm-*"):
        group = Path(f"/sys/fs/cgroup/qemu.slice/{volume.name.split('-')[1]}.scope")
        group.mkdir(parents=True)
        (group / "cgroup.procs").write_text(str(start("/usr/local/bin/kvm", volume)))
    for _ in range(others):
        start("/bin/sleep", Path(os.devnull))


if __name__ == "__main__":
    {"luns": create_luns, "users": start_users}[sys.argv[1]](*map(int, sys.argv[2:]))
