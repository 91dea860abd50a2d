"""The reader of the connections follows the host's NVMe subsystems. Time is virtual."""

import pytest

from agent.host.readers.connections import READ_SECONDS
from tests.agent.cluster.problems.faulty_hosts import running
from tests.agent.cluster.san.setups.cluster import POLL_SECONDS

pytestmark = pytest.mark.slow


def test_a_changed_subsystem_is_read_before_the_interval_ends():
    """A controller that is lost before it has been read gets no command that restores it."""
    with running(setup="nvme-tcp") as night:
        route, sysfs = f"/v1/luns/{night.hosts.wwids['vm-02']}", night.cluster.directory / "n2/multipathd.sock.host/sys"
        subsystem, aside = sysfs / "class/nvme-subsystem/nvme-subsys0", sysfs / "class/aside"
        (sysfs / "block").mkdir(exist_ok=True)
        # The interval alone cannot be early enough in both rounds.
        pause = POLL_SECONDS + 4
        assert 3 * pause < READ_SECONDS
        for _ in range(2):
            subsystem.rename(aside)
            night.cluster.wait(pause)
            [absence] = night.cluster.get(route)["not_visible"]
            assert (absence["reason"], [step["text"] for step in absence["steps"]]) == ("not-connected", [absence["hint"]])
            aside.rename(subsystem)
            night.cluster.wait(pause)
            assert not night.cluster.get(route)["not_visible"]
