"""Finding, growing and retiring LUNs that two nodes share over iSCSI. The agents run under systemd, with the shipped unit.

The first node is also the array, which saves booting a third guest. Each step starts from the state that the previous one left.
"""

import re
from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES, image
from scripts.hostlab.network import Net
from scripts.hostlab.node import Node, begin, each, wait_cells, wait_in_sync, wait_online
from scripts.hostlab.san import SharedArray, log_in, lun
from tests.host.steps import TASK_SECONDS, wait_part

POOL, OLD, DEAD, NEW, SUCCESSOR = map(lun, range(1, 6))
ALIASES = {POOL: "pool", OLD: "old", DEAD: "dead"}
"""The LUNs that exist from the start, in the order of their LUN numbers."""
MIB = 1 << 20
RETIRED = "Retired on all nodes. You can now unmap it on the array."

WRITER = """
    while [ ! -e /tmp/stop ]; do
        dd if=/tmp/pattern of=/mnt/file conv=notrunc,fsync oflag=direct bs=64k status=none || exit
        echo written; sleep 0.2
    done
    echo stopped
"""


def start_task(node: Node, *words: str) -> str:
    """Run a `lun` command without waiting, and return the ID of its task."""
    return node.run("lun", *words, "--no-wait", "-o", "json").json()["task"]["id"]


def wait_done(nodes: list[Node], task: str) -> None:
    for node in nodes:
        wait_part(nodes[0], task, node.name, "done")
    for node in nodes:
        wait_for(f"{node.name} shows the task as done", lambda node=node: node.get(f"/v1/tasks/{task}")["state"] == "done", 30, 0.3)


def refusal(node: Node, *words: str) -> str:
    """Run a `lun` command that must be refused without creating a task, and return its message."""
    before = {task["id"] for task in node.get("/v1/tasks")["tasks"]}
    result = node.run("lun", *words, check=False)
    assert result.code != 0 and {task["id"] for task in node.get("/v1/tasks")["tasks"]} == before, result
    return " ".join((result.out + result.err).split())


def wait_healthy(nodes: list[Node], *wwids: str) -> None:
    for wwid in wwids:
        wait_cells(nodes, wwid, "healthy", {node.name: "healthy" for node in nodes}, seconds=90)


def map_size(node: Node, alias: str) -> int:
    return int(node.guest.run(f"blockdev --getsize64 /dev/mapper/{alias}").out)


def physical_volume_end(node: Node) -> int:
    """Return where the physical volume ends on the LUN. LVM aligns its start to the array's optimal I/O size of 8 MiB."""
    return sum(map(int, node.guest.run("pvs --noheadings --nosuffix --units b -o pe_start,pv_size /dev/mapper/pool").out.split()))


def assert_no_map(node: Node, wwid: str) -> None:
    assert wwid not in node.maps() and wwid not in node.allowed(), node.name
    assert wwid not in node.guest.run("dmsetup info -c -o uuid").out and ALIASES[wwid] not in node.guest.run("dmsetup ls").out, node.name


def assert_nothing_left(node: Node, wwid: str) -> None:
    assert_no_map(node, wwid)
    assert node.san.paths(wwid) == [], node.name


def set_up(nodes: list[Node], array: SharedArray) -> None:
    array.up(*ALIASES)
    each(nodes, lambda node: log_in(node.guest, nodes[0].guest))
    additions = [("lun", "add", wwid, "--alias", alias) for wwid, alias in ALIASES.items()]
    begin(nodes, ("defaults", "set", "no-path-retry=queue"), *additions, poll_interval_ms=2000)
    wait_healthy(nodes, *ALIASES)


def check_that_the_agents_are_restricted(nodes: list[Node]) -> None:
    """Guard the other steps against a systemd that skips restrictions which the guest's kernel lacks."""
    for node in nodes:
        status = dict(line.split(":\t", 1) for line in node.guest.read(f"/proc/{node.pid}/status").splitlines() if ":\t" in line)
        assert (status["NoNewPrivs"], status["Seccomp"], status["Umask"]) == ("1", "2", "0077"), status
        assert int(status["CapBnd"], 16).bit_count() == 8, status
        assert node.guest.run(f"findmnt --task {node.pid} --noheadings -o vfs-options /").out.startswith("ro,")


