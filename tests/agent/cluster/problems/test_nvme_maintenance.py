"""Work on an NVMe array under `san maintenance`, as complete agents report it in virtual time."""

import pytest

from agent.cli.commands.san.stop_wait import StopInquiry
from store.codes.hints import commands_in
from tests.agent.cluster.problems.nvme_site import CONNECTING, GIVEN_UP, running_nvme_site, wwid

pytestmark = pytest.mark.slow


def connections_in(texts):
    """Return the node of each `nvme connect` in these texts. It is the end of the host NQN."""
    return [command[-2:] for text in texts for command in commands_in(text) if command.startswith("nvme connect ")]


@pytest.mark.parametrize("namespaces", [1, pytest.param(3, marks=pytest.mark.nightly)])
def test_a_restart_is_one_quiet_incident_and_the_wait_shows_the_paths_that_were_given_up(namespaces):
    progress = []

    def restart(site):
        """Take one step whenever the wait sleeps."""
        for state in ("inaccessible", CONNECTING, CONNECTING, CONNECTING):
            yield site.set(10, CT0=state)
        assert not connections_in(progress)
        yield site.set(20, ["n2"], CT0=GIVEN_UP)
        assert connections_in(progress) == connections_in(problem["hint"] for problem in site.problems()) == ["n2"]
        yield site.set(20, CT0=GIVEN_UP)
        assert connections_in(progress) == ["n2", "n1"]
        assert sorted(set(connections_in([site.n1.run("status", site.problems()[0]["id"]).stdout]))) == ["n1", "n2"]
        yield site.set(70, ["n1"], CT0="optimized")
        assert connections_in(problem["hint"] for problem in site.problems()) == ["n2"]
        yield site.set(10, CT0="optimized")
        assert progress[-1].endswith("settling"), "the ages also apply to paths without a host address"
        yield site.set(60)

    def take_step(_seconds):
        assert next(steps, None) == set(), progress[-1]

    with running_nvme_site(namespaces) as site:
        site.n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--expires", "2h")
        steps, question = restart(site), {"parts": "CT1", "after": "CT0"}
        inquiry = StopInquiry(lambda further: site.n1.client.get("/v1/san/ok-to-stop", question | further), clock=site.cluster._loop.time)
        assert inquiry.wait(progress.append, None, take_step)["answer"] == "yes"
        assert next(steps, None) is None, "the wait ends only after all paths have been connected and have settled"
        [incident] = site.json("incidents")["incidents"]
        assert incident["planned"] and incident["end"] and not site.alerts


@pytest.mark.parametrize("namespaces", [1, pytest.param(3, marks=pytest.mark.nightly)])
def test_a_namespace_that_is_lost_during_a_maintenance_is_its_own_problem(namespaces):
    with running_nvme_site(namespaces) as site:
        site.n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--expires", "2h")
        assert not site.set(30, CT0=CONNECTING)
        [port] = site.problems()
        lost = site.nsids.pop()
        ids = set()
        for state in (CONNECTING, GIVEN_UP):  # the device stays until the kernel gives the other path up
            site.set(20, CT0=state)
            error, planned = site.problems()
            assert (error["severity"], planned["severity"], planned["id"]) == ("error", "info", port["id"])
            assert wwid(lost) in error["message"]
            ids.add(error["id"])
        assert len(ids) == 1 and "nvme connect" in planned["hint"] and "nvme connect" not in error["hint"]
        assert "controller-lost" not in site.n1.run("status", error["id"]).stdout
