"""The effect of edits on the path groups, queueing and names of maps in use, on the real multipathd and kernel."""

import re
from collections.abc import Callable
from contextlib import AbstractContextManager

import pytest

from scripts.cluster.lost_writes import judging_writes
from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import CONF_DIR, Node, begin, wait_cells, wait_in_sync
from scripts.hostlab.san import lun
from tests.host.releases import on_both_releases

MANAGED, OTHER = lun(1), lun(2)
GROUPED = 'defaults {\n\tpath_grouping_policy "group_by_prio"\n}\n'


def groups(node: Node, name: str) -> int:
    """Return the number of path groups in the kernel's table of a map."""
    table = node.guest.run(f"dmsetup table {name}").out
    found = re.search(r"multipath \d+.*? (\d+) \d+ (?:service-time|round-robin) ", table)
    assert found, table
    return int(found[1])


def features(node: Node, name: str) -> str:
    return node.guest.run(f'multipathd show map {name} raw format "%f"').out.strip()


@on_both_releases(nightly="trixie")
def test_map_properties_lost_through_an_edit_are_restored(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    with guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(2)
        n1.allow_by_hand(OTHER)
        n1.guest.run(f"mkdir -p {CONF_DIR}")
        n1.guest.write(f"{CONF_DIR}/10-local.conf", GROUPED)
        begin(nodes, ("lun", "add", MANAGED, "--alias", "data", "--set", "no-path-retry=queue"))
        wait_cells(nodes, MANAGED, "healthy")
        wait_in_sync(nodes)
        assert (groups(n1, "data"), groups(n1, OTHER), features(n1, "data")) == (1, 1, "1 queue_if_no_path")

        gone = [n1.san.paths(wwid)[0].device for wwid in (MANAGED, OTHER)]
        for device in gone:
            n1.san.offline(device)
        wait_cells(nodes, MANAGED, "degraded")
        n1.run("defaults", "set", "max-fds=4096")
        wait_in_sync(nodes)
        assert (groups(n1, "data"), groups(n1, OTHER)) == (2, 2), "as multipathd builds them from the paths of the moment"
        for device in gone:
            n1.san.online(device)
        wait_for("both maps are as before", lambda: groups(n1, "data") == groups(n1, OTHER) == 1, 60)
        assert features(n1, "data") == "1 queue_if_no_path"

        n1.run("lun", "unset", "data", "no-path-retry")
        wait_in_sync(nodes)
        wait_for("it queues no longer", lambda: features(n1, "data") == "0", 30)
        n1.run("lun", "set", "data", "no-path-retry=queue")
        wait_in_sync(nodes)
        wait_for("it queues again", lambda: features(n1, "data") == "1 queue_if_no_path", 30)

        n1.run("lun", "set", "data", "alias=vms", "path-selector=round-robin 0")
        wait_in_sync(nodes)
        wait_for("all that was set is in effect", lambda: "round-robin" in n1.guest.run("dmsetup table vms", check=False).out, 30)

        check_that_a_daemon_behind_its_socket_unit_is_not_started(n1)


@pytest.mark.parametrize("release", ["trixie"])
def test_queued_io_stays_queued(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    """0.11.1 rebuilds the table of a map without paths, using the queueing that is configured at that time.

    The release of the kept value takes a minute, so `test_changes_in_an_outage.py` checks it.
    """
    with guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(1)
        begin(nodes, ("lun", "add", MANAGED, "--alias", "data", "--set", "no-path-retry=queue"))
        wait_cells(nodes, MANAGED, "healthy")
        there = ["sh", "-c", "test -b /dev/mapper/data && udevadm settle"]
        wait_for("udev has made the device", lambda: n1.guest.run(there, check=False).code == 0, 60)
        handler = 'multipathd show map data raw format "%h"'
        assert n1.guest.run(handler).out.strip() == "1 alua"
        devices = [path.device for path in n1.san.paths(MANAGED)]
        for device in devices:
            n1.san.offline(device)
        wait_cells(nodes, MANAGED, "failed")
        writer = n1.guest.start(["dd", "if=/dev/zero", "of=/dev/mapper/data", "bs=4096", "count=1", "oflag=direct"], "/var/log/dd.log")
        for words in (
            ("lun", "unset", "data", "no-path-retry"),
            ("defaults", "set", "no-path-retry=1", "max-fds=4096"),
            ("lun", "set", "data", "no-path-retry=fail"),
        ):
            n1.run(*words)
            wait_in_sync(nodes)
            with judging_writes():
                assert n1.guest.run('multipathd show map data raw format "%Q"').out.strip() == "on", words
                assert features(n1, "data") == "1 queue_if_no_path", words
        wait_for("the cell reports it", lambda: "io-hangs" in n1.lun(MANAGED)["nodes"]["n1"]["flags"], 30)
        assert "queueing-kept" in {note["code"] for note in n1.apply()["notes"]}
        with judging_writes():
            assert n1.guest.exists(f"/proc/{writer}"), n1.guest.read("/var/log/dd.log")
            for device in devices:
                n1.san.online(device)
            wait_for("the write came through", lambda: "1+0 records out" in n1.guest.read("/var/log/dd.log"), 60)
        assert features(n1, "data") == "1 queue_if_no_path", "the paths may fail again"
        wait_for("the array's handler is back", lambda: n1.guest.run(handler).out.strip() == "1 alua", 90)


@pytest.mark.nightly
@pytest.mark.parametrize("release", ["trixie"])
def test_queueing_that_a_restart_without_paths_has_lost_is_reported(guests: Callable[..., AbstractContextManager[list[Node]]]) -> None:
    """multipathd does not configure a map that has no paths when it starts, and does not catch up when they return."""
    with guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(1)
        begin(nodes, ("lun", "add", MANAGED, "--alias", "data", "--set", "no-path-retry=queue"))
        wait_cells(nodes, MANAGED, "healthy")
        n1.guest.start(["sh", "-c", f"exec sleep 600 < {n1.disk(MANAGED, 'data')}"], "/var/log/user.log")
        n1.run("node", "maintenance", "n1", "on")
        for path in n1.san.paths(MANAGED):
            n1.san.delete(path.device)
        n1.guest.run("kill $(pidof multipathd) && while pidof multipathd; do sleep 0.1; done; multipathd")
        wait_for("the lost queueing is reported", lambda: "map-differs" in n1.lun(MANAGED)["nodes"]["n1"]["flags"], 90)
        n1.san.rescan()
        waited = n1.run("node", "maintenance", "n1", "off", "--wait=20s", "--json", check=False)
        assert features(n1, "data") == "0"
        assert [obstacle["code"] for obstacle in waited.json()["waiting_for"]] == ["map-differs"]
        assert "`pathmesh apply --now`" in waited.json()["waiting_for"][0]["hint"]
        n1.run("apply", "--now")
        assert features(n1, "data") == "1 queue_if_no_path"
        n1.run("node", "maintenance", "n1", "off", "--wait=50s")


def check_that_a_daemon_behind_its_socket_unit_is_not_started(n1: Node) -> None:
    """If `multipathd.socket` is enabled, systemd listens in place of a stopped daemon."""
    wait_cells([n1], MANAGED, "healthy")
    n1.guest.run("kill $(pidof multipathd) && while pidof multipathd; do sleep 0.1; done")
    n1.guest.start(["python3", "-c", LISTENS], "/var/log/listens.log")
    wait_cells([n1], MANAGED, "unknown", {"n1": "unknown"})
    n1.run("defaults", "set", "max-fds=8192")
    wait_for("apply reports why it is waiting", lambda: n1.codes() == {"daemon-down"}, 30)
    assert n1.guest.read("/var/log/listens.log").splitlines() == ["listens"]


LISTENS = """
import socket
listener = socket.socket(socket.AF_UNIX)
listener.bind("\\0/org/kernel/linux/storage/multipathd")
listener.listen(8)
print("listens", flush=True)
listener.accept()
print("somebody connected", flush=True)
"""