def find_a_new_lun(nodes: list[Node], array: SharedArray) -> None:
    array.map(len(ALIASES), NEW)
    assert [node.san.paths(NEW) for node in nodes] == [[], []]
    [found] = nodes[1].run("lun", "rescan", "-o", "json", seconds=TASK_SECONDS).json()["task"]["luns"]
    assert (found["wwid"], found["size_bytes"], found["paths"], found["fewer_paths"]) == (NEW, 64 * MIB, {"n1": 2, "n2": 2}, []), found
    nodes[1].run("lun", "add", NEW, "--alias", "new")
    wait_healthy(nodes, NEW)


def skip_a_session_with_manual_scanning(node: Node) -> None:
    portal = node.guest.run("iscsiadm -m session").out.split()[2].partition(",")[0]
    update = f"iscsiadm -m node -p {portal} -o update -n node.session.scan -v"
    node.guest.run(f"{update} manual")
    output = node.run("lun", "rescan", "--node", node.name, seconds=TASK_SECONDS).out
    assert " ".join(output.split()).count("node.session.scan = manual") == 1, output
    node.guest.run(f"{update} auto")


def grow_a_shared_storage_of_proxmox(nodes: list[Node], array: SharedArray) -> None:
    """Only n2 runs Proxmox VE. n1 has not seen the group since it booted, so the resize activates the volume there."""
    n1, n2 = nodes
    n2.guest.run(f"set -e; vgcreate vms {n2.disk(NEW, 'new')}; lvcreate -n disk -L 8M vms; mkdir -p /etc/pve")
    n2.guest.write("/etc/pve/storage.cfg", "lvm: store\n\tvgname vms\n\tshared 1\n")
    before = n2.guest.run("vgs -o vg_seqno vms").out
    array.grow(NEW, 96)
    result = n1.run("lun", "resize", "new", "--pvresize", "-o", "json", check=False, seconds=TASK_SECONDS)
    answer = result.json()
    first, second = answer["task"]["nodes"]
    assert "group vms on n1, even" in " ".join(answer["plan"]["warnings"]), answer
    assert "vms/disk" in " ".join(first["notes"]) and second["notes"] == [], answer
    assert (result.code, second["state"]) == (1, "manual") and "cfs_lock_storage" in second["commands"][0], answer
    assert n2.guest.run("vgs -o vg_seqno vms").out == before

    n1.guest.run("vgchange -an vms")
    n2.guest.run("pvresize /dev/mapper/new")
    wait_done(nodes, answer["task"]["id"])
    n2.guest.run(": > /etc/pve/storage.cfg; vgremove -y vms")


def grow_a_lun_that_is_being_written(nodes: list[Node], array: SharedArray) -> None:
    n1, n2 = nodes
    n2.guest.run(
        f"set -e; vgcreate shared {n2.disk(POOL, 'pool')}; lvcreate -n data -L 32M --setautoactivation n shared;"
        "mkfs.ext4 -q /dev/shared/data; mount /dev/shared/data /mnt; head -c 256k /dev/urandom > /tmp/pattern"
    )
    n2.guest.start(["sh", "-c", WRITER], "/tmp/writer.log")

    def wait_for_a_write() -> None:
        before = n2.guest.read("/tmp/writer.log")
        wait_for("the writer continues", lambda: n2.guest.read("/tmp/writer.log").removeprefix(before).startswith("written"), 60, 0.2)

    wait_for_a_write()
    array.grow(POOL, 96)
    n1.run("lun", "resize", "pool", "--pvresize", seconds=TASK_SECONDS)
    assert [(map_size(node, "pool"), physical_volume_end(node)) for node in nodes] == [(96 * MIB, 96 * MIB)] * 2
    wait_for_a_write()

    # With one path down, that node waits, and the physical volume must not grow past the end of its map.
    n2.guest.network.cut(n2.guest.number, Net.SAN_B)
    wait_cells(nodes, POOL, "degraded", {"n1": "healthy", "n2": "degraded"}, seconds=90)
    [failed] = [path.device for path in n2.san.paths(POOL) if n2.guest.read(f"/sys/block/{path.device}/device/state") != "running\n"]
    array.grow(POOL, 128)
    task = start_task(n1, "resize", "pool", "--pvresize")
    waiting = wait_part(n1, task, "n2", "waiting")
    assert failed in waiting["message"], waiting
    assert waiting["message"] in " ".join(n1.run("task", "show", task, check=False).out.split())
    wait_for("n1 has the new size", lambda: map_size(n1, "pool") == 128 * MIB, TASK_SECONDS, 0.3)
    wait_part(n1, task, "n1", "waiting")
    assert (map_size(n2, "pool"), physical_volume_end(n1)) == (96 * MIB, 96 * MIB)

    n2.guest.network.mend(n2.guest.number, Net.SAN_B)
    wait_done(nodes, task)
    assert [(map_size(node, "pool"), physical_volume_end(node)) for node in nodes] == [(128 * MIB, 128 * MIB)] * 2
    n2.guest.run("lvextend -l +100%FREE shared/data && dd if=/dev/shared/data of=/dev/null bs=1M skip=119 iflag=direct")
    wait_for_a_write()
    n2.guest.run("touch /tmp/stop")
    wait_for("the writer has stopped without an error", lambda: n2.guest.read("/tmp/writer.log").endswith("stopped\n"), 30, 0.2)
    n2.guest.run("dd if=/mnt/file iflag=direct bs=64k status=none | cmp - /tmp/pattern")
    wait_healthy(nodes, POOL)


