"""A mount returns only with everything that it needs: its conditions, the mounts that it requires, and the files that it shows."""

import os
from pathlib import Path

import pytest

from apply.host.kernel.files import read_or_empty
from apply.host.run_command import ProgramOutput
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.features.audit.boot_host import WWID
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE
from tests.agent.features.audit.mount_host import DEAD, WORKING

pytestmark = pytest.mark.anyio

DROP_IN = "etc/systemd/system/srv-data.mount.d/a.conf"
LOOP = "7:0 / /srv/image rw - ext4 /dev/loop0 rw"
OVERLAY_OPTIONS = "lowerdir=/srv/data/l,upperdir=/srv/data/u,workdir=/srv/data/w"


def also_mount(host, line):
    host.change({"proc/self/mountinfo": f"{read_or_empty(host.root / 'proc/self/mountinfo')}\n2 1 {line}"})


async def test_a_condition_is_proven_only_by_a_start_of_the_unit(host):
    host.install({DROP_IN: "[Unit]\nConditionPathExists=/etc/ready"})
    assert await host.faults() == "mount?"
    marks = ("run/systemd/generator", "run/systemd/units/invocation:srv-data.mount")
    host.change(dict.fromkeys(marks, ""))
    for name in marks:
        os.utime(host.root / name, (0, (host.root / name).stat().st_mtime + 5))
    assert await host.faults() == ""


@pytest.mark.parametrize(
    ("option", "other_line", "expected"),
    [
        ("x-systemd.requires-mounts-for=/srv/gone", "LABEL=gone /srv/gone ext4 noauto", "mount!"),
        ("x-systemd.requires-mounts-for=/srv/local", "/dev/sdz1 /srv/local ext4 noauto", ""),
        ("x-systemd.requires-mounts-for=/srv/plain", "", ""),
        ("x-systemd.requires=/srv/plain", "", "mount!"),
        ("x-systemd.requires=/dev/gone", "", "mount!"),
        ("x-systemd.requires=/dev/sdz1", "", ""),
        ("rw", "LABEL=gone /srv ext4 noauto", "mount!"),
    ],
)
async def test_what_a_mount_requires_must_be_able_to_start(host, option, other_line, expected):
    host.change({"etc/fstab": f"{FSTAB_LINE.replace('_netdev', f'_netdev,{option}')}\n{other_line}"})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("/dev/renamed/lv /srv/a ext4 _netdev,nofail", "mount?"),
        ("/dev/renamed/lv /srv/a ext4 _netdev,noauto", ""),
        ("/dev/sdz1 /srv/a ext4 _netdev,nofail", ""),
        ("/dev/rbd/pool/image /srv/a ext4 _netdev,nofail", ""),
        ("LABEL=usb /srv/a ext4 nofail", ""),
        ("LABEL=usb /srv/a ext4 x-systemd.automount", ""),
        ("/dev/shm/a /srv/a none bind", ""),
        ("LABEL=removed /srv/a ext4 defaults", "mount?"),
    ],
)
async def test_an_entry_without_a_source_counts_if_it_may_be_a_lun_or_stops_the_boot(host, line, expected):
    host.change({"etc/fstab": f"{FSTAB_LINE}\n{line}"})
    assert await host.faults() == expected


@pytest.mark.parametrize(
    ("mount", "file", "line", "expected"),
    [
        (LOOP, "/srv/data/image", "", "mount!"),
        (LOOP, "/var/image", "", ""),
        (LOOP, "/srv/data/image", "/srv/data/image /srv/image ext4 loop,_netdev", ""),
        (LOOP, "/srv/data/image", "/srv/data/other /srv/image ext4 loop,_netdev", "mount?"),
        ("253:1 / /srv/image rw - ext4 /dev/dm-1 rw", "/srv/data/image", "/dev/mapper/inner /srv/image ext4 _netdev", "unknown?"),
        (f"0:50 / /srv/all rw - overlay overlay {OVERLAY_OPTIONS}", "", "", "mount!"),
        (f"0:50 / /srv/all rw - overlay overlay {OVERLAY_OPTIONS}", "", f"overlay /srv/all overlay _netdev,{OVERLAY_OPTIONS}", ""),
        (f"0:50 / /srv/data/overlay2/1/merged rw - overlay overlay {OVERLAY_OPTIONS}", "", "", ""),
    ],
)
async def test_loop_mounts_and_overlays_are_followed_to_their_files(host, mount, file, line, expected):
    host.device(1, "inner", "OTHER-1", "loop0")
    host.change({"dev/loop0": "", "sys/block/loop0/loop/backing_file": file, "etc/fstab": f"{FSTAB_LINE}\n{line}"})
    also_mount(host, mount)
    assert await host.faults() == expected


async def test_no_cure_adds_swap_on_iscsi_to_fstab(host):
    host.change({"proc/swaps": "Filename Type\n/srv/data/swap file 1 0 -2"})
    [warning] = [warning for check in (await host.report())["checks"] for warning in check["warnings"]]
    assert warning["cure"].startswith("Move it to a local disk")


@pytest.mark.parametrize(
    ("status", "label", "expected"), [(0, r"my\x20data", ""), (0, "new", "device-name!"), (2, r"my\x20data", "device-name?")]
)
async def test_a_label_must_still_be_on_the_device(host, status, label, expected):
    host.udev("253:0", r"S:disk/by-label/my\x20data")
    host.change({"etc/fstab": r"LABEL=my\040data /srv/data ext4 _netdev", r"dev/disk/by-label/my\x20data": Path("dev/dm-0")})
    host.signature = ProgramOutput(status, f"ID_FS_LABEL_ENC={label}\n", "")
    assert await host.faults() == expected


async def test_the_cure_for_a_new_label_leaves_the_old_link(host):
    host.udev("253:0", "S:disk/by-label/old")
    host.change({"etc/fstab": "LABEL=old /srv/data ext4 _netdev", "dev/disk/by-label/old": Path("dev/dm-0")})
    host.signature = ProgramOutput(0, "ID_FS_LABEL_ENC=new\n", "")
    [cure] = [layer["cure"] for stack in (await host.report())["layers"] for layer in stack["layers"] if layer["result"] != "returns"]
    assert cure.startswith("Use /dev/disk/by-id/dm-uuid-mpath-") and "udevadm" not in cure


async def test_nonsense_from_blkid_is_no_other_uuid(host):
    host.use("dm-0", FSTAB_LINE.replace("/dev/mapper/data", "UUID=u1"))
    host.signature = ProgramOutput(0, "nonsense\n", "")
    assert "device-name? the answer of blkid is not understood" in await host.reasons()


BLOCKED_PATH = {"id": "fc:1>a", "class": "active", "dev_state": "blocked"}
BLOCKED = Cell(MULTIPATH_MAP, WWID, "healthy", (), {**WORKING.detail, "path_list": [BLOCKED_PATH]})


@pytest.mark.parametrize("cell", [DEAD, BLOCKED], ids=["no path", "a blocked path"])
async def test_no_program_opens_a_lun_that_may_not_answer(host, cell):
    host.use("dm-0", FSTAB_LINE.replace("/dev/mapper/data", "UUID=u1"))
    host.cells["n1"] = [cell]
    assert "device-name? the device is not read" in await host.reasons()
    assert "blkid" not in host.started
