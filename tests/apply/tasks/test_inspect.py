"""The inspection of a LUN, on a directory that has the layout of a real host, with recorded answers in place of its programs."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from apply.cells.tasks import Activation, DiskUsers, LunInspection
from apply.host.run_command import ProgramOutput
from apply.host.scsi.devices import Answer, Identity
from apply.multipathd.topology import DaemonPath, DaemonSnapshot, Map, PathGroup, Topology
from apply.syntax.reader import read_conf
from apply.tasks import inspect
from apply.tasks.task import Operation
from store.errors import UnavailableError
from tests.apply.tasks.inspected_host import OTHER, SILENT, THIS, UNMAPPED, WWID, InspectedHost, codes

pytestmark = pytest.mark.anyio

REUSED = Identity(Answer.IDENTIFIED, frozenset({OTHER}))


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> InspectedHost:
    monkeypatch.setattr(inspect, "OPEN_COUNT_PAUSE_SECONDS", 0.0)
    return InspectedHost(tmp_path)


async def test_the_inspection_predicts_which_volumes_an_event_would_activate(host: InspectedHost) -> None:
    host.inactive_volume()
    assert (await host.inspect()).activation == Activation(["my-vg/vm-1"], 0, ["my-vg"], [], [])
    assert (await host.inspect(has_tools=False)).activation.unknown


async def test_an_unused_partition_map_and_probing_programs_are_no_users(host: InspectedHost) -> None:
    host.process(10, "multipathd", "sda")
    host.process(11, "(udev-worker)", "dm-0")
    host.process(12, "mdadm", "dm-1")
    host.write("sys/fs/cgroup/system.slice/systemd-udevd.service/udev/cgroup.procs", "12")
    host.open_counts = lambda: {"dm-0": 2, "dm-1": 1}
    expected = LunInspection(True, (), "old", ("sda", "sdb"), (), (), (), True, "", (), (), usable_paths=("sda", "sdb"), contents={})
    assert await host.inspect() == replace(expected, disk_users=DiskUsers(known=True), activation=Activation())
    assert codes(expected) == []


@pytest.mark.parametrize(("samples", "is_user"), [([1, 1, 0], False), ([1] * inspect.OPEN_COUNT_SAMPLES, True)])
async def test_an_unnamed_opener_counts_only_if_it_stays(host: InspectedHost, samples: list[int], is_user: bool) -> None:
    counts = iter(samples)
    host.open_counts = lambda: {"dm-0": 1, "dm-1": next(counts)}
    assert [user.startswith("old-part1 is open by a user") for user in (await host.inspect()).users] == [True] * is_user


USES: dict[str, Callable[[InspectedHost], object]] = {
    "old is open by kvm (guest 104)": lambda host: host.process(10, "kvm", "dm-0", "/qemu.slice/104.scope"),
    "old-part1 is mounted on /srv/my data": lambda host: host.mount("dm-1", r"/srv/my\040data"),
    "old-part1 is used as swap": lambda host: host.write("proc/swaps", "Filename\n/dev/dm-1 partition"),
    "logical volume my-vg/data is active": InspectedHost.add_volume,
    "md0 is stacked on the LUN": lambda host: host.add("md0", on=("dm-0",)),
    "sda is open by dd": lambda host: host.process(10, "dd", "sda"),
    "sdb1 is mounted on /mnt": lambda host: host.mount("sdb1", "/mnt"),
    "sdb1 is mounted in another namespace, such as a container": lambda host: host.write("sys/fs/ext4/sdb1/errors_count", "0"),
    "sda backs loop3": lambda host: host.write("sys/block/loop3/loop/backing_file", "/dev/sda"),
}


@pytest.mark.parametrize("user", USES)
async def test_a_user_is_named(host: InspectedHost, user: str) -> None:
    USES[user](host)
    inspection = await host.inspect()
    assert (inspection.users, codes(inspection)) == ((user,), ["retire-in-use"])


async def test_the_programs_with_files_on_the_lun_are_named(host: InspectedHost) -> None:
    host.mount("dm-1", "/srv")
    host.process(10, "dd", "/srv/image")
    host.process(11, "vi", "/srv2/text")
    assert (await host.inspect()).users == ("old-part1 is mounted on /srv", "files in /srv are open by dd")


@pytest.mark.parametrize("layout", ["lvm", "zfs", "btrfs", "fstab", "cmdline"])
async def test_a_boot_disk_is_refused_even_if_it_is_dead(host: InspectedHost, layout: str) -> None:
    if layout == "lvm":
        host.add_volume()
        host.mount("dm-2", "/")
    elif layout == "zfs":
        host.udev("dm-1", ID_FS_TYPE="zfs_member", ID_FS_LABEL="rpool", ID_FS_UUID="7")
        host.write("proc/spl/kstat/zfs/rpool/guid", "7")
        host.write("proc/self/mountinfo", "1 1 0:30 / / rw - zfs rpool/ROOT/pve-1 rw")
    elif layout == "btrfs":
        host.write("sys/fs/btrfs/f/devices/vda", "")
        host.write("sys/fs/btrfs/f/devices/dm-1", "")
    elif layout == "fstab":
        host.write("etc/fstab", "/dev/mapper/old-part1 /boot ext4 noauto 0 0")
    else:
        host.write("proc/cmdline", "quiet root=/dev/mapper/old-part1")
    host.answers, host.checker = {"sda": UNMAPPED, "sdb": UNMAPPED}, "faulty"
    assert codes(await host.inspect(), Operation.RETIRE_DEAD) == ["retire-boot-disk"]


@pytest.mark.parametrize("table", ["fstab", "crypttab"])
@pytest.mark.parametrize(
    ("spec", "listed"),
    [
        *(
            (spec, True)
            for spec in (
                *("/dev/mapper/old", "/dev/mapper/old-part2", "/dev/mapper/mpathc", f"/dev/mapper/{WWID}", "/dev/sdb1", "/dev/dm-1"),
                *(f"/dev/disk/by-id/wwn-0x{WWID[1:]}-part1", "/dev/disk/by-path/ip-lun-1", "UUID=f00d", 'LABEL="my\\040data"'),
                *("PARTUUID=beef", "/dev/my-vg/vm-1", "/dev/mapper/my--vg-vm--1", "UUID=inside"),
            )
        ),
        *((spec, False) for spec in ("/dev/mapper/older", "/dev/vda", "UUID=elsewhere", "LABEL=root", "/dev/my-vg/vm-2", "nas:/old")),
    ],
)
async def test_fstab_and_crypttab_are_matched_by_every_name(host: InspectedHost, table: str, spec: str, listed: bool) -> None:
    host.inactive_volume()
    host.udev("dm-1", ID_FS_UUID="f00d", ID_FS_LABEL_ENC=r"my\x20data", ID_PART_ENTRY_UUID="beef")
    host.udev("sdb1", ID_FS_LABEL="root")
    host.link("dev/disk/by-label/root", "../../vda")
    host.link("dev/disk/by-path/ip-lun-1", "../../sda")
    host.write("etc/multipath/bindings", f"mpathc {WWID}")
    host.write(f"etc/{table}", "# /dev/mapper/old /x\n" + (f"{spec} /srv ext4 defaults 0 0" if table == "fstab" else f"secret {spec} none"))
    assert [entry.startswith(f"/etc/{table} ({spec} ") for entry in (await host.inspect()).listed_in] == [True] * listed


async def test_an_unreadable_crypttab_may_name_the_lun(host: InspectedHost) -> None:
    assert codes(await host.inspect(), Operation.RETIRE) == []
    (host.root / "etc/crypttab").mkdir(parents=True)
    inspection = await host.inspect()
    assert codes(inspection, Operation.RETIRE) and "/etc/crypttab" in inspection.unknown[0]


async def test_lvm_reads_only_this_lun_and_lists_inactive_volumes_and_other_disks(host: InspectedHost) -> None:
    host.inactive_volume()
    inspection = await host.inspect()
    confirmed = ("my-vg/vm-1", "-dos/0")
    assert (inspection.volume_group, inspection.inactive_volumes, host.lvm_devices) == ("my-vg", confirmed, {"/dev/dm-1"})
    assert [codes(inspection, confirmed_volumes=names) for names in (confirmed[1:], confirmed)] == [["retire-has-volumes"], []]
    host.add("dm-5", "second", f"mpath-{OTHER}")
    host.udev("dm-5", ID_FS_UUID="P-2")
    host.physical_volume(None, "P-2")
    host.physical_volume(None, "P3")
    inspection = await host.inspect()
    assert inspection.other_disks == ("physical volume P3", "second")
    assert codes(inspection, confirmed_volumes=confirmed) == ["retire-shared-group"]


async def test_without_a_map_lvm_reads_one_answering_path(host: InspectedHost) -> None:
    for kernel in ("dm-0", "dm-1"):
        (host.root / "sys/block" / kernel).rename(host.root / kernel)
    host.has_map, host.answers["sda"] = False, SILENT
    host.signatures = [{"type": "dos"}]
    inspection = await host.inspect()
    assert (inspection.map_name, inspection.users, inspection.lvm_known, host.lvm_devices) == ("", (), True, {"/dev/sdb,/dev/sdb1"})


@pytest.mark.parametrize(
    ("answers", "checker", "unused", "dead"),
    [
        ((UNMAPPED, SILENT), "faulty", ["retire-unknown"], ["retire-maybe-outage"]),
        ((UNMAPPED, UNMAPPED), "ready", [], []),
        ((SILENT, SILENT), "faulty", ["retire-unknown"], ["retire-maybe-outage"]),
        ((SILENT, SILENT), "ready", ["retire-unknown"], ["retire-not-dead"]),
        ((THIS, UNMAPPED), "ghost", ["retire-unknown"], ["retire-not-dead"]),
        ((THIS, SILENT), "faulty", ["retire-unknown"], ["retire-not-dead"]),
        ((REUSED, REUSED), "ready", [], ["retire-maybe-outage"]),
    ],
)
async def test_lvm_is_not_started_unless_a_path_serves_io(
    host: InspectedHost, answers: tuple[Identity, ...], checker: str, unused: list[str], dead: list[str]
) -> None:
    host.answers, host.checker = dict(zip(("sda", "sdb"), answers, strict=True)), checker
    inspection = await host.inspect()
    assert (codes(inspection), codes(inspection, Operation.RETIRE_DEAD)) == (unused, dead)
    assert {call[0] for call in host.calls} == {"dmsetup"}


async def test_the_users_of_a_disk_that_reuses_the_number_do_not_count(host: InspectedHost) -> None:
    host.answers["sda"] = REUSED
    host.process(10, "dd", "sda")
    inspection = await host.inspect()
    assert (inspection.devices, inspection.users) == (("sdb",), ())


async def test_a_hanging_lvm_makes_the_answer_unknown(host: InspectedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inspect, "READ_SECONDS", 0.01)
    host.inactive_volume()
    host.lvm_hangs = True
    inspection = await host.inspect()
    assert (inspection.unknown, codes(inspection)) == (("its contents could not be read within 0.01 s",), ["retire-unknown"])


@pytest.mark.parametrize("operation", [Operation.RETIRE, Operation.RETIRE_DEAD])
async def test_a_failure_permits_nothing(host: InspectedHost, operation: Operation) -> None:
    def fail() -> dict[str, int]:
        raise UnavailableError("dmsetup is not installed on this host", code="program-missing")

    host.open_counts = fail
    inspection = await host.inspect()
    assert inspection.unknown == ("dmsetup is not installed on this host",)
    assert codes(inspection, operation, lose_queued_writes=True) == codes(LunInspection(), operation) == ["retire-unknown"]


@pytest.mark.parametrize(("bound", "status", "expected"), [("", 0, []), ("db.service", 0, ["retire-in-use"]), ("", 1, ["retire-unknown"])])
async def test_a_unit_that_would_stop_with_the_map_is_a_user(tmp_path, bound, status, expected):
    class WithSystemd(InspectedHost):
        async def run(self, *argv, seconds, directory=None):
            if argv[0] != "systemctl":
                return await super().run(*argv, seconds=seconds)
            return ProgramOutput(status, "\n\n".join(f"Id={unit}\nBoundBy={bound}" for unit in argv[4:]) or "running", "")

    host = WithSystemd(tmp_path)
    host.write("run/systemd/system/other.service", "")
    assert codes(await host.inspect()) == expected


@pytest.mark.parametrize("device", ["/dev/mapper/old", "/dev/mapper/old-part1", f"/dev/disk/by-id/dm-uuid-mpath-{WWID}"])
@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("etc/mdadm/mdadm.conf", "DEVICE partitions DEVICE_PATH"),
        ("etc/mdadm.conf", "ARRAY /dev/md0 devices=/dev/sdx,DEVICE_PATH"),
        ("etc/drbd.d/r0.res", 'resource r0 { net { shared-secret "s3cret"; } disk DEVICE_PATH; }'),
        ("etc/target/saveconfig.json", '{"dev": "DEVICE_PATH", "chap_password": "s3cret"}'),
        ("etc/libvirt/storage/vms.xml", "<pool type='disk'><source><device path='DEVICE_PATH'/></source></pool>"),
    ],
)
async def test_the_file_of_another_program_forbids_only_a_plain_retirement(host: InspectedHost, file: str, text: str, device: str) -> None:
    host.write(file, text.replace("DEVICE_PATH", device))
    inspection = await host.inspect()
    assert (inspection.listed_in, codes(inspection)) == ((f"/{file} ({device})",), ["retire-listed"])
    assert codes(inspection, Operation.RETIRE_DEAD) == ["retire-not-dead"]


async def test_wildcards_kernel_names_and_other_maps_in_such_files_forbid_nothing(host: InspectedHost) -> None:
    host.write("etc/mdadm.conf", f"DEVICE /dev/mapper/* /dev/mapper/old* /dev/disk/by-id/*{WWID} /dev/mapper/older /dev/sda")
    host.write("etc/drbd.d/r0.res", "on other { disk /dev/sda; } # disk /dev/mapper/old;")
    assert codes(await host.inspect()) == []


async def test_an_unreadable_file_of_another_program_forbids_only_a_plain_retirement(host: InspectedHost) -> None:
    host.write("etc/mdadm.conf/directory", "")
    inspection = await host.inspect()
    assert (codes(inspection), codes(inspection, Operation.RETIRE_DEAD)) == (["retire-unknown"], ["retire-not-dead"])


def show_map(host: InspectedHost, monkeypatch: pytest.MonkeyPatch, state: str, *devices: str) -> None:
    """Let multipathd report the map in this state, with these working paths."""
    group = PathGroup(paths=tuple(DaemonPath(device, dm_st="active", chk_st="ready") for device in devices))

    async def read():
        return DaemonSnapshot(1, read_conf(""), Topology((Map(WWID, "old", "dm-0", dm_st=state, path_groups=(group,)),)), {})

    monkeypatch.setattr(host, "read", read)


async def test_a_path_that_is_no_scsi_device_makes_the_inspection_incomplete(host: InspectedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    show_map(host, monkeypatch, "active", "sda", "sdb", "dasda")
    inspection = await host.inspect()
    assert not inspection.complete and "dasda" in inspection.unknown[0]


async def test_a_blocked_path_makes_the_inspection_incomplete(host: InspectedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    running, other = await host.disks()

    async def disks():
        return [running, other._replace(state="blocked")]

    monkeypatch.setattr(host, "disks", disks)
    inspection = await host.inspect()
    assert not inspection.complete and "blocked sdb" in inspection.unknown[0]


async def test_a_suspended_map_is_not_read(host: InspectedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    show_map(host, monkeypatch, "suspend", "sda", "sdb")
    assert codes(await host.inspect()) == ["retire-unknown"]
    assert {call[0] for call in host.calls} == {"dmsetup"}


async def test_an_unnamed_opener_gets_time_to_close_the_map(host: InspectedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    async def close_meanwhile(seconds):
        host.open_counts = lambda: {"dm-0": 1}

    monkeypatch.setattr(inspect, "asyncio", SimpleNamespace(sleep=close_meanwhile, timeout=asyncio.timeout))
    host.open_counts = lambda: {"dm-0": 2}
    assert codes(await host.inspect()) == []


async def test_a_failed_dmsetup_does_not_mean_that_the_map_is_closed(tmp_path: Path) -> None:
    class WithFailingDmsetup(InspectedHost):
        async def run(self, *argv, seconds):
            return ProgramOutput(1, "", "Command failed") if argv[0] == "dmsetup" else await super().run(*argv, seconds=seconds)

    inspection = await WithFailingDmsetup(tmp_path).inspect()
    assert not inspection.complete and codes(inspection) == ["retire-unknown"]


async def test_lvm_is_not_asked_about_a_lun_without_a_physical_volume(host: InspectedHost) -> None:
    host.signatures = [{"type": "ext4"}]
    assert (await host.inspect()).lvm_known
    assert "lvm" not in {call[0] for call in host.calls}


async def test_without_lvm_a_physical_volume_is_listed_as_content(host: InspectedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    async def has(name):
        return name != "lvm"

    monkeypatch.setattr(host, "has", has)
    host.inactive_volume()
    assert (await host.inspect()).inactive_volumes == ("-dos/0", "-LVM2_member/1")
    assert "lvm" not in {call[0] for call in host.calls}
