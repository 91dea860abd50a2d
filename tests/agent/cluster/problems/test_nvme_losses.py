"""A namespace that is lost beside a lost controller, and its acceptance, as complete agents report it in virtual time."""

import shlex

import pytest

from store.codes.hints import commands_in
from tests.agent.cluster.problems.nvme_site import CONNECTING, GIVEN_UP, NQN, running_nvme_site, wwid

pytestmark = pytest.mark.slow


def add_to_n2(site, *nsids):
    site.nsids += nsids
    site.hidden |= {("n1", nsid) for nsid in nsids}
    site.set(10)


def test_a_namespace_that_the_live_controller_has_dropped_is_its_own_problem_and_its_step_accepts_nothing_else():
    with running_nvme_site(0) as site:
        add_to_n2(site, 1)
        site.set(30, ["n2"], CT0=CONNECTING)
        add_to_n2(site, 2)
        [port] = site.problems()
        site.nsids.remove(1)
        for state in (CONNECTING, GIVEN_UP):  # the device stays until the kernel gives the other path up
            site.set(10, ["n2"], CT0=state)
            error, warning = site.problems()
            assert (error["severity"], error["cause"]) == ("error", f"lun:{wwid(1)}") and wwid(1) in error["message"]
            assert (warning["severity"], warning["id"]) == ("warning", port["id"])
        assert "nvme connect" in warning["hint"]

        [command] = commands_in(error["hint"])
        site.n1.run(*shlex.split(command)[1:])
        site.set(10)
        assert [problem["code"] for problem in site.problems()] == ["controller-lost"]
        assert [item["kind"] for item in site.json("accept", "--list")["acceptances"]] == ["namespaces"]


def test_a_namespace_of_the_lost_controller_alone_stays_with_it_and_is_in_no_alert_once_accepted():
    with running_nvme_site(0) as site:
        site.hidden.add(("n2", 1, "CT1"))
        add_to_n2(site, 1, 2)
        site.set(30, ["n2"], CT0=CONNECTING)
        site.set(30, ["n2"], CT0=GIVEN_UP)
        [port] = site.problems()
        assert port["severity"] == "error" and "nvme connect" in port["hint"]

        site.cluster.wait(120)  # the minimum time between two alerts
        site.alerts.clear()
        site.n1.run("lun", "accept", NQN, "--node", "n2")
        site.cluster.wait(20)
        assert [[problem["code"] for problem in alert["problems"]] for alert in site.alerts] == [["single-point-of-failure"]]
