"""The rule that decides whether a map may lose its name, on a tree with the layout of a host."""

import shutil

import pytest

from apply.volumes.names.model import Rename, RenameVerdict
from apply.volumes.names.obstacles import HostRenameCheck
from tests.apply.volumes.names.rename_host import MOUNTS, WWID, Host

pytestmark = pytest.mark.anyio

ARMED = "33 1 0:29 / /srv rw - autofs systemd-1 rw\n"
PENDING = "97 srv.mount start waiting"


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.mark.parametrize("minor", [0, 1])
async def test_a_mount_keeps_the_name_without_starting_a_program(host, minor):
    host.mount(minor)
    verdict = await host.verdict()
    assert verdict.may_stop_user and "/srv" in verdict.obstacle
    assert host.calls == 0


async def test_a_mount_in_another_namespace_counts(host):
    host.write("sys/fs/ext4/dm-1/errors_count", "0")
    assert (await host.verdict()).may_stop_user


@pytest.mark.parametrize("minor", [0, 1])
async def test_an_encrypted_volume_keeps_the_name(host, minor):
    host.add(2, "vault", "CRYPT-LUKS2-0123-vault", on=minor)
    assert "vault" in (await host.verdict()).obstacle


async def test_lvm_swap_and_an_unmounted_entry_with_a_stable_name_are_no_obstacle(host):
    host.add(2, "vg-lv", "LVM-" + "a" * 64, on=1)
    host.mount(2)
    host.write("proc/swaps", "Filename\n/dev/dm-0 partition 1 0 -2\n")
    host.write("etc/fstab", "UUID=u1 /other ext4 x-systemd.automount 0 2\n")
    assert await host.verdict() == RenameVerdict()


@pytest.mark.parametrize("is_transient", [False, True])
async def test_an_armed_automount_counts_as_mounted(host, is_transient):
    host.write(MOUNTS, ARMED)
    if is_transient:
        host.units["srv.mount"] = "What=/dev/disk/by-uuid/u1"
    else:
        host.write("etc/fstab", "UUID=u1 /srv ext4 x-systemd.automount 0 2\n")
    assert (await host.verdict()).may_stop_user


@pytest.mark.parametrize(("unit", "counts"), [("db.service", True), ("systemd-fsck@x.service", False), ("srv.mount", False)])
async def test_a_unit_that_is_bound_to_the_name(host, unit, counts):
    host.units[r"dev-mapper-my\x2ddata\x2dpart1.device"] = f'BoundBy="{unit}"'
    assert (await host.verdict()).may_stop_user == counts


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("etc/fstab", "/dev/mapper/my-data-part1 /srv ext4 noauto 0 0"),
        ("etc/fstab", "/dev/disk/by-id/dm-name-my-data none swap sw 0 0"),
        ("etc/fstab", "/dev/vg/lv /srv ext4 x-systemd.requires=/dev/mapper/my-data 0 0"),
        ("etc/crypttab", "vault /dev/mapper/my-data none luks"),
        ("etc/systemd/system/srv.mount", "[Mount]\nWhat=/dev/mapper/my-data\nWhere=/srv"),
        ("etc/systemd/system/db.service.d/disk.conf", "[Unit]\nRequires=dev-mapper-my\\x2ddata.device"),
    ],
)
async def test_a_file_with_the_old_name_prevents_the_rename(host, file, text):
    host.write(file, text)
    assert file in (await host.verdict()).obstacle


async def test_comments_and_similar_names_are_no_obstacle(host):
    host.add(5, "my-data2", "mpath-other")
    host.write("etc/fstab", "/dev/mapper/my-data2 /a ext4\n/dev/mapper/my-data3 /b ext4\n#/dev/mapper/my-data /c ext4")
    host.write("etc/systemd/system/db.service", "[Unit]\nDescription=was /dev/mapper/my-data\n# /dev/mapper/my-data")
    assert await host.verdict("my-data3") == RenameVerdict(needed_by="/etc/fstab uses /dev/mapper/my-data3")


