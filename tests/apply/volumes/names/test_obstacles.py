"""The rule that decides whether a map may lose its name, on a tree with the layout of a host."""

import pytest

from apply.host.run_command import ProgramOutput
from apply.volumes.names.model import Rename, RenameVerdict
from apply.volumes.names.obstacles import HostRenameCheck

pytestmark = pytest.mark.anyio

WWID = "36001405000000000000000000000000a"
MOUNTS = "proc/self/mountinfo"
ARMED = "33 1 0:29 / /srv rw - autofs systemd-1 rw\n"
PENDING = "97 srv.mount start waiting"


class Host:
    """A host with the map `my-data` (dm-0) and its partition (dm-1), which has the UUID `u1`. It is also its own systemctl."""

    def __init__(self, root):
        self.root = root
        self.state = "running"
        self.units = {}
        self.jobs = ""
        self.status = 0
        self.calls = 0
        self.write(MOUNTS, "")
        self.write("run/systemd/system/.keep", "")
        self.add(0, "my-data", f"mpath-{WWID}")
        self.add(1, "my-data-part1", f"part1-mpath-{WWID}", on=0)
        (root / "dev/disk/by-uuid").mkdir(parents=True)
        (root / "dev/disk/by-uuid/u1").symlink_to("../../dm-1")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def add(self, minor, name, uuid, on=None):
        self.write(f"dev/dm-{minor}", "")
        for file, text in {"dev": f"254:{minor}", "dm/name": name, "dm/uuid": uuid}.items():
            self.write(f"sys/block/dm-{minor}/{file}", text)
        if on is not None:
            self.write(f"sys/block/dm-{on}/holders/dm-{minor}", "")

    def mount(self, minor):
        self.write(MOUNTS, f"40 1 254:{minor} / /srv rw - ext4 /dev/dm-{minor} rw\n")

    async def run(self, *argv, **_):
        self.calls += 1
        shown = "\n\n".join(f"Id={unit}\n{self.units.get(unit, 'BoundBy=')}" for unit in argv[4:])
        return ProgramOutput(self.status, {"is-system-running": self.state, "list-jobs": self.jobs, "show": shown}[argv[1]], "")

    async def verdict(self, new="books"):
        return (await HostRenameCheck(self.root, self).verdicts([Rename(WWID, "my-data", new)]))[WWID]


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
