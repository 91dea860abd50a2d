"""Detection of path failures and of new users through kernel events alone, with a poll interval too long to detect them."""

from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.checks.fault_latency import Stopwatch
from scripts.hostlab.node import Node, begin, each, wait_cells
from scripts.hostlab.san import lun
from tests.host.steps import uses

A, BLANK, ATTACHED = lun(1), lun(2), lun(3)
NEVER_MS = 3_000_000
VOLUME = "/dev/mapper/data-disk"
PRINT_OPEN_COUNTS = """
import pathlib
from apply.host.device_mapper import read_open_counts

numbers = [file.read_text().strip() for file in pathlib.Path("/sys/block").glob("dm-*/dev")]
for number, count in read_open_counts([*numbers, numbers[0] + "999"]).items():
    print(f"{number}:{count}")
"""


@pytest.mark.nightly
def test_path_failures_are_detected_by_events_alone(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1", "n2") as nodes:
        n1, n2 = nodes
        each(nodes, lambda node: node.san.up(1))
        begin(nodes, ("lun", "add", A), poll_interval_ms=NEVER_MS)
        wait_cells(nodes, A, "healthy", {"n1": "healthy", "n2": "healthy"})
        first, second = (path.device for path in n2.san.paths(A))
        watch = Stopwatch(nodes, n2, A)

        failed = watch.measure(lambda: n2.san.offline(first))
        assert failed.detected_ms >= 0, failed
        cell = n1.lun(A)["nodes"]["n2"]
        assert cell["paths"]["failed"] == 1, cell
        n2.san.online(first)
        wait_cells(nodes, A, "healthy")

        removed = watch.measure(lambda: n2.san.delete(second))
        assert removed.detected_ms >= 0, removed
        n2.san.rescan()
        wait_cells(nodes, A, "healthy")
        watch.close()
        print(failed, removed)


@pytest.mark.nightly
def test_users_are_read_after_events_path_failures_and_requests(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1") as [node]:
        node.san.up(3)
        node.allow_by_hand(ATTACHED)
        storages = (("storage", "add", "multipath", "san"), ("storage", "add", "lvm", "vm", "vgname=new", f"base=san:{BLANK}"))
        begin([node], ("lun", "add", A), ("lun", "add", BLANK), *storages, poll_interval_ms=NEVER_MS)
        for wwid in (A, BLANK):
            wait_cells([node], wwid, "healthy")
        node.guest.run("dmsetup create silent --notable")
        _request_scan(node)
        _check_an_event(node)
        _check_changes_without_events(node)
        _check_a_clean_detach(node)
        _check_a_path_failure(node)


def _request_scan(node: Node) -> None:
    """Make the node read its host again, as it does before a yes of `ok-to-stop`."""
    request = node.get("/v1/audit?refresh=true")["refresh"]["request"]
    wait_for("the node has answered", lambda: not node.get(f"/v1/audit?resume={request}")["refresh"]["waiting"], 120)


def _check_an_event(node: Node) -> None:
    node.guest.run(f"dmsetup create data-disk --uuid LVM-{'a' * 64} --table '0 2048 linear {node.disk(A)} 0'")
    wait_for("the volume is reported", lambda: uses(node, A) == ["pv:data"], 60, 0.1)


def _check_changes_without_events(node: Node) -> None:
    """A table that is only loaded already holds its devices. Neither that nor a mount causes an event."""
    device, path = node.disk(BLANK), node.san.paths(BLANK)[0].device
    node.guest.run(f"mkfs.ext4 -q {device} && udevadm settle && mkdir -p /mnt/blank && mount {device} /mnt/blank")
    assert "mounted on /mnt/blank" in node.run("storage", "create-vg", "vm", check=False).err
    node.guest.run(f"dmsetup load silent --table '0 2048 linear /dev/{path} 0'")
    _request_scan(node)
    assert uses(node, BLANK) == ["mount:/mnt/blank"]
    disks = node.get("/v1/nodes")["nodes"][0]["direct_disks"]["disks"]
    assert [(disk["dev"], disk["used_by"]) for disk in disks] == [(path, ["dm:silent"])]
    node.guest.run("dmsetup remove --retry silent")


def _check_a_clean_detach(node: Node) -> None:
    """The agent last saw the map in use, and learns of the unmount only because a path is removed."""
    device = node.disk(ATTACHED)
    node.guest.run(f"mkfs.ext4 -q {device} && udevadm settle && mkdir -p /mnt/attached && mount {device} /mnt/attached")
    _request_scan(node)
    assert ["mount:/mnt/attached"] in [lun_map["used_by"] for lun_map in node.get("/v1/dump?sections=maps")["maps"]["nodes"][0]["maps"]]
    wait_for("the paths are learned", lambda: _request_scan(node) or node.lun(ATTACHED)["nodes"]["n1"]["paths"]["expected"] == 2, 60)
    cursor = node.get("/v1/events?limit=1")["newest"]
    first, second = (path.device for path in node.san.paths(ATTACHED))
    node.guest.run("umount /mnt/attached")
    node.san.delete(first)
    wait_for("the map is being detached", lambda: "detaching" in node.lun(ATTACHED)["nodes"]["n1"]["reasons"], 60, 0.1)
    wait_for("no probe has the map open", lambda: node.guest.run(f"multipath -f {ATTACHED}", check=False).code == 0, 30)
    node.san.delete(second)
    wait_for("the map is forgotten", lambda: ATTACHED not in [row["wwid"] for row in node.get("/v1/status")["luns"]], 60, 0.1)
    events = node.get(f"/v1/events?since={cursor}")["events"]
    assert not [event for event in events if event["kind"] in ("path-lost", "path-failed") or "map-vanished" in str(event)]


def _check_a_path_failure(node: Node) -> None:
    """A guest that starts on an active volume causes no event."""
    guest, group = node.guest, "/run/groups/qemu.slice/104.scope"
    guest.run(f"mkdir /run/groups && mount -t cgroup2 none /run/groups && mkdir -p {group}")
    pid = guest.start(["sh", "-c", f"echo $$ >{group}/cgroup.procs && exec sleep 600 <{VOLUME}"], "/dev/null")
    wait_for("the guest has started", lambda: guest.read(f"/proc/{pid}/comm").strip() == "sleep", 60)

    def counts_agree() -> bool:
        own = guest.run(["env", "PYTHONPATH=/lab/code", "python3", "-c", PRINT_OPEN_COUNTS]).out
        return sorted(own.split()) == sorted(guest.run("dmsetup info -c --noheadings -o major,minor,open").out.split())

    def running_guests() -> list[int]:
        return [running["id"] for running in node.lun(A)["nodes"]["n1"].get("guests", {}).get("running", ())]

    wait_for("the open counts are those of dmsetup", counts_agree, 60)
    watch = Stopwatch([node], node, A)
    failed = watch.measure(lambda: node.san.offline(node.san.paths(A)[0].device))
    assert failed.detected_ms >= 0, failed
    wait_for("the guest is reported", lambda: running_guests() == [104], 60, 0.1)
    watch.close()
    print(failed)
