"""The array gives a LUN's number to another disk, between two path checks or during a failure. The agent runs under the shipped unit."""

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import make_cluster, wait_in_sync
from scripts.hostlab.san import SharedArray, log_in, lun

RESCANNED, DROPPED = lun(1), lun(2)


def problems(node, wwid):
    return {problem["code"]: problem for problem in node.get("/v1/status")["findings"] if wwid in str(problem)}


def paths(node, wwid):
    listed = node.guest.run("multipathd show paths raw format '%m %d'").out.splitlines()
    return [line.split()[1] for line in listed if line.startswith(wwid)]


def working_paths(node, wwid):
    listed = node.guest.run("multipathd show paths raw format '%m %d %t'").out.splitlines()
    return [line.split()[1] for line in listed if line.startswith(wwid) and line.endswith("active")]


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


@pytest.mark.nightly
@pytest.mark.parametrize("mode", ["monitor", "manage"])
def test_paths_that_return_on_another_disk_are_an_error(guests, mode):
    """Two LUNs are unmapped until their paths fail. One returns, and the number of the other leads to a new disk."""
    reused, returned, other = lun(1), lun(2), lun(11)
    with guests("n1", systemd=True) as [node]:
        guest, array = node.guest, SharedArray(node.guest)
        guest.write("/etc/multipath.conf", "defaults {\n\tfind_multipaths yes\n\tpolling_interval 1\n}\n")
        guest.run("multipathd reconfigure")
        array.up(lun(9), reused, returned)
        log_in(guest, guest, silence_seconds=30)
        wait_for("the maps", lambda: len(paths(node, reused)) == len(paths(node, returned)) == 2, 60, 0.3)
        make_cluster([node], mode=mode)
        node.run("defaults", "set", "learn-window=0", "recheck-wwid=no")
        if mode == "manage":
            for wwid in (reused, returned):
                node.run("lun", "add", wwid)
            wait_in_sync([node])
        wait_for("the paths are learned", lambda: node.lun(reused)["nodes"]["n1"]["paths"]["expected"] == 2, 60, 0.3)
        guest.start(["sh", "-c", f"exec sleep infinity < /dev/mapper/{reused}"], "/tmp/holder.log")
        assert "recheck_wwid is off" in node.run("audit", "--refresh", check=False).out

        def remap(*disks):
            for number in (1, 2):
                array.unmap(number)
            wait_for("the paths fail", lambda: not working_paths(node, reused) and not working_paths(node, returned), 60, 0.3)
            for number, wwid in enumerate(disks, 1):
                array.map(number, wwid)
            wait_for("the paths return", lambda: len(working_paths(node, returned)) == 2, 60, 0.3)

        remap(other, returned)
        devices = wait_for(
            "both paths", lambda: node.lun(reused)["nodes"]["n1"]["state"] == "failed" and working_paths(node, reused), 60, 0.3
        )
        wait_for("both are blamed", lambda: all(dev in wait_for_error(node, reused)["message"] for dev in devices), 60, 0.3)
        assert {guest.read(f"/sys/block/{dev}/device/wwid").strip() for dev in devices} == {f"naa.{reused[1:]}"}
        assert node.run("check", check=False).code == 2
        assert "wrong-disk" not in problems(node, returned)

        node.stop_agent()
        guest.run("multipathd reconfigure")  # forgets the failures
        node.start_agent()
        wait_for("the agent has asked multipathd", lambda: node.lun(returned)["nodes"]["n1"]["paths"]["usable"] == 2, 60, 0.3)
        wait_for_error(node, reused)

        remap(reused, returned)
        wait_for("the error ends", lambda: "wrong-disk" not in problems(node, reused), 90, 0.5)

        if mode == "manage":
            node.run("defaults", "set", "recheck-wwid=yes")
            wait_in_sync([node])
            assert "recheck_wwid is off" not in node.run("audit", "--refresh", check=False).out
            remap(other, returned)
            wait_for("multipathd drops the paths", lambda: not paths(node, reused), 60, 0.3)
            wait_for("the error", lambda: any(problem["severity"] == "error" for problem in problems(node, reused).values()), 60, 0.3)
            assert node.run("check", check=False).code == 2
