"""An `nvmeof` storage that is only monitored, as complete agents report it in virtual time."""

import re
import shlex
from types import SimpleNamespace

import pytest

from agent.cluster.diagnosis.grouped.attribution import attribute
from store.codes.finding import Subject, finding
from store.codes.maps import CONTROLLER_LOST
from store.codes.storages import LOGIN_REFUSED, PORTAL_UNREACHABLE
from store.health.cells import NVME_SUBSYSTEM, STORAGE, Cell
from tests.agent.cluster.problems.nvme_site import CONNECTING, GIVEN_UP, NQN, running_nvme_site


@pytest.mark.slow
def test_the_printed_storage_is_healthy_and_a_lost_portal_stays_one_problem():
    with running_nvme_site() as site:
        [command] = re.findall(r"pathmesh (storage add [^`\n]*)", site.n1.run("doctor", check=False).stdout)
        assert command == f"storage add nvmeof nvmeof1 subsysnqn={NQN} portals=10.0.1.200:4420,10.0.2.200:4420 nodes=n1,n2"
        site.cluster.run(*shlex.split(command))
        assert site.set(30) == set() and "storage add" not in site.n1.run("doctor", check=False).stdout
        assert site.json("storage", "status", "nvmeof1")["state"] == "healthy"

        site.set(60, CT0=CONNECTING)
        status = site.json("storage", "status", "nvmeof1")
        assert status["state"] == "degraded" and status["status"]["n2"]["sessions"]["missing"] == ["10.0.1.200:4420"]
        assert "no live controller at 10.0.1.200:4420" in site.n1.run("storage", "status", "nvmeof1").stdout
        assert len(site.problems()) == 1

        site.set(60, CT0="optimized")
        site.cluster.run("storage", "set", "nvmeof1", "portals=10.0.1.200,10.0.2.200,10.0.3.200")
        assert site.set(30) == {"session-missing"}


def codes_after(site, node="n1", **states):
    site.set(40, nodes=[node], **states)
    return sorted(problem["code"] for problem in site.problems() if problem["severity"] != "info")


@pytest.mark.slow
@pytest.mark.parametrize(("namespaces", "first"), [(1, "controller-lost"), (2, "common-cause")])
def test_an_outage_is_one_problem(namespaces, first):
    with running_nvme_site(namespaces) as site:
        site.cluster.run("storage", "add", "nvmeof", "san", f"subsysnqn={NQN}", "portals=10.0.1.200,10.0.2.200")
        assert codes_after(site, CT0=CONNECTING) == [first]
        assert len(codes_after(site, CT0=GIVEN_UP)) == 1
        assert codes_after(site, CT0=CONNECTING, CT1=CONNECTING) == ["common-cause"]


@pytest.mark.slow
@pytest.mark.parametrize("portals", ["10.0.1.200", "10.0.1.200,10.0.2.200,10.0.3.200"], ids=["error", "never-reached"])
def test_a_storage_that_reports_more_than_its_subsystem_is_a_problem_of_its_own(portals):
    with running_nvme_site(1) as site:
        site.cluster.run("storage", "add", "nvmeof", "san", f"subsysnqn={NQN}", f"portals={portals}", "nodes=n1")
        assert codes_after(site, CT0=CONNECTING) == ["controller-lost", "session-missing"]


@pytest.mark.slow
def test_the_outage_of_another_node_does_not_explain_a_storage():
    with running_nvme_site(1) as site:
        site.cluster.run("storage", "add", "nvmeof", "san", f"subsysnqn={NQN}", "portals=10.0.1.200", "nodes=n1")
        codes_after(site, "n2", CT0=CONNECTING, CT1=CONNECTING)
        assert "session-missing" in codes_after(site, CT0=CONNECTING)


@pytest.mark.parametrize(("code", "problems"), [(PORTAL_UNREACHABLE, 1), (LOGIN_REFUSED, 2)])
def test_a_refused_connect_is_no_symptom_of_the_lost_path(code, problems):
    cells = [
        Cell(STORAGE, "san", "degraded", (), {"type": "nvmeof", "nqn": NQN, "missing": ["10.0.1.200:4420"]}),
        Cell(NVME_SUBSYSTEM, NQN, "degraded", (), {"missing_paths": ["nvme:tcp:->10.0.1.200:4420"]}),
    ]
    rows = {cell.kind: {cell.id: SimpleNamespace(nodes={"n1": SimpleNamespace(cell=cell)})} for cell in cells}
    lost = finding(CONTROLLER_LOST, about=Subject.SUBSYSTEM, ids=[NQN], nodes=["n1"])
    failed = finding(code, about=Subject.STORAGE, ids=["san"], nodes=["n1"])
    assert len(attribute([lost, failed], [], rows=rows)) == problems
