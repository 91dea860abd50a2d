"""An agent that has just started or resumed blames no wider part than its peers, and calls none of them stale."""

import asyncio
from pathlib import Path
from unittest.mock import patch

import msgspec
import pytest

from agent.host.health.poll import PollLoop
from scripts.golden.host.report_times import REPORT_TIMES
from tests.agent.sequences.blinded.site import new_site

pytestmark = pytest.mark.slow


@pytest.fixture
def site():
    """Only the working paths of n3 show that the controller CT0 is not at fault."""
    with new_site(3) as site, site.running():
        for node in ("n1", "n2"):
            for lun in site.luns[node].values():
                lun.down = ("CT0",)
            site.show(45)
        site.cluster.wait(45)
        yield site


def causes(site, node):
    return {cause["id"] for cause in site.cluster.get("/v1/status", on=node)["causes"]}


def incidents(site, node):
    listed = site.cluster.get("/v1/incidents", on=node)["incidents"]
    return sorted(each["subject"]["name"] for each in listed if not each["code"].startswith("reporter-"))


def test_a_restarted_agent_still_weighs_the_last_report_of_an_offline_node(site):
    before = (causes(site, "n1"), incidents(site, "n1"))
    assert len(before[0]) == 2
    site.take_away("stop", "n3")
    for disturbance in (site.cluster.kill, site.cluster.restart):
        site.cluster.wait(20)
        with disturbance("n1"), disturbance("n2"):  # a running peer would know the age of that report
            pass
        site.cluster.wait(20)
        assert (causes(site, "n1"), incidents(site, "n1")) == before


def test_an_agent_blames_no_shared_part_before_its_own_first_report(site):
    before = (causes(site, "n3"), incidents(site, "n3"))
    poll = PollLoop._poll_forever

    async def poll_late(loop):
        await asyncio.sleep(12)
        await poll(loop)

    with patch.object(PollLoop, "_poll_forever", poll_late):
        site.take_away("restart", "n3")
    for _ in range(5):
        site.cluster.wait(2)
        assert causes(site, "n3") <= before[0]
    site.cluster.wait(15)
    assert (causes(site, "n3"), incidents(site, "n3")) == before


def test_a_resumed_agent_calls_no_node_stale():
    with new_site() as site, site.running():
        with site.cluster.pause("n1"):
            site.cluster.wait(40)
        for _ in range(10):
            assert "reporter-stale" not in site.cluster.run("status", "--json", check=False).stdout
            site.cluster.wait(0.3)


def test_the_stored_times_stay_readable():
    golden = Path(__file__).parents[3] / "data/golden/report_times-1/nodes.json"
    assert msgspec.json.decode(golden.read_bytes(), type=dict[str, int]) == REPORT_TIMES
