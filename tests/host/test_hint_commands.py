"""Problems that multipathd does not report itself are detected on a real host, and the commands in their hints cure them."""

import shlex

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import begin, wait_cells, wait_in_sync
from scripts.hostlab.san import lun
from tests.agent.pasting import commands_in

WWID = lun(1)
GROW = "truncate -s 96M /var/lib/lab-san/lun1.raw && echo fd_dev_size=100663296 > /sys/kernel/config/target/core/fileio_0/lun1/control"


def hint_of(node, code):
    return wait_for(code, lambda: next((each["hint"] for each in node.get("/v1/status")["findings"] if each["code"] == code), None), 60)


def paste(node, hint):
    for words in commands_in(hint):
        assert node.guest.run(shlex.join(words)).out.strip() == "ok", words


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
        optimized, other = (path.device for path in n1.san.paths(WWID))

        # The owning controller restarts, and I/O stays on the other one.
        n1.san.offline(optimized)
        wait_cells(nodes, WWID, "degraded")
        n1.guest.run(read)
        n1.san.online(optimized)
        paste(n1, hint_of(n1, "non-optimized-group"))
        n1.guest.run(read)
        wait_cells(nodes, WWID, "healthy")

        # A path is away while the LUN grows.
        n1.san.delete(other)
        n1.guest.run(GROW)
        n1.san.rescan()
        hint = hint_of(n1, "path-left-out")
        n1.guest.run(f"echo 1 > /sys/block/{optimized}/device/rescan")
        paste(n1, hint)
        wait_for("both paths are back", lambda: n1.lun(WWID)["nodes"]["n1"]["paths"]["usable"] == 2, 30)
        assert "path-left-out" not in {each["code"] for each in n1.get("/v1/status")["findings"]}