def refuse_to_retire_luns_in_use(nodes: list[Node]) -> None:
    n1, n2 = nodes
    message = refusal(n1, "retire", "pool", "--yes", "--with-volumes")
    assert "n2" in message and "/mnt" in message, message

    # multipathd would remove this map, because the process has only a path device open. The process belongs to another user.
    device = n2.san.paths(OLD)[0].device
    pid = n2.guest.start(["sh", "-c", f"exec setpriv --reuid=65534 sleep 600 < /dev/{device}"], "/tmp/holder.log")
    wait_for("the path device is open", lambda: n2.guest.read(f"/proc/{pid}/comm") == "sleep\n")
    message = refusal(n1, "retire", "old", "--yes")
    assert "n2" in message and f"{device} is open by sleep" in message, message
    n2.guest.run(f"kill {pid}")
    assert all({POOL, OLD} <= node.maps().keys() for node in nodes)


def reuse_the_number_during_a_retirement(nodes: list[Node], array: SharedArray) -> None:
    n1, n2 = nodes
    paths, number = n2.san.paths(OLD), list(ALIASES).index(OLD)
    n2.stop_agent()
    n2.start_agent({"PATHMESH_FAILPOINT": "task.retire.map_removed"})
    wait_healthy(nodes, OLD)
    task = start_task(n1, "retire", "old", "--yes")
    wait_for("n2's agent was killed", lambda: not n2.guest.exists(f"/proc/{n2.pid}"), TASK_SECONDS, 0.3)
    wait_part(n1, task, "n1", "done")
    assert_nothing_left(n1, OLD)
    assert_no_map(n2, OLD)

    array.unmap(number)
    array.map(number, SUCCESSOR)
    array.fill(SUCCESSOR)
    checksum = array.checksum(SUCCESSOR)
    assert n2.san.paths(OLD) == paths, "the kernel must still have the old WWID cached, or this step tests nothing"
    n2.start_agent()
    wait_done(nodes, task)
    notes = " ".join(wait_part(n1, task, "n2", "done")["notes"])
    for path in paths:
        assert path.device in notes, notes
        assert n2.guest.run(f"/lib/udev/scsi_id -g -u -d /dev/{path.device}").out.strip() == SUCCESSOR
    assert_no_map(n2, OLD)

    # The devices that were left alone hide the new disk on n2, until the admin runs the commands that a rescan shows.
    report = n1.run("lun", "rescan", "-o", "json", seconds=TASK_SECONDS).json()["task"]
    assert [(row["wwid"], row["fewer_paths"]) for row in report["luns"]] == [(SUCCESSOR, ["n2"])], report
    for command in wait_part(n1, report["id"], "n2", "done")["commands"]:
        n2.guest.run(command, seconds=TASK_SECONDS)
    assert len(n2.san.paths(SUCCESSOR)) == 2 and array.checksum(SUCCESSOR) == checksum


