"""One ext4 on an iSCSI LUN that two guests share: moving its mount raises nothing, and mounting it on both is an error."""

import time
from itertools import cycle, islice

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.node import begin, each, wait_cells
from scripts.hostlab.san import SharedArray, log_in, lun

WWID, MOVES = lun(1), 10
STAYS = (8, 0.5, 3, 1.5, 5)
"""The seconds between two moves. Some are shorter than a node needs to report a mount, and some longer than it needs to confirm one."""
PLACES = {"n1": "/srv/data", "n2": "/mnt/data"}


def double_mounts(node):
    return [item for item in node.get("/v1/status")["problems"] if item["code"] in ("mounted-twice", "mounted-beside-writer")]


def assert_quiet_for(nodes, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert not any(map(double_mounts, nodes))
        time.sleep(0.2)


@pytest.mark.nightly  # Every CI run does the same on simulated hosts, in `test_current_mounts.py`.
def test_moves_raise_nothing_and_two_mounts_are_an_error(guests):
    with guests("n1", "n2") as nodes:
        n1, n2 = nodes
        SharedArray(n1.guest).up(WWID)
        each(nodes, lambda node: log_in(node.guest, n1.guest, silence_seconds=30))
        begin(nodes, ("lun", "add", WWID, "--alias", "data"))
        wait_cells(nodes, WWID, "healthy", {node.name: "healthy" for node in nodes}, seconds=90)
        device = n2.disk(WWID, "data")  # udev on n2 has now read the empty LUN, and never learns of the file system
        n1.guest.run(["mkfs.ext4", "-q", n1.disk(WWID, "data")])

        def mount(node):
            node.guest.run(f"mkdir -p {PLACES[node.name]} && mount -t ext4 {device} {PLACES[node.name]}")

        mount(n1)
        owner, other = n1, n2
        for seconds in islice(cycle(STAYS), MOVES):
            assert_quiet_for(nodes, seconds)
            owner.guest.run(["umount", device])
            mount(other)
            owner, other = other, owner
        assert_quiet_for(nodes, 20)

        mount(other)
        wait_for("both nodes show the problem", lambda: all(map(double_mounts, nodes)), 120, 1)
        for node in nodes:
            [problem] = double_mounts(node)
            assert (problem["severity"], problem["nodes"], problem["ids"]) == ("error", ["n1", "n2"], [WWID])
            assert all(place in problem["message"] for place in PLACES.values())
        assert n1.run("check", check=False).code == 2

        other.guest.run(["umount", device])
        wait_for("the problem has ended", lambda: not any(map(double_mounts, nodes)), 60, 1)
