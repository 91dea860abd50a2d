"""A rescan reports a port that is down until the admin has made Pathmesh forget it. The agents run in virtual time."""

import pytest

from tests.agent.cluster.problems.faulty_hosts import running
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS

pytestmark = pytest.mark.slow


def put(directory, **attributes):
    directory.mkdir(parents=True)
    for name, value in attributes.items():
        (directory / name).write_text(f"{value}\n")


def test_a_rescan_reports_neither_an_uncabled_nor_a_forgotten_port():
    with running() as night:
        sysfs = night.cluster.directory / "n1/multipathd.sock.host/sys/class"
        port = next(port for port in night.hosts.array_ports if port.name == "CT0.FC0")
        put(sysfs / "fc_host/host98", port_state="Linkdown", port_name="0x2100000000000098")

        def rescan():
            return " ".join(night.cluster.nodes[0].run("lun", "rescan", "--node", "n1").stdout.split())

        assert "not scanned" not in rescan()
        night.fail(port.name, vanish=True)
        assert f"array port 0x{port.address} (rport-" in rescan()
        night.cluster.run("san", "forget", port.address, "--reason", "removed")
        night.cluster.wait(3 * POLL_SECONDS)
        assert "not scanned" not in rescan()