@pytest.mark.parametrize("file", [MOUNTS, "etc/fstab", "etc/crypttab", "etc/systemd/system/db.service", "sys/block/dm-1/dm/uuid"])
async def test_an_unreadable_source_keeps_the_name(host, file):
    (host.root / file).unlink(missing_ok=True)
    (host.root / file).mkdir(parents=True)
    verdict = await host.verdict()
    assert verdict.may_stop_user and file in verdict.obstacle


@pytest.mark.parametrize(("state", "status"), [("", 0), ("running", 1)])
async def test_a_systemd_that_does_not_answer_keeps_the_name(host, state, status):
    host.state = state
    host.status = status
    assert (await host.verdict()).may_stop_user


async def test_no_map_is_renamed_during_a_shutdown(host):
    host.state = "stopping"
    host.write("etc/fstab", "/dev/mapper/books /srv ext4")
    assert (await host.verdict()).obstacle


@pytest.mark.parametrize(
    ("jobs", "fstab", "mounts", "waits"),
    [
        (PENDING, "", "", True),
        ("3 systemd-cryptsetup@v.service start waiting", "", "", True),
        ("", "UUID=u1 /srv ext4 noauto", "", True),
        ("", "UUID=absent /srv ext4 x-systemd.automount", ARMED, True),
        ("3 slow.service start running", "UUID=u1 none swap", "", False),
    ],
)
async def test_a_boot_that_may_mount_the_map_delays_the_rename(host, jobs, fstab, mounts, waits):
    host.jobs = jobs
    host.write("etc/fstab", fstab)
    host.write(MOUNTS, mounts)
    assert not (await host.verdict()).obstacle
    host.state = "starting"
    assert bool((await host.verdict()).obstacle) == waits


async def test_an_entry_with_the_new_name_lifts_only_the_wait_for_the_boot(host):
    host.state = "starting"
    host.jobs = PENDING
    host.write("etc/fstab", "/dev/mapper/books-part1 /srv ext4")
    verdict = await host.verdict()
    assert verdict.is_awaited and not verdict.obstacle
    host.mount(0)
    assert (await host.verdict()).obstacle


@pytest.mark.parametrize(
    ("link", "unit", "survives_rename"), [("disk/by-uuid/u1", r"dev-disk-by\x2duuid-u1", True), ("asm/data", "dev-asm-data", False)]
)
async def test_a_removal_takes_every_link_and_a_rename_may_take_those_of_an_admins_rule(host, link, unit, survives_rename):
    host.write("run/udev/data/b254:1", f"S:{link}\nE:DM_NAME=my-data-part1\n")
    host.units[f"{unit}.device"] = "BoundBy=db.service"
    assert (await host.verdict(new="")).may_stop_user
    assert (await host.verdict()).may_stop_user != survives_rename


@pytest.mark.parametrize(("state", "status", "is_refused"), [("active", 0, True), ("inactive", 0, False), ("inactive", 1, True)])
async def test_a_running_unit_that_is_bound_to_a_path_prevents_a_new_map(host, state, status, is_refused):
    host.write("sys/block/sda/dev", "8:0")
    host.write("run/udev/data/b8:0", "S:disk/by-id/scsi-36\n")
    host.units = {r"dev-disk-by\x2did-scsi\x2d36.device": "BoundBy=db.service", "db.service": f"ActiveState={state}"}
    host.status = status
    assert bool(await HostRenameCheck(host.root, host).users_of_paths({"36": ["sda"]})) == is_refused


CIB = "var/lib/pacemaker/cib/cib.xml"


def cib(*parameters, status=""):
    pairs = "".join(f'<nvpair id="p" name="{name}" value="{value}"/>' for name, value in parameters)
    return f"<cib><configuration><instance_attributes>{pairs}</instance_attributes></configuration><status>{status}</status></cib>"