def retire_a_hanging_lun(nodes: list[Node], array: SharedArray) -> None:
    n1, n2 = nodes
    message = refusal(n1, "retire", "dead", "--dead", "--yes")
    assert all(path.device in message for path in n2.san.paths(DEAD)), message

    array.unmap(list(ALIASES).index(DEAD))
    wait_cells(nodes, DEAD, "failed", seconds=90)
    pid = n2.guest.start(["dd", "if=/dev/zero", "of=/dev/mapper/dead", "bs=4k", "count=1", "oflag=direct"], "/tmp/blocked.log")
    wait_for("the writer is blocked", lambda: n2.guest.read(f"/proc/{pid}/stat").startswith(f"{pid} (dd) D"))
    plan = n1.run("lun", "retire", "dead", "--dead", "--yes", seconds=TASK_SECONDS).err
    assert re.search(r"n2: dead is open by (.*, )?dd\b", plan), plan  # udev may hang on the LUN too
    assert not n2.guest.exists(f"/proc/{pid}") and "Input/output error" in n2.guest.read("/tmp/blocked.log")
    for node in nodes:
        assert_nothing_left(node, DEAD)


def retire_a_lun_while_a_node_is_off(nodes: list[Node], array: SharedArray, release: str) -> None:
    n1, n2 = nodes
    n2.guest.run("umount /mnt && vgchange -an shared")
    checksum = array.checksum(POOL)
    n2.stop_agent()
    n2.guest.shutdown()
    wait_online(n1, 1)
    assert "n2" in refusal(n1, "retire", "pool", "--yes", "--with-volumes")
    assert "shared/data" in refusal(n1, "retire", "pool", "--yes", "--ignore-node", "n2")
    output = n1.run("lun", "retire", "pool", "--yes", "--with-volumes", "--ignore-node", "n2", seconds=TASK_SECONDS).out
    assert "n2" in output and RETIRED not in output, output
    assert_nothing_left(n1, POOL)
    [task] = [task["id"] for task in n1.get("/v1/tasks")["tasks"] if (task["operation"], task["wwid"]) == ("retire", POOL)]

    n2.guest.boot(image(release))
    n2.guest.wait()
    log_in(n2.guest, n1.guest)
    n2.disk(POOL, "pool")
    assert len(n2.san.paths(POOL)) == 2
    n2.start_agent()
    wait_done(nodes, task)
    assert_nothing_left(n2, POOL)
    assert RETIRED in n1.run("task", "show", task).out
    assert array.checksum(POOL) == checksum


def check_that_no_alarm_remains(nodes: list[Node]) -> None:
    wait_in_sync(nodes)
    wait_healthy(nodes, NEW)
    for node in nodes:
        assert [row["wwid"] for row in node.get("/v1/status")["luns"]] == [NEW]
        assert node.run("status").out.split()[:3] == ["cluster", "lab", "healthy"]
    nodes[0].run("check")

    # The array still exports the pool, so a scan brings its devices back, but no map.
    found = {row["wwid"]: row for row in nodes[0].run("lun", "rescan", "-o", "json", seconds=TASK_SECONDS).json()["task"]["luns"]}
    assert {wwid: row["retired"] for wwid, row in found.items()} == {POOL: True, SUCCESSOR: False}, found
    for node in nodes:
        assert len(node.san.paths(POOL)) == 2
        assert_no_map(node, POOL)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_luns_are_found_grown_and_retired(guests: Callable[..., AbstractContextManager[list[Node]]], release: str) -> None:
    with guests("n1", "n2", systemd=True) as nodes:
        array = SharedArray(nodes[0].guest)
        set_up(nodes, array)
        check_that_the_agents_are_restricted(nodes)
        find_a_new_lun(nodes, array)
        skip_a_session_with_manual_scanning(nodes[1])
        grow_a_lun_that_is_being_written(nodes, array)
        grow_a_shared_storage_of_proxmox(nodes, array)
        refuse_to_retire_luns_in_use(nodes)
        reuse_the_number_during_a_retirement(nodes, array)
        retire_a_hanging_lun(nodes, array)
        retire_a_lun_while_a_node_is_off(nodes, array, release)
        check_that_no_alarm_remains(nodes)
