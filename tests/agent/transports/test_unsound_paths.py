"""Paths that look usable and are not, as complete agents report them in virtual time."""

import json

import pytest

from store.codes.maps import REFRESH_ALUA_COMMAND
from tests.agent.transports.site import NODES, Answers, running_site

pytestmark = pytest.mark.slow


def root(site, node):
    return site.cluster.directory / node / "multipathd.sock.host"


def set_access_state(site, state, *controllers):
    for node in NODES:
        for link in site.hosts.links(node):
            for index in (0, 1) if link.array.owner in controllers else ():
                (root(site, node) / "sys/block" / site.hosts.device(index, link) / "device/access_state").write_text(f"{state}\n")


def codes_after(site, seconds):
    site.cluster.wait(seconds)
    return [problem["code"] for problem in site.problems()]


def test_a_stuck_transition_is_a_warning_and_takes_a_disk_only_with_stuck_io():
    with running_site("fc") as site:
        set_access_state(site, "transitioning", "CT0")
        assert codes_after(site, 55) == []
        assert codes_after(site, 50) == ["path-transitioning"]
        assert REFRESH_ALUA_COMMAND in site.problems()[0]["hint"]
        answers = site.answers()
        assert (answers.alerts, answers.ok_to_stop) == (1, "unknown") and answers.failover != "yes"
        assert "paths_min=2;" in site.run("check", check=False).stdout
        assert site.run("node", "maps", "n2").stdout.count(" transitioning ") >= 4

        site.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--expires", "2h", "--reason", "firmware")
        assert codes_after(site, 25) == []
        set_access_state(site, "transitioning", "CT1")
        assert codes_after(site, 95) == ["path-transitioning"]
        assert not site.problems()[0]["guests_without_disk"]
        assert site.run("check", check=False).returncode == 1

        (root(site, "n1") / "proc/diskstats").write_text("".join(f"253 {n} dm-{n} 9 0 0 0 9 0 0 0 4 0 0\n" for n in range(2)))
        assert codes_after(site, 45) == ["transition-hangs", "path-transitioning"]
        assert site.problems()[0]["guests_without_disk"] == 1
        status = json.dumps(site.cluster.get("/v1/status"))
        assert "--dead" not in status and "disablequeueing" not in status

        set_access_state(site, "active/optimized", "CT0", "CT1")
        assert codes_after(site, 25) == []


def test_a_controller_that_keeps_reconnecting_is_one_problem_from_its_third_loss_on():
    def lose_connection():
        ids = []
        for state, seconds in (("connecting", 12), ("live", 20)):
            (root(site, "n1") / "sys/class/nvme-subsystem/nvme-subsys0/nvme0/state").write_text(f"{state}\n")
            site.cluster.wait(seconds)
            ids += [problem["id"] for problem in site.problems()]
        return ids

    with running_site("nvme") as site:
        assert lose_connection() + lose_connection() == []
        assert site.answers() == Answers()
        ids = lose_connection() + lose_connection()
        assert (len(ids), len(set(ids)), site.answers().alerts) == (4, 1, 1)
        assert "flapping" in site.problems()[0]["message"]
