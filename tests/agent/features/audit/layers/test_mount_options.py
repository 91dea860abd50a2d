"""An option of an entry needs evidence, and the usual ones have it without a mount."""

import os
import time

import pytest

from apply.volumes.boot.mount_options import unproven_options
from tests.agent.features.audit.layers.layer_host import FSTAB_LINE

XFS = "rw,attr2,inode64,allocsize=65536k,logbufs=8,logbsize=256k,usrquota,prjquota"
BTRFS = "rw,compress=zstd:3,space_cache=v2,subvolid=256,subvol=/@data"


@pytest.mark.parametrize(
    ("kind", "shown", "usual", "doubtful"),
    [
        ("ext4", "rw", "defaults,noatime,nofail,_netdev,x-systemd.after=a,X-mount.mkdir,comment=a", "noatme,_netde,X-mount.subdir=a"),
        ("ext4", "rw", "acl,user_xattr,barrier=1,data=ordered,commit=5,errors=remount-ro,delalloc", "noacl,errors=remount,commit=x"),
        ("ext4", "rw,data=journal", "data=journal", "delalloc,prjquota"),
        ("ext4", 'rw,context="a:b:s0:c1,c2"', 'context="a:b:s0:c1,c2"', "inode64"),
        ("xfs", XFS, "allocsize=64m,logbsize=262144,uquota,pquota,nodiscard", "nobarrier,gquota,logbufs=9,logbsize=3k,acl"),
        ("btrfs", BTRFS, "compress=zstd,subvol=@data,space_cache=v2,datacow,commit=30", "subvol=@dat,compress=zst,subvolid=257"),
        ("gfs2", "rw,lockproto=lock_dlm", "lockproto=lock_dlm,quota=off,data=ordered,barrier,noacl", "locktable=a:b,quota=yes"),
        ("ocfs2", "rw,heartbeat=local", "heartbeat=local,nointr,barrier=1,coherency=full,commit=5", "heartbeat=global,datavolume"),
        ("vfat", "rw,utf8", "utf8,noexec", "discard"),
        ("xfs", "rw", "bind,anything", ""),
    ],
)
def test_the_usual_options_are_known(kind, shown, usual, doubtful):
    assert ",".join(unproven_options(f"{usual},{doubtful}", kind, shown)) == doubtful


def use_options(host, options, place="/srv/data"):
    host.use("dm-0", FSTAB_LINE.replace("_netdev", f"_netdev,{options}").replace("/srv/data", place), place)


def mark(host, *names, seconds):
    host.change(dict.fromkeys(names, ""))
    for name in names:
        os.utime(host.root / name, (0, time.time() + seconds))


@pytest.mark.anyio
async def test_editing_another_line_casts_no_doubt_on_a_usual_entry(host):
    use_options(host, "noatime,acl,data=ordered")
    host.change({"etc/fstab": (host.root / "etc/fstab").read_text() + "/dev/sdz1 /srv/local ext4 noatme,nofail"})
    assert await host.faults() == ""
    host.mount({})
    assert await host.faults() == ""


@pytest.mark.anyio
@pytest.mark.parametrize(("directory", "expected"), [("data", ""), ("/data/", ""), ("dat", "mount?")])
async def test_the_running_mount_shows_its_subdirectory(host, directory, expected):
    use_options(host, f"X-mount.subdir={directory}")
    host.change({"proc/self/mountinfo": (host.root / "proc/self/mountinfo").read_text().replace(" / /srv/data", " /data /srv/data")})
    assert await host.faults() == expected


@pytest.mark.anyio
async def test_a_file_system_without_a_journal_refuses_its_options(host):
    use_options(host, "data=ordered")
    host.change({"sys/fs/ext4/dm-0/journal_task": "<none>"})
    assert await host.faults() == "mount?"


@pytest.mark.anyio
@pytest.mark.parametrize(("place", "unit"), [("/srv/data", "srv-data.mount"), ("/", "systemd-remount-fs.service")])
async def test_another_option_needs_a_mount_since_the_edit(host, place, unit):
    use_options(host, "key=secret", place)
    marks = ("run/systemd/generator", f"run/systemd/units/invocation:{unit}")
    mark(host, *marks, seconds=-5)
    reasons = await host.reasons()
    assert reasons.startswith("mount?") and "secret" not in reasons
    mark(host, *marks, seconds=5)
    assert await host.reasons() == ""
