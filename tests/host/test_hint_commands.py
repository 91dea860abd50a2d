"""Problems that multipathd does not report itself are detected on a real host, and the commands in their hints cure them."""

import shlex

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import begin, wait_cells, wait_in_sync
from scripts.hostlab.san import lun
from tests.agent.pasting import commands_in

WWID = lun(1)


def hint_of(node, code):
    return wait_for(code, lambda: next((each["hint"] for each in node.get("/v1/status")["findings"] if each["code"] == code), None), 60)


def paste(node, hint, program):
    """Run those commands of the hint that call `program`. Each must succeed."""
    commands = [words for words in commands_in(hint) if words[0] == program]
    assert commands, hint
    for words in commands:
        if program == "pathmesh":
            node.run(*words[1:], seconds=180)
        else:
            assert node.guest.run(shlex.join(words)).out.strip() == "ok", words


def add_left_out_path(node, hint):
    """Run the hint's pipeline, which checks the device before it adds the path."""
    [command] = [text for text in hint.split("`") if "multipathd add path" in text]
    assert node.guest.run(command).out.split() == [WWID, "ok"], command


def grow_without_a_path(node, mebibytes):
    """Grow the LUN while its second path is away, and return the hint for the path that multipathd then leaves out."""
    node.san.delete(node.san.paths(WWID)[1].device)
    node.guest.run(f"truncate -s {mebibytes}M /var/lib/lab-san/lun1.raw")
    node.guest.run(f"echo fd_dev_size={mebibytes << 20} > /sys/kernel/config/target/core/fileio_0/lun1/control")
    node.san.rescan()
    return hint_of(node, "path-left-out")


def check_grown_with_both_paths(node, mebibytes):
    wait_for("both paths are back", lambda: node.lun(WWID)["nodes"]["n1"]["paths"]["usable"] == 2, 30)
    assert "path-left-out" not in {each["code"] for each in node.get("/v1/status")["findings"]}
    assert int(node.guest.run("blockdev --getsize64 /dev/mapper/data").out) == mebibytes << 20


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_the_commands_in_the_hints_cure_the_problems(guests):
    with guests("n1") as nodes:
        (n1,) = nodes
        n1.san.up(1)
        n1.san.alua(1, 2, 1)
        options = ("path-grouping-policy=group_by_prio", "prio=alua", "failback=manual")
        begin(nodes, ("lun", "add", WWID, "--alias", "data", *options))
        wait_cells(nodes, WWID, "healthy")
        wait_in_sync(nodes)
        read = f"dd if={n1.disk(WWID, 'data')} of=/dev/null bs=4k count=1 iflag=direct"
        optimized = n1.san.paths(WWID)[0].device

        # The owning controller restarts, and I/O stays on the other one.
        n1.san.offline(optimized)
        wait_cells(nodes, WWID, "degraded")
        n1.guest.run(read)
        n1.san.online(optimized)
        paste(n1, hint_of(n1, "non-optimized-group"), "multipathd")
        n1.guest.run(read)
        wait_cells(nodes, WWID, "healthy")

        # The hint offers two cures: `lun resize`, and the same steps by hand.
        paste(n1, grow_without_a_path(n1, 96), "pathmesh")
        check_grown_with_both_paths(n1, 96)

        hint = grow_without_a_path(n1, 128)
        n1.guest.run(f"echo 1 > /sys/block/{optimized}/device/rescan")
        paste(n1, hint, "multipathd")
        add_left_out_path(n1, hint)
        check_grown_with_both_paths(n1, 128)

        # A device of the map's size needs no resize.
        n1.guest.run(f"multipathd del path {optimized}")
        hint = hint_of(n1, "path-left-out")
        assert "resize" not in hint
        add_left_out_path(n1, hint)
        check_grown_with_both_paths(n1, 128)
