"""A path checker that the kernel's SCSI target rejects, under systemd: the rollback saves queued I/O, and nothing repeats the outage."""

import pytest

from scripts.cluster.nodes import wait_for
from scripts.hostlab.image import RELEASES
from scripts.hostlab.node import begin, wait_in_sync
from scripts.hostlab.san import lun

READER = "while dd if=/dev/mapper/data of=/dev/null count=1 bs=4k iflag=direct status=none; do echo read; sleep 0.05; done; echo failed"


def checkers(node):
    return set(node.guest.run("multipathd show paths raw format '%c %t %T'").out.splitlines())


def failed_paths(node):
    return node.guest.run("dmesg").out.count("Failing path")


def tries(node):
    """Return how many failures the node has counted since it rejected the checker."""
    return next((error["count"] for error in node.apply()["errors"] if error["code"] == "checker-rejected"), 0)


@pytest.mark.nightly
@pytest.mark.parametrize("release", RELEASES)
def test_a_rejected_checker_is_rolled_back_and_tried_again_only_on_request(guests):
    with guests("n1", systemd=True) as [n1]:
        n1.san.up(1, of=[("LAB", "Disk")])
        begin([n1], ("lun", "add", lun(1), "--alias", "data"), ("defaults", "set", "detect-checker=no", "path-checker=directio"))
        n1.disk(lun(1), "data")
        n1.guest.start(["sh", "-c", READER], "/tmp/io.log")
        wait_for("the map is read", lambda: "read" in n1.guest.read("/tmp/io.log"), 60, 0.5)

        # The same change turns queueing on, so the reads survive only if the rollback keeps it.
        n1.run("defaults", "set", "path-checker=readsector0", "no-path-retry=queue")
        wait_for("the checker is rejected", lambda: tries(n1), 90, 0.5)
        wait_for("the paths work again", lambda: checkers(n1) == {"directio active ready"}, 60, 0.5)
        before = n1.guest.read("/tmp/io.log")
        wait_for("the reads go on or fail", lambda: n1.guest.read("/tmp/io.log") != before or "failed" in before, 60, 0.5)
        assert "failed" not in n1.guest.read("/tmp/io.log")

        failures = failed_paths(n1)
        n1.stop_agent()
        n1.start_agent()
        counted = tries(n1)
        n1.run("defaults", "set", "failback=immediate")
        wait_for("two more attempts have ended", lambda: tries(n1) >= counted + 2, 90, 0.5)
        assert failed_paths(n1) == failures

        assert "checker-rejected" in n1.run("apply", "--now", "-o", "json", check=False).out
        assert failed_paths(n1) > failures
        n1.run("defaults", "set", "path-checker=tur")
        wait_in_sync([n1])
        wait_for("the paths work with another checker", lambda: checkers(n1) == {"tur active ready"}, 60, 0.5)
        assert "failed" not in n1.guest.read("/tmp/io.log")


@pytest.mark.nightly
def test_a_checker_of_another_vendor_is_one_error_with_the_change_to_revert(guests):
    with guests("n1", systemd=True) as [n1]:
        n1.san.up(1, of=[("LAB", "Disk")])
        begin([n1], ("lun", "add", lun(1), "--alias", "data"), ("defaults", "set", "detect-checker=no"))
        n1.disk(lun(1), "data")
        n1.run("defaults", "set", "path-checker=emc_clariion")
        [error] = wait_for("the checker is rejected", lambda: n1.apply()["errors"], 90, 0.2)
        assert error["code"] == "checker-rejected"
        assert "rolled back on n1" in n1.run("config", "history").out
        n1.run(*error["hint"].split("`")[1].split()[1:])
        wait_in_sync([n1])
