"""The in-use check that precedes pruning, on a fake host in a directory."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from apply.host import run_command
from apply.host.child_process import ChildProcess
from apply.host.run_command import HostProgramRunner
from apply.tasks.inspection.stack import StackUsageCheck
from apply.volumes import in_use as inuse
from apply.volumes.in_use import HostUsageCheck, UsageCheck
from scripts.cluster.patience import patient

pytestmark = pytest.mark.anyio

W = "361"
LONG = "3624a9370e92ace0b12e941bf000cb4d5"


@pytest.fixture
def root(tmp_path: Path) -> Path:
    device = tmp_path / "sys" / "block" / "dm-3"
    (device / "dm").mkdir(parents=True)
    (device / "holders").mkdir()
    (device / "dm" / "uuid").write_text(f"mpath-{W}\n")
    (device / "dev").write_text("254:3\n")
    for name in ("proc/self", "etc", "dev/mapper", "dev/disk/by-uuid"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "dev" / "dm-3").touch()
    (tmp_path / "proc/self/mountinfo").touch()
    (tmp_path / "dev" / "mapper" / "pool").symlink_to("../dm-3")
    (tmp_path / "dev" / "disk" / "by-uuid" / "abc").symlink_to("../../dm-3")
    return tmp_path


def dmsetup(root: Path, script: str) -> HostProgramRunner:
    """Return a program runner with a fake `dmsetup` that runs this script."""
    program = root / "dmsetup"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    return HostProgramRunner(f"{root}:/usr/bin:/bin")


async def test_an_idle_map_and_an_absent_one(root: Path) -> None:
    idle = dmsetup(root, "echo ' 0'")
    (root / "proc/self/mountinfo").write_text("29 1 8:2 / / rw shared:1 - ext4 /dev/sda2 rw\n")
    (root / "proc/swaps").write_text("Filename Type Size Used Priority\n/dev/sda3 partition 1 0 -2\n")
    (root / "etc/fstab").write_text("# /dev/mapper/pool /x\nUUID=other / ext4 defaults 0 1\nproc /proc proc\n")
    assert await HostUsageCheck(root, idle).reason(W) == ""
    assert await HostUsageCheck(root, HostProgramRunner("/nonexistent")).reason("369") == ""


async def test_holders(root: Path) -> None:
    (root / "sys/block/dm-3/holders/dm-4").touch()
    (root / "sys/block/dm-4/dm").mkdir(parents=True)
    (root / "sys/block/dm-4/dm/name").write_text("vg-lv\n")
    assert await HostUsageCheck(root).reason(W) == "held by vg-lv"


async def test_mounts(root: Path) -> None:
    (root / "proc/self/mountinfo").write_text("29 1 254:3 / /srv/data rw shared:1 - ext4 /dev/mapper/pool rw\n")
    assert await HostUsageCheck(root).reason(W) == "mounted on /srv/data"


@pytest.mark.parametrize("place", ["/", "/boot", "/boot/efi", "/srv/with\\040blank"])
async def test_a_map_that_the_host_boots_from_is_in_use(root: Path, place: str) -> None:
    (root / "proc/self/mountinfo").write_text(
        f"21 1 0:20 / /proc rw - proc proc rw\n29 1 254:3 / {place} rw shared:1 master:2 - ext4 /dev/mapper/pool rw\n"
    )
    assert await HostUsageCheck(root).reason(W) == f"mounted on {place.replace(chr(92) + '040', ' ')}"


async def test_a_file_system_with_a_number_of_its_own(root: Path) -> None:
    (root / "proc/self/mountinfo").write_text("29 1 0:45 /@ / rw shared:1 - btrfs /dev/mapper/pool rw,subvol=/@\n")
    assert await HostUsageCheck(root).reason(W) == "mounted on /"


async def test_a_partition_that_is_mounted_holds_its_map(root: Path) -> None:
    (root / "sys/block/dm-3/holders/dm-9").touch()
    (root / "sys/block/dm-9/dm").mkdir(parents=True)
    (root / "sys/block/dm-9/dm/name").write_text("pool-part1\n")
    (root / "proc/self/mountinfo").write_text("29 1 254:9 / /boot/efi rw - vfat /dev/mapper/pool-part1 rw\n")
    assert await HostUsageCheck(root, dmsetup(root, "echo 0")).reason(W) == "held by pool-part1"


@pytest.mark.parametrize("line", ["", "\n\n", "29", "29 1 254:4 / / rw - ext4", "29 1 254:4 / / rw ext4 /dev/mapper/pool", "a b c d e - f"])
async def test_odd_lines_of_mountinfo(root: Path, line: str) -> None:
    (root / "proc/self/mountinfo").write_text(line)
    assert await HostUsageCheck(root, dmsetup(root, "echo 0")).reason(W) == ""


@pytest.mark.parametrize("device", ["/dev/dm-3", "/dev/mapper/pool"])
async def test_swap(root: Path, device: str) -> None:
    (root / "proc/swaps").write_text(f"Filename Type Size Used Priority\n{device} partition 1 0 -2\n")
    assert await HostUsageCheck(root).reason(W) == "used as swap"


@pytest.mark.parametrize("spec", ["/dev/mapper/pool", "UUID=abc", 'UUID="abc"', "/dev/disk/by-uuid/abc"])
async def test_fstab(root: Path, spec: str) -> None:
    (root / "etc/fstab").write_text(f"{spec} /srv/later ext4 noauto 0 0\n")
    assert await HostUsageCheck(root).reason(W) == "listed in fstab for /srv/later"
    assert await HostUsageCheck(root, dmsetup(root, "echo 0"), with_boot=False).reason(W) == ""


@pytest.mark.parametrize(
    "spec",
    [
        "/dev/mapper/pool",
        "/dev/mapper/pool-part1",
        "/dev/mapper/poolp2",
        "/dev/mapper/pool3",
        f"/dev/mapper/{LONG}",
        f"/dev/mapper/{LONG}-part1",
        f"/dev/disk/by-id/dm-uuid-mpath-{LONG}",
        f"/dev/disk/by-id/dm-uuid-part1-mpath-{LONG}",
        "/dev/disk/by-id/dm-name-pool",
        "/dev/disk/by-id/dm-name-pool-part1",
        f"/dev/disk/by-id/scsi-{LONG}",
        f"/dev/disk/by-id/wwn-0x{LONG[1:]}-part1",
    ],
)
@pytest.mark.parametrize("there", [False, True])
async def test_a_map_in_fstab_is_in_use_while_its_paths_are_missing(root: Path, spec: str, there: bool) -> None:
    if there:  # under a name that leads nowhere
        (root / "sys/block/dm-3/dm/uuid").write_text(f"mpath-{LONG}\n")
        (root / "dev/mapper/pool").unlink()
    (root / "etc/fstab").write_text(f"{spec} /srv/later ext4 noauto 0 0\n")
    assert await HostUsageCheck(root).reason(LONG, "pool") == "listed in fstab for /srv/later"


@pytest.mark.parametrize(
    "spec",
    [
        "/dev/mapper/pools",
        "/dev/mapper/pool-part",
        "/dev/mapper/other-pool",
        "/dev/mapper/",
        "/dev/pool",
        f"/dev/disk/by-path/{LONG}",
        "/dev/disk/by-id/dm-uuid-mpath-3600a098038314353763f505349676e35",
        "UUID=abc",
        "pool",
        f"#/dev/mapper/{LONG}",
    ],
)
@pytest.mark.parametrize("name", ["pool", ""])
async def test_fstab_entries_of_other_devices_are_ignored(root: Path, spec: str, name: str) -> None:
    (root / "etc/fstab").write_text(f"{spec} /srv/later ext4 noauto 0 0\n")
    assert await HostUsageCheck(root).reason(LONG, name) == ""


async def test_a_map_that_cannot_be_inspected_counts_as_in_use(root: Path) -> None:
    (root / "sys/block").rename(root / "sys/gone")
    assert "cannot determine" in await HostUsageCheck(root).reason(LONG)


UNITS = "etc/systemd/system"
ENABLED = {f"{UNITS}/multi-user.target.wants/srv.mount": ""}
UNIT = {f"{UNITS}/srv.mount": "[Mount]\nWhat=/dev/mapper/pool\nWhere=/srv\n"}


@pytest.fixture(params=["real", "simulated"])
def guard(request: pytest.FixtureRequest, root: Path) -> UsageCheck:
    return HostUsageCheck(root, dmsetup(root, "echo 0")) if request.param == "real" else StackUsageCheck(root)


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({"etc/fstab": "UUID=abc /srv ext4"}, "listed in fstab for /srv"),
        ({"etc/fstab": "LABEL=my\\040data /srv ext4"}, "listed in fstab for /srv"),
        ({"etc/fstab": "/dev/disk/by-label/my\\x20data /srv ext4"}, "listed in fstab for /srv"),
        ({"etc/fstab": "/dev/sdz /srv xfs logdev=/dev/mapper/pool"}, "listed in fstab for /srv"),
        ({"etc/crypttab": "secret UUID=abc none luks"}, "listed in crypttab for secret"),
        ({"etc/crypttab": "pool UUID=other none luks\n#secret UUID=abc"}, ""),
        (UNIT | ENABLED, "listed in srv.mount for /srv"),
        (UNIT | ENABLED | {f"{UNITS}/srv.mount.d/disk.conf": "[Mount]\nWhat=/dev/sdz"}, ""),
        (UNIT | ENABLED | {f"{UNITS}/srv.mount.d/disk.conf": "What=/dev/sdz"}, "listed in srv.mount for /srv"),
        (ENABLED | {f"{UNITS}/srv.mount": "[Mount]\n#Options=ro,\\\nWhat=/dev/mapper/pool\nWhere=/srv"}, "listed in srv.mount for /srv"),
        (UNIT | ENABLED | {f"{UNITS}/srv.mount.d/if.conf": "[Unit]\nConditionPathExists=/absent"}, "listed in srv.mount for /srv"),
        (UNIT, ""),
    ],
)
async def test_boot_entries(root: Path, guard: UsageCheck, files: dict[str, str], reason: str) -> None:
    (root / "dev/disk/by-label").mkdir()
    (root / "dev/disk/by-label/my\\x20data").symlink_to("../../dm-3")
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    assert await guard.reason(W) == reason


async def test_crypttab_names_a_map_that_is_missing(root: Path, guard: UsageCheck) -> None:
    (root / "etc/crypttab").write_text("secret /dev/mapper/gone-part1 none luks\n")
    assert [await guard.reason(LONG, name) for name in ("gone", "other")] == ["listed in crypttab for secret", ""]


@pytest.mark.parametrize("file", ["etc/fstab", "etc/crypttab", f"{UNITS}/srv.mount", f"{UNITS}/old.mount.d/disk.conf"])
async def test_an_unreadable_boot_file_may_name_any_lun(root: Path, guard: UsageCheck, file: str) -> None:
    (root / file).mkdir(parents=True)  # even root cannot read a directory
    (root / UNITS).mkdir(parents=True, exist_ok=True)
    (root / UNITS / "old.mount").touch()
    for wwid in (W, LONG):
        assert f"/{file} (Is a directory) cannot be read" in await guard.reason(wwid)


async def test_blanks_in_fstab(root: Path) -> None:
    (root / "dev" / "mapper" / "my pool").symlink_to("../dm-3")
    (root / "etc/fstab").write_text("/dev/mapper/my\\040pool /srv ext4\n")
    assert await HostUsageCheck(root).reason(W) == "listed in fstab for /srv"


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        ("echo 2", "open 2 times"),
        ("echo 0; exit 1", "dmsetup does not report whether it is open"),
        ("echo", "dmsetup does not report whether it is open"),
        ("echo -1", "dmsetup does not report whether it is open"),
        ("echo 0; echo 0", "dmsetup does not report whether it is open"),
        ("head -c 100 /dev/urandom", "dmsetup does not report whether it is open"),
    ],
)
async def test_the_open_count(root: Path, script: str, reason: str) -> None:
    assert await HostUsageCheck(root, dmsetup(root, script)).reason(W) == reason


async def test_the_lvm_scan_of_the_agent_is_not_a_user(root: Path) -> None:
    """LVM holds every device open during a scan."""
    host = dmsetup(root, f"[ -e {root}/looks ] && echo 1 || echo 0")
    (root / "lvm").write_text(f"#!/bin/sh\ntouch {root}/looks; sleep 0.3; rm {root}/looks\n")
    (root / "lvm").chmod(0o755)
    looking = asyncio.create_task(host.run("lvm", "pvs", seconds=10))
    while not (root / "looks").exists():
        await asyncio.sleep(0.01)
    assert await HostUsageCheck(root, host).reason(W) == ""
    assert not (await looking).status


async def test_the_map_is_queried_by_its_uuid(root: Path) -> None:
    assert await HostUsageCheck(root, dmsetup(root, f'echo "$*" > {root}/asked; echo 0')).reason(W) == ""
    assert (root / "asked").read_text() == f"info --columns --noheadings -o open --uuid mpath-{W}\n"


async def test_a_map_with_unknown_usage_counts_as_in_use(root: Path) -> None:
    assert "dmsetup is not installed" in await HostUsageCheck(root, HostProgramRunner("/nonexistent")).reason(W)


async def test_a_probe_that_cannot_be_started_counts_as_in_use(root: Path) -> None:
    broken = dmsetup(root, "")
    (root / "dmsetup").write_bytes(b"\x7fELF nonsense")
    assert "cannot determine" in await HostUsageCheck(root, broken).reason(W)


async def test_a_hung_probe_counts_as_in_use_and_blocks_no_caller(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A process in uninterruptible sleep ignores signals. The test simulates this by not sending the signal."""
    kill = ChildProcess.kill
    left: list[Any] = []
    monkeypatch.setattr(ChildProcess, "kill", lambda process: left.append(process))
    monkeypatch.setattr(run_command, "KILL_WAIT_SECONDS", 0.1)
    monkeypatch.setattr(inuse, "OPEN_COUNT_PROBE_SECONDS", 0.5)
    guard = HostUsageCheck(root, dmsetup(root, "exec sleep 60"))
    async with asyncio.timeout(patient(20)):
        assert "did not finish within" in await guard.reason(W)
        assert "is blocked in the kernel" in await guard.reason(W)
    [process] = left
    kill(process)
    await process.wait()
