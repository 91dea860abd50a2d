"""Every setup of the catalogue without a fault: the check is OK, and the printed commands lead to every true yes."""

import tempfile
from pathlib import Path

import pytest

from agent.demo.setups.catalogue import SETUPS
from scripts.cluster.nodes import Cluster, running, wait_for
from scripts.cluster.san_sample import add_luns, configure, label_ports
from tests.agent.cluster.san.setups.admin import Admin, targets
from tests.agent.cluster.san.setups.cluster import NODES, POLL_SECONDS, virtual_cluster
from tests.agent.cluster.san.setups.hosts import Hosts
from tests.agent.cluster.san.setups.oracle import losses

pytestmark = pytest.mark.slow


def check_answers(admin, hosts):
    parts = targets(hosts.wiring)
    unsafe = [part for part in parts if any(losses(hosts.wiring, hosts.needs(), (), part.names))]
    assert 0 < len(unsafe) < len(parts) or hosts.setup == "stretched"
    for part in parts:
        if part not in unsafe:
            admin.obtain_yes(part)
    for part in unsafe:
        answer = admin.ask([part])
        assert answer is None or answer["answer"] != "yes", part


@pytest.mark.parametrize("setup", SETUPS)
def test_a_sound_cluster_is_ok_and_gets_its_yeses(setup):
    with virtual_cluster() as cluster:
        hosts = Hosts(cluster.directory, len(NODES), 4, guests=True, setup=setup)
        hosts.write()
        with cluster.running():
            configure(cluster.run, hosts)
            cluster.wait(6 * POLL_SECONDS)  # the second scan confirms the users of path devices
            admin = Admin(cluster, hosts.wiring)
            admin.accept_warnings()
            cluster.run("check")
            cluster.run("audit")
            check_answers(admin, hosts)
            admin.accept_warnings()
            cluster.run("check")


@pytest.mark.nightly
@pytest.mark.parametrize("setup", SETUPS)
def test_the_demo_works_with_agent_processes(setup):
    with tempfile.TemporaryDirectory(prefix="san-") as directory:
        cluster, hosts = Cluster(Path(directory), len(NODES)), Hosts(Path(directory), len(NODES), 6, guests=True, setup=setup)
        hosts.write()
        with running(cluster):
            add_luns(cluster, hosts)
            label_ports(cluster, hosts)
            node = cluster.nodes[0]
            admin = Admin(node, hosts.wiring)

            def is_ok():
                admin.accept_warnings()
                return node.run("check", check=False).returncode == 0

            wait_for("the check is OK", is_ok, 60, 1)
            check_answers(admin, hosts)
            hosts.fail("n2-hba0")
            hosts.write()
            (other_card,) = [part for part in targets(hosts.wiring) if part.kind == "adapter" and "n2-hba1" in part.names]
            wait_for("the last adapter must not stop", lambda: admin.ask([other_card])["answer"] == "no", 60, 0.5)
            hosts.restore()
            hosts.write()
            wait_for("the adapter may stop again", lambda: admin.ask([other_card])["answer"] == "yes", 60, 0.5)
