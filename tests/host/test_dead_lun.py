"""A dead LUN's number is given to a new disk while its users keep writing. The new disk must never change.

One guest is its own array, and runs the agent under the shipped unit. The same guest shows what `lun retire` finds on a LUN.
"""

from contextlib import contextmanager

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import begin, wait_cells, wait_in_sync
from scripts.hostlab.san import SharedArray, log_in, lun
from tests.host.path_users import check_users_beside_a_map
from tests.host.releases import on_both_releases
from tests.host.steps import wait_part

OTHER, RAW, MOUNTED = map(lun, (1, 2, 3))
ALIASES = {OTHER: "other", RAW: "raw", MOUNTED: "mounted"}
NUMBERS = {RAW: 1, MOUNTED: 2}

WRITER = """
import mmap, os, sys, time
disk, block = os.open(sys.argv[1], os.O_RDWR | os.O_DIRECT | os.O_CREAT), mmap.mmap(-1, 4096)
block.write(b"for the dead LUN".ljust(4096))
while True:
    try:
        os.pwrite(disk, block, 0)
        os.fsync(disk)
        print("written", flush=True)
    except OSError:
        print("failed", flush=True)
    time.sleep(0.3)
"""


def post(node, operation, **body):
    answer = node.ask("POST", f"/v1/tasks/{operation}", body)
    assert answer.status == 200, answer.body
    return answer.json


def edit(node, retries):
    node.run("lun", "set", "other", f"no-path-retry={retries}")


def wait_for_writers(node, result):
    """Wait until each writer has made a new attempt with this result."""
    for log in ("/tmp/raw.log", "/tmp/mounted.log"):
        before = node.guest.read(log)
        wait_for(f"{log} has `{result}`", lambda log=log, before=before: result in node.guest.read(log).removeprefix(before), 60, 0.3)


@contextmanager
def reused_numbers(array, first):
    """Give the numbers of both LUNs to new disks, and yield the check that these disks are unchanged."""
    checksums = {}
    for number in NUMBERS.values():
        wwid = lun(first + number)
        array.fill(wwid)
        checksums[wwid] = array.checksum(wwid)
        array.map(number, wwid)

    @judging_writes()
    def assert_untouched():
        assert {wwid: array.checksum(wwid) for wwid in checksums} == checksums

    yield assert_untouched
    assert_untouched()


def name_the_contents(node):
    disk = "/dev/mapper/mounted"

    def plan_after(commands):
        node.guest.run(f"set -e; {commands}; udevadm settle", seconds=120)
        return post(node, "retire?dry_run=true", lun="mounted")["plan"]

    assert plan_after("true")["inactive_volumes"] == []  # this also fills the page cache of a path with zeros
    exported = plan_after(f"vgcreate old {disk}; lvcreate -an -Zn -L8M -n vm-1 old; vgexport old")
    assert exported["inactive_volumes"] == ["old/vm-1"]
    formatted = plan_after(f"wipefs -a {disk}; mkfs.ext4 -q -L payroll {disk}")
    assert list(formatted["contents"].values()) == ['a file system (ext4) with the label "payroll"']


def unmap_under_writers(node, array):
    node.guest.write("/tmp/writer.py", WRITER)
    node.guest.run("mount -o errors=continue /dev/mapper/mounted /mnt")
    node.guest.start(["python3", "/tmp/writer.py", "/dev/mapper/raw"], "/tmp/raw.log")
    node.guest.start(["python3", "/tmp/writer.py", "/mnt/file"], "/tmp/mounted.log")
    wait_for_writers(node, "written")
    for number in NUMBERS.values():
        array.unmap(number)
    for wwid in NUMBERS:
        wait_cells([node], wwid, "failed", seconds=90)


def edit_without_a_task(node, array):
    def waits_because(cause):
        errors = [error for error in node.ask("POST", "/v1/apply").json["apply"]["errors"] if cause in error["message"]]
        return len(errors) == 2 and all("--dead" in error["hint"] for error in errors)

    # `fail path` stops the path's checker. The apply therefore comes before `recheck_wwid`, which is the dangerous order.
    for wwid in NUMBERS:
        node.guest.run("; ".join(f"multipathd fail path {path.device}" for path in node.san.paths(wwid)))
    with reused_numbers(array, 10):
        edit(node, 7)
        wait_for("the apply waits for the reused numbers", lambda: waits_because("another disk answers"), 60, 1)
        assert wait_part(node, post(node, "rescan")["task"]["id"], "n1", "failed")["code"] == "scan-other-disk"
    for number in NUMBERS.values():
        array.unmap(number)
    wait_for("the apply waits for the free numbers", lambda: waits_because("LUN not supported"), 60, 1)
    assert "other on" in node.guest.run('multipathd show maps raw format "%n %Q"').out


def restart_multipathd(node):
    node.guest.run(
        "pid=$(cat /run/multipathd.pid); kill $pid; while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.2; done; multipathd"
    )
    wait_for("multipathd is idle", lambda: "idle" in node.guest.run("multipathd show daemon", check=False).out, 60, 0.3)


def reuse_the_numbers_during_the_task(node, array):
    tasks = [post(node, "retire", lun=wwid, dead=True)["task"]["id"] for wwid in NUMBERS]
    parts = [wait_part(node, task, "n1", "waiting") for task in tasks]
    assert [part["code"] for part in parts] == ["retire-users-remain"] * 2, parts
    wait_in_sync([node])
    status = " ".join(node.run("status", check=False).out.split())
    assert all(task in status for task in tasks) and "add path" not in status, status
    assert any("umount" in finding["hint"] for finding in node.get("/v1/status")["findings"])
    events = (
        lambda: (edit(node, 8), wait_in_sync([node])),
        lambda: restart_multipathd(node),
        lambda: (node.stop_agent(), node.start_agent()),
        lambda: wait_part(node, post(node, "rescan")["task"]["id"], "n1", "done"),
        lambda: (edit(node, 9), wait_in_sync([node])),
    )
    with reused_numbers(array, 20) as assert_untouched:
        for event in events:
            event()
            wait_for_writers(node, "failed")
            assert_untouched()
        assert len(node.san.paths(lun(21))) == 2
        for task, part in zip(tasks, parts, strict=True):
            for command in part["commands"]:
                wait_for(f"`{command}` succeeds", lambda command=command: not node.guest.run(command, check=False).code, 20, 0.5)
            wait_part(node, task, "n1", "done")
    assert set(node.maps()) == {OTHER}


@on_both_releases(nightly="bookworm")
def test_no_write_reaches_a_disk_that_gets_a_dead_luns_number(guests, release):
    with guests("n1", systemd=True) as [node]:
        array = SharedArray(node.guest)
        array.up(*ALIASES)
        log_in(node.guest, node.guest, silence_seconds=30)
        additions = [("lun", "add", wwid, "--alias", alias) for wwid, alias in ALIASES.items()]
        begin([node], ("defaults", "set", "no-path-retry=queue"), *additions, poll_interval_ms=2000)
        for wwid, alias in ALIASES.items():
            node.disk(wwid, alias)
        name_the_contents(node)
        unmap_under_writers(node, array)
        edit_without_a_task(node, array)
        reuse_the_numbers_during_the_task(node, array)
        check_users_beside_a_map(node, OTHER, "other")
