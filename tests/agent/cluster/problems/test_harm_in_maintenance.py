"""No maintenance hides a running guest without a disk, and a node's maintenance keeps everything else quiet. Time is virtual."""

from unittest.mock import patch

import pytest

from apply.cells.audit.usable import WRITES
from tests.agent.cluster.problems.site import running_site
from tests.agent.cluster.san.setups.admin import Admin, true_labels
from tests.agent.cluster.san.setups.hosts import User

pytestmark = pytest.mark.slow

SETUPS = ["pure-fc", pytest.param("nvme-tcp", marks=pytest.mark.nightly)]
CABLES = ("n2-hba0", "n2-hba1")


def fail(site, *parts):
    site.hosts.fail(*parts)
    site.settle(40 if site.hosts.wiring.transport == "nvme" else 15)  # a reconnecting controller has a grace period


def guests_without_disk(site):
    return [guest["id"] for problem in site.problems() for guest in problem["guests"] if guest["harm"] == "no-disk"]


def offers(site):
    """Return the severities of the problems that offer the return of a part."""
    return [problem["severity"] for problem in site.problems() if "bring back" in problem["hint"]]


@pytest.mark.parametrize("setup", SETUPS)
def test_a_node_in_maintenance_alerts_only_for_a_running_guest(setup):
    with running_site(setup, nodes=2) as site:
        site.run("node", "maintenance", "n2", "on")
        with patch.object(site.hosts, "_guests", lambda *_: ()):  # an orderly reboot stops the guests, and then logs out
            site.facts["n2"] = {"failing_io": {WRITES: [site.hosts.wwids["vm-01"]]}}
            fail(site, *CABLES)
            assert (site.problems(), site.inbox, site.run("check", "--node", "n2").returncode) == ([], [], 0)
        site.hosts.restore()
        site.settle(15)

        fail(site, *CABLES)
        [problem] = site.problems()
        assert guests_without_disk(site) == [102] and len(problem["ids"]) == 1
        assert [site.run("check", "--node", node).returncode for node in ("n1", "n2")] == [0, 2]
        assert [alert["severity"] for alert in site.inbox] == ["error"]
        rows = site.cluster.get("/v1/matrix?brief=1")["resources"]
        assert [(row["state"], row["other_problems"][0]) for row in rows if "other_problems" in row] == [("partial", "all-paths-failed")]

        site.cluster.stop("n2", "agent")
        site.cluster.wait(25)
        [last] = site.problems()
        assert (last["id"], last["severity"], guests_without_disk(site)) == (problem["id"], "error", [102])
        assert "last reported" in site.text("status") and len(site.inbox) == 1
        site.cluster.start("n2", "agent")
        site.hosts.restore()
        site.settle(45)
        assert [alert["severity"] for alert in site.inbox] == ["error", "ok"]
        assert site.json("status")["cluster_state"] == "healthy"


def test_a_path_device_counts_in_a_maintenance_only_if_a_guest_uses_it():
    with running_site(nodes=2, guests=False, users={"n2": {0: User("vm", path=0), 1: User("process", path=0)}}) as site:
        site.run("node", "maintenance", "n2", "on")
        fail(site, CABLES[0])
        assert [(problem["code"], problem["ids"]) for problem in site.problems()] == [("direct-path-down", [site.hosts.wwids["vm-01"]])]
        assert site.run("check", "--node", "n2").returncode == 2


@pytest.mark.parametrize("setup", SETUPS)
def test_the_return_of_a_part_is_offered_only_if_it_would_give_a_guest_its_disk(setup):
    with running_site(setup, nodes=2) as site:
        Admin(site.cluster, site.hosts.wiring).label(true_labels(site.hosts.wiring))
        assert not site.run("san", "maintenance", "CT1", "on", "--even-if-unsafe", "--reason", "firmware").returncode
        fail(site, "CT1")
        fail(site, "vm-01")
        assert guests_without_disk(site) == [101] and not offers(site), "the LUN is dead on working links too"
        site.hosts.restore("vm-01")
        site.settle(50)  # failures that are closer together count as one

        fail(site, "CT0")
        error = site.problems()[0]
        # On NVMe, the two controllers can be one problem of the whole array.
        assert offers(site) == ["error", "info"] or (setup == "nvme-tcp" and len(site.problems()) == 1)
        assert "CT0" in error["message"] and "CT1" in error["hint"]
        assert error["guests_without_disk"] == len(guests_without_disk(site)) == 3
        assert error["hint"] in site.inbox[-1]["text"] and "No action" not in site.text("status", "-o", "json")
        assert not any(
            problem["standard_step"] or problem["reason_step"] for problem in site.cluster.get("/v1/status/headlines")["problems"]
        )

        site.hosts.restore("CT0")
        fail(site, *CABLES)
        assert set(guests_without_disk(site)) == {102} and not offers(site), "the node has no cable to the part"
