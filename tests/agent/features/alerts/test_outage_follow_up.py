"""The last alert and the incident after an outage, on complete agents in virtual time."""

import pytest

from agent.cluster.diagnosis.impact.interrupted_io import RESUME_STEP
from tests.agent.cluster.problems.site import running_site
from tests.agent.cluster.san.setups.hosts import User

pytestmark = pytest.mark.slow

CABLES = ("n2-hba0", "n2-hba1")


@pytest.mark.parametrize("setup", ["pure-fc", pytest.param("nvme-tcp", marks=pytest.mark.nightly)])
def test_only_an_outage_ends_with_a_check_of_its_guests(setup):
    with running_site(setup) as site:
        site.fail(CABLES[0])
        site.restore()
        assert "No action is required" in site.inbox[-1]["text"]

        site.fail(*CABLES)
        site.restore()
        last = site.inbox[-1]
        assert last["kind"] == "resolved" and "No action" not in last["text"]
        check, resume = last["follow_up"]
        assert "VM 102 (db1) on n2" in check and "VM 101" not in check and resume == RESUME_STEP
        reports = [site.text("incidents", "show", incident["id"]) for incident in site.json("incidents")["incidents"]]
        assert any("file systems of VM 102 (db1) on n2" in report and resume in report for report in reports)


def test_a_guest_on_a_path_device_is_named():
    with running_site(guests=False, users={"n2": {0: User("vm", path=0)}}) as site:
        site.fail(*CABLES)
        site.restore()
        assert any("file systems of VM 200 on n2" in step for step in site.inbox[-1]["follow_up"])
