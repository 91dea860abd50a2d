"""Drills with full, read-only or hanging disks. They use small file systems in the drill's own mount namespace."""

import contextlib
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from scripts.cluster.sample import LUN_A, LUN_B
from scripts.drills.acknowledged_edits import DRILL_WAIT_SECONDS
from scripts.drills.drill import drill
from scripts.drills.files import read_tree
from scripts.drills.harness import DrillHarness
from scripts.drills.machine import Requirement
from scripts.drills.waits import assert_refused, until, wait_for_maps


def _small_disk(directory: Path) -> Path:
    directory.mkdir(exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m,mode=0700", "none", directory], check=True)
    return directory


@contextlib.contextmanager
def _full(disk: Path) -> Iterator[None]:
    with (disk / "filler").open("wb", buffering=0) as filler:
        filler.write(bytes(8 * 2**20))  # an unbuffered write stops when the disk is full
    assert shutil.disk_usage(disk).free == 0, "the disk is not full"
    yield
    (disk / "filler").unlink()


@contextlib.contextmanager
def _read_only(disk: Path) -> Iterator[None]:
    subprocess.run(["mount", "--bind", "-o", "ro", disk, disk], check=True)
    yield
    subprocess.run(["umount", "--lazy", disk], check=True)


def _freezable_disk(directory: Path) -> Path:
    directory.mkdir(exist_ok=True)
    image = directory.with_suffix(".img")
    subprocess.run(["mkfs.ext4", "-q", image, "64M"], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", "loop", image, directory], check=True)
    return directory


@contextlib.contextmanager
def _frozen(disk: Path) -> Iterator[None]:
    assert disk.is_mount(), "fsfreeze would freeze the file system that contains this directory"
    # A waiting writer cannot be killed. The thaw therefore outlives a drill that is killed, and runs when its pipe closes.
    thaw = ["sh", "-c", 'read -r _; fsfreeze --unfreeze "$0"', str(disk)]
    with subprocess.Popen(thaw, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True):
        subprocess.run(["fsfreeze", "--freeze", disk], check=True)
        yield


@drill(48, "a node whose state disk hangs reports failed paths, changes nothing, and catches up", need=Requirement.LOOP, long=True)
def state_disk_frozen(rig: DrillHarness) -> str:
    n1, n2 = rig.prepare(2)

    def shows_hanging_disk() -> bool:
        return any(item["code"] == "disk-hangs" for item in n1.get("/v1/status")["findings"])

    disk = _freezable_disk(n2.directory / "state")
    n1.start_host()
    n2.start_host()
    rig.create_cluster("editor")
    rig.edits.write(n1, LUN_A, alias="first")
    n1.run("config", "rollout", "--wait", "50")
    with _frozen(disk):
        before = read_tree(n2.etc)
        rig.edits.write(n1, LUN_B, alias="second")
        n2.ask_host("fail path sda")
        until("n1 shows the failed path", lambda: "degraded" in n1.get("/v1/nodes/n2")["cells"])
        until("n1 shows the hanging disk", shows_hanging_disk)
        n2.get("/v1/dump?sections=all")
        assert read_tree(n2.etc) == before, "the host's files changed"
        n2.ask_host("reinstate path sda")
    with rig.timed_recovery():
        wait_for_maps(n2, "first", "second")
    until("the problem ends", lambda: not shows_hanging_disk())
    return "the peer showed the failed path and the hanging disk; the dump worked; the edit was applied after the thaw"


@drill(30, "on a full state disk, writes are rejected and reads still work", need=Requirement.MOUNTS)
def state_disk_full(rig: DrillHarness) -> str:
    n1, n2 = rig.prepare(2)
    disk = _small_disk(n2.directory / "state")
    rig.create_cluster("editor")
    with _full(disk):
        detail = until("a write is refused", lambda: rig.edits.try_write(n2).json.get("detail"))
        assert "disk is full" in detail or "No space left" in detail, detail
        rig.edits.write(n1)
        n2.get("/v1/status")
    with rig.timed_recovery():
        rig.wait_writable(n2)
    return "the error mentions the full disk; status worked; the peer's edit arrived once space was freed"


@drill(
    31,
    "the agent refuses to start on a full or read-only disk, and loses nothing if the disk turns read-only",
    need=Requirement.MOUNTS,
    how="a read-only mount is laid over the running agent's directory; files that are open stay writable",
)
def state_disk_unusable(rig: DrillHarness) -> str:
    [node] = rig.prepare(1)
    disk = _small_disk(node.directory / "state")
    rig.create_cluster()
    node.stop(seconds=DRILL_WAIT_SECONDS)
    for fault, cause in ((_full, "full"), (_read_only, "-only")):
        with fault(disk):
            assert_refused(node, "agent", naming=cause)
    node.start_agent()
    with _read_only(disk):
        response = rig.edits.try_write(node)
        node.get("/v1/status")
        node.stop(seconds=DRILL_WAIT_SECONDS)
    rig.recover(node)
    return f"both starts refused with the cause; while it ran a write got {response.status} {response.json.get('code', '')}"


@drill(32, "apply is all or nothing where multipath's directory is full or read-only", need=Requirement.MOUNTS, long=True)
def host_disk_unusable(rig: DrillHarness) -> str:
    [node] = rig.prepare(1)
    (_small_disk(node.etc) / "conf.d").mkdir()
    node.start_host()
    rig.create_cluster()
    node.run("config", "rollout", "--wait", "50")
    aliases, codes = [], []
    for fault, wwid, alias in ((_full, LUN_A, "first"), (_read_only, LUN_B, "second")):
        with fault(node.etc):
            before = read_tree(node.etc)
            rig.edits.write(node, wwid, alias=alias)
            codes.append(until("apply fails", lambda: node.get("/v1/apply")["apply"]["errors"])[0]["code"])
            assert read_tree(node.etc) == before, "the host's files changed"
        aliases.append(alias)
        with rig.timed_recovery():
            wait_for_maps(node, *aliases)
    return f"{', '.join(codes)}; no file changed; applied automatically later"