@pytest.mark.parametrize(
    ("file", "text", "path", "step"),
    [
        (CIB, cib(("passwd", "s3cret"), ("device", "/dev/mapper/my-data-part1")), "/dev/mapper/my-data-part1", "Stop the Pacemaker"),
        (CIB, cib(("devices", "/dev/mapper/s3cret,/dev/mapper/my-data")), "/dev/mapper/my-data", "Stop the Pacemaker"),
        (CIB, "<nvpair value='-p s3cret> /dev/disk/by-id/dm-name-my-data'\n name='o'/>", "/dev/disk/by-id/dm-name-my-data", "Pacemaker"),
        ("etc/default/sbd", 'SBD_DEVICE="/dev/mapper/s3cret;/dev/mapper/my-data"', "/dev/mapper/my-data", "SBD"),
        ("etc/sysconfig/sbd", 'SBD_OPTS="-d /dev/mapper/my-data-part1"', "/dev/mapper/my-data-part1", "SBD"),
    ],
)
async def test_a_cluster_tool_keeps_the_name_and_only_the_path_is_published(host, file, text, path, step):
    host.write(file, text)
    verdict = await host.verdict()
    assert verdict.obstacle.endswith(f"uses {path}") and step in verdict.step and "on every node" in verdict.step
    assert "s3cret" not in repr(verdict) and not verdict.may_stop_user


async def test_former_configurations_remarks_and_the_status_of_a_cluster_are_no_obstacle(host):
    used = cib(("device", "/dev/mapper/my-data"))
    host.write("var/lib/pacemaker/cib/cib-7.raw", used)
    host.write(CIB, f"<!-- {used} -->" + cib(("comment", "/dev/mapper/my-data"), ("device", "/dev/mapper/books"), status=used))
    host.write("etc/default/sbd", '#SBD_DEVICE="/dev/mapper/my-data"\nSBD_DEVICE=/dev/sdz # was /dev/mapper/my-data')
    assert await host.verdict() == RenameVerdict(needed_by="Pacemaker's configuration uses /dev/mapper/books")


async def test_an_unreadable_configuration_of_pacemaker_keeps_the_name_but_prevents_no_rollback(host):
    (host.root / CIB).mkdir(parents=True)
    verdict = await host.verdict()
    assert CIB in verdict.obstacle and not verdict.may_stop_user


@pytest.mark.parametrize(
    ("program", "minor", "counts"), [("e2fsck", 0, True), ("e2fsck", 1, True), ("blkid", 0, False), ("kvm", 2, False), ("kvm", 0, True)]
)
async def test_a_process_that_has_the_map_or_a_partition_open_is_reported_but_no_obstacle(host, program, minor, counts):
    host.add(2, "vg-lv", "LVM-" + "a" * 64, on=1)
    host.write("proc/70/comm", program)
    (host.root / "proc/70/fd").mkdir()
    (host.root / "proc/70/fd/3").symlink_to(host.root / f"dev/dm-{minor}")
    verdict = await host.verdict()
    assert (program in verdict.opener) == counts and not verdict.obstacle
    assert verdict.is_being_checked == (program == "e2fsck")


async def test_a_process_that_cannot_be_read_may_have_the_map_open(host):
    (host.root / "proc/70").mkdir()
    (host.root / "proc/70/fd").symlink_to("fd")
    verdict = await host.verdict()
    assert "/proc/PID/fd" in verdict.opener and not verdict.obstacle


@pytest.mark.parametrize("lacking", ["programs", "systemd"])
async def test_a_host_without_programs_or_without_systemd_has_no_bound_units(host, lacking):
    host.write("sys/block/sda/dev", "8:0")
    host.status = 1
    if lacking == "systemd":
        shutil.rmtree(host.root / "run/systemd")
    check = HostRenameCheck(host.root, None if lacking == "programs" else host)
    assert await check.verdicts([Rename(WWID, "my-data", "books")]) == {WWID: RenameVerdict()}
    assert await check.users_of_paths({"36": ["sda"]}) == {}
