"""What the causes count and which times they use on NVMe, as complete agents report it in virtual time."""

import pytest

from agent.cluster.view.san.index import SanIndex
from tests.agent.cluster.problems.nvme_site import CONNECTING, GIVEN_UP, NQN, running_nvme_site, wwid

pytestmark = pytest.mark.slow


def test_a_subsystem_that_has_lost_its_only_namespace_is_no_lun(monkeypatch):
    snapshots, snapshot = [], SanIndex.snapshot
    monkeypatch.setattr(SanIndex, "snapshot", lambda index: snapshots.append(snapshot(index)) or snapshots[-1])
    with running_nvme_site(1) as site:
        site.nsids.clear()
        site.set(20)
        [lost] = site.problems()
        assert (lost["cause"], lost["severity"], lost["nodes"]) == (f"lun:{wwid(1)}", "error", ["n1", "n2"])
        assert "Other LUNs" not in site.n1.run("status", "-o", "json", check=False).stdout

        site.set(50, CT0=CONNECTING)
        headlines = site.n1.get("/v1/status/headlines")
        [error, port], [cause, _] = headlines["problems"], sorted(headlines["causes"], key=lambda cause: cause["kind"])
        assert (error["id"], port["severity"], port["names"], port["paths_left"]) == (lost["id"], "warning", [wwid(1)], None)
        assert (cause["luns"], cause["paths"]) == (1, 2) and "another fault" in port["message"]
        san = snapshots[-1]
        assert {san.luns_of(part) for part in san.parts} == {frozenset({wwid(1)})}

        timed = {(name, *ends) for name, node in san.nodes.items() for ends in node.link_times.changed}
        assert timed == {link for link, status in san.links.items() if not status.paths_up}, (
            "the times have the host ports that the kernel chose"
        )
        assert all(link.host_port for link in san.links)

        site.n1.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--reason", "firmware")
        site.set(10)
        assert [problem["severity"] for problem in site.problems()] == ["error", "info"]


def test_a_problem_names_the_namespaces_that_each_node_has_lost():
    with running_nvme_site(5) as site:
        site.hidden = {("n1", 1), ("n1", 2), ("n1", 3), ("n2", 4)}
        site.set(20)
        messages = " ".join(problem["message"] for problem in site.problems())
        assert [messages.count(name) for name in (" on n1", wwid(1), " on n2", wwid(4), wwid(5))] == [1, 1, 1, 1, 0]


def test_the_controllers_of_a_subsystem_without_namespaces_are_a_warning_that_its_step_ends():
    with running_nvme_site(0) as site:
        site.set(40, nodes=["n1"], CT0=CONNECTING, CT1=CONNECTING)
        [problem] = site.problems()
        assert problem["severity"] == "warning" and f"`nvme disconnect -n {NQN}`" in problem["hint"], problem

        site.set(20, nodes=["n1"], CT0=GIVEN_UP, CT1=GIVEN_UP)
        assert {problem["severity"] for problem in site.problems()} == {"warning"}
        site.n1.run("lun", "accept", NQN, "--node", "n1")
        site.set(20)
        assert not site.problems()


def test_a_path_with_the_old_size_is_one_problem_and_no_replacement_for_the_other():
    with running_nvme_site(1) as site:
        site.outdated = {("n2", "CT1")}
        site.set(30)
        [problem] = site.problems()
        assert (problem["code"], problem["nodes"]) == ("path-size-mismatch", ["n2"]) and "`nvme ns-rescan /dev/nvme1`" in problem["hint"]
        assert site.n1.run("san", "ok-to-stop", "CT0", check=False).returncode == 1
        assert site.n1.run("accept", problem["id"], "--reason", "test", check=False).returncode != 0

        site.set(30, nodes=["n2"], CT0=CONNECTING)
        [error] = [problem for problem in site.problems() if problem["severity"] == "error"]
        assert "`nvme ns-rescan /dev/nvme1`" in site.n1.run("status", error["id"], check=False).stdout
