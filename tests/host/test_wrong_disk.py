"""The array gives a LUN's number to another disk between two path checks. The agent runs in monitor mode under the shipped unit."""

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import make_cluster
from scripts.hostlab.san import SharedArray, log_in, lun

RESCANNED, DROPPED = lun(1), lun(2)


def problems(node, wwid):
    return {problem["code"]: problem for problem in node.get("/v1/status")["findings"] if wwid in str(problem)}


def paths(node, wwid):
    listed = node.guest.run("multipathd show paths raw format '%m %d'").out.splitlines()
    return [line.split()[1] for line in listed if line.startswith(wwid)]


def wait_for_error(node, wwid):
    return wait_for("the error", lambda: problems(node, wwid).get("wrong-disk"), 60, 0.3)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_a_map_that_leads_to_another_disk_is_an_error(guests):
    with guests("n1", systemd=True) as [node]:
        guest, array = node.guest, SharedArray(node.guest)
        guest.write("/etc/multipath.conf", "defaults {\n\tfind_multipaths yes\n\tpolling_interval 600\n}\n")
        guest.run("multipathd reconfigure")
        array.up(lun(9), RESCANNED, DROPPED)
        log_in(guest, guest, silence_seconds=30)
        wait_for("the maps", lambda: len(paths(node, RESCANNED)) == len(paths(node, DROPPED)) == 2, 60, 0.3)
        make_cluster([node], mode="monitor")
        node.run("defaults", "set", "learn-window=0")
        wait_for("the paths are learned", lambda: node.lun(DROPPED)["nodes"]["n1"]["paths"]["expected"] == 2, 60, 0.3)
        assert not problems(node, RESCANNED) and not problems(node, DROPPED)
        for number in (1, 2):
            array.unmap(number)
            array.map(number, lun(10 + number))

        rescanned, _ = paths(node, RESCANNED)
        guest.run(f"echo 1 > /sys/block/{rescanned}/device/rescan")
        assert rescanned in wait_for_error(node, RESCANNED)["message"]
        assert node.run("check", check=False).code == 2

        dropped, kept = paths(node, DROPPED)
        guest.run("systemctl kill --signal=STOP pathmesh")  # the agent must not see the new WWID while the path is still in the map
        guest.run(f"echo 1 > /sys/block/{dropped}/device/rescan; udevadm trigger --action=change /sys/block/{dropped}; udevadm settle")
        wait_for("multipathd drops the path", lambda: paths(node, DROPPED) == [kept], 20, 0.1)
        guest.run("systemctl kill --signal=CONT pathmesh")
        assert wait_for_error(node, DROPPED)["message"].endswith(f"through {kept} on n1")
        assert "path-reassigned" in problems(node, DROPPED)
        status = node.run("status", check=False).out
        assert " accept " not in status + node.run("lun", "show", DROPPED, check=False).out, status

        for number, wwid in ((1, RESCANNED), (2, DROPPED)):
            array.unmap(number)
            array.map(number, wwid)
        guest.run("multipathd reconfigure")  # checks the paths, one of which may have failed while it was unmapped
        wait_for("the errors end", lambda: "wrong-disk" not in problems(node, RESCANNED) | problems(node, DROPPED), 90, 1)
