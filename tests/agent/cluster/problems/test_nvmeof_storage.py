"""An `nvmeof` storage that is only monitored, as complete agents report it in virtual time."""

import re
import shlex

import pytest

from tests.agent.cluster.problems.nvme_site import CONNECTING, NQN, running_nvme_site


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
