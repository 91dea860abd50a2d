"""The release of a kept queueing time by a complete agent, in virtual time."""

import pytest

from agent.base.settings.schema import STANDALONE_FILE
from tests.agent.cluster.san.setups.nodes import virtual_nodes

pytestmark = pytest.mark.slow

WWID = "3600140500000000a0000000000000001"
LUN = f"""[[lun]]
wwid = "{WWID}"
vendor = "LAB"
product = "SAN"
size_bytes = 67108864
mount = "/srv"
[[lun.path]]
dev = "sda"
hcil = "0:0:0:0"
state = "{{}}"
"""


def test_the_value_is_released_a_minute_after_the_last_return_of_a_path(monkeypatch):
    monkeypatch.setattr("agent.host.apply_loop.DRIFT_CHECK_SECONDS", 600.0)  # otherwise that check comes at the same time
    with virtual_nodes(1) as cluster:
        [node] = cluster.nodes
        node.luns.write_text(LUN.format("ready"))
        node._settings.simulated_root.mkdir(exist_ok=True)
        (node._settings.simulated_root / STANDALONE_FILE).touch()

        def queueing_after(state, seconds):
            node.luns.write_text(LUN.format(state))
            cluster.poll()
            cluster.wait(seconds)
            return node.ask_host('show maps raw format "%Q"').strip()

        with cluster.running():
            node.run("lun", "add", WWID, "no-path-retry=queue")
            assert queueing_after("ready", 10) == queueing_after("faulty", 10) == "on"
            node.run("lun", "set", WWID, "no-path-retry=fail")
            steps = [("faulty", 50), ("ready", 40), ("faulty", 8), ("ready", 55), ("ready", 15)]
            assert [queueing_after(*step) for step in steps] == ["on", "on", "on", "on", "off"]
