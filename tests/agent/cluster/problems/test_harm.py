"""A problem says who has lost access. A selection of nodes or LUNs has its own harm and severity."""

from unittest.mock import patch

import pytest

from agent.features.audit.facts.usable import UsableReader
from apply.cells.audit.usable import WRITES, UsableFacts
from tests.agent.cluster.problems.two_agents import problems, running
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS
from tests.agent.features.incidents.night import running_night

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("checked_steps")]


def harms(problem):
    return {guest["id"]: guest["harm"] for guest in problem["guests"]}


def test_an_outage_of_one_node_is_not_charged_to_the_guests_of_another():
    with running_night("pure-fc") as night:
        run = night.cluster.run
        night.fail("n2+CT0", vanish=True, seconds=4 * POLL_SECONDS)
        run("accept", problems(night)[0]["id"], "--reason", "known")
        night.fail("CT1", seconds=4 * POLL_SECONDS)
        error = problems(night)[0]
        assert harms(error) == {102: "no-disk", 104: "no-disk", 101: "fewer-paths", 103: "fewer-paths"}
        assert (error["guests_without_disk"], error["guests_with_fewer_paths"], error["nodes_without_disk"]) == (2, 2, ["n2"])
        assert "4 LUNs have no path left on n2." in error["message"]
        for text in (run("status").stdout, run("check", check=False).stdout):
            assert "Guests without a disk: VM 102" in text and "Guests with fewer paths: VM 101" in text

        def selected(*command):
            return next(problem for problem in night.json(*command)["problems"] if problem["id"] == error["id"])

        for spared in (selected("status", "--node", "n1"), selected("guest", "show", "101")):
            assert (spared["severity"], spared["nodes"], set(harms(spared).values())) == ("warning", ["n1"], {"fewer-paths"})
        for hit in (selected("status", "--node", "n2"), selected("guest", "show", "102")):
            assert (hit["severity"], hit["nodes"], set(harms(hit).values())) == ("error", ["n2"], {"no-disk"})
        for command in (("check", "--node", "n1"), ("status", "n1"), ("guest", "show", "101")):
            text = " ".join(run(*command, check=False).stdout.split())
            assert "still has 2 paths on n1" in text and "no path left" not in text and "I/O is waiting" not in text, command

        run("san", "maintenance", error["cause"], "on", "--even-if-unsafe", "--reason", "firmware")
        assert [selected("status", "--node", node)["severity"] for node in ("n1", "n2")] == ["info", "error"]


def test_an_offline_node_keeps_the_errors_and_guests_of_its_last_report():
    with running(guests=True) as night:
        with night.stopped("n2"):
            night.cluster.wait(6 * POLL_SECONDS)
            [healthy_before] = problems(night)
            assert harms(healthy_before) == {102: "unknown", 104: "unknown"} and healthy_before["last_reported"] == []
            assert (healthy_before["guests_without_disk"], healthy_before["guests_with_fewer_paths"]) == (0, 0)
            assert "Guests at the last report: VM 102" in night.cluster.run("status").stdout
        night.fail("vm-04", seconds=3 * POLL_SECONDS)
        with night.stopped("n2"):
            night.cluster.wait(6 * POLL_SECONDS)
            dead, offline = problems(night)
            assert (dead["nodes"], dead["guests"]) == (["n1"], [])
            assert (offline["id"], offline["severity"]) == (healthy_before["id"], "error")
            assert (list(harms(offline).items()), offline["guests_without_disk"]) == ([(104, "unknown"), (102, "unknown")], 0)
            assert [(error["ids"], error["nodes"]) for error in offline["last_reported"]] == [([night.hosts.wwids["vm-04"]], ["n2"])]
            screen = night.cluster.run("status").stdout
            assert "Last reported: vm-04 on n2" in screen and "Guests at the last report: VM 104" in screen
            assert "VM 102" in night.cluster.run("check", "--lun", "vm-02", check=False).stdout
            assert "VM 102" not in night.cluster.run("check", "--lun", "vm-04", check=False).stdout


def test_an_offline_node_keeps_its_failing_io():
    failing = {}

    async def read_failures(reader, requested):
        return UsableFacts(failing_io=failing.get(reader._host.node, {}))

    with patch.object(UsableReader, "_read_failures", read_failures), running(guests=True) as night:
        failing["n2"] = {WRITES: [night.hosts.wwids["vm-02"]]}
        night.cluster.wait(60)
        assert [problem["code"] for problem in problems(night)] == ["io-failing"]
        with night.stopped("n2"):
            night.cluster.wait(6 * POLL_SECONDS)
            [offline] = problems(night)
            assert (offline["severity"], harms(offline)) == ("warning", {102: "unknown", 104: "unknown"})
            assert [error["code"] for error in offline["last_reported"]] == ["io-failing"]
            assert "VM 102" not in night.cluster.run("check", "--lun", "vm-04", check=False).stdout


def test_the_only_lun_of_a_stretched_pair_is_one_problem():
    with running_night("stretched", luns=1) as night:
        night.fail("vm-01", seconds=3 * POLL_SECONDS)
        [problem] = problems(night)
        assert (problem["severity"], problem["nodes"], harms(problem)) == ("error", ["n1", "n2"], {101: "no-disk"})


def test_no_array_port_is_forgotten_for_an_unplugged_host_port():
    with running_night("pure-fc", nodes=1) as night:
        night.fail("n1-hba0", vanish=True, seconds=3 * POLL_SECONDS)
        [problem] = problems(night)
        refused = night.cluster.run("accept", problem["id"], "--reason", "known", check=False)
        assert "forget" not in problem["hint"] and "host port" in refused.stderr and "san forget" not in refused.stderr
