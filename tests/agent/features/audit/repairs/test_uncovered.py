"""The return of a path that an acceptance gave up, with complete agents in virtual time."""

import shlex

import pytest

from tests.agent.cluster.problems.two_agents import problems
from tests.agent.features.accept.listing import SETTLED, acceptances
from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("setup", "expires"), [("pure-fc", ["--expires", "7d"]), pytest.param("me5-iscsi", [], marks=pytest.mark.nightly), ("nvme-tcp", [])]
)
def test_a_path_is_expected_after_a_minute_and_what_its_loss_uncovered_is_no_longer_accepted(setup, expires):
    with running_night(setup) as night:
        night.cluster.run("defaults", "unset", "learn-window")
        night.fail("n2-hba1", vanish=True, seconds=SETTLED)
        [problem] = problems(night)
        plan = night.json("accept", problem["id"], *expires, "--reason", "cable")
        uncovered = night.json(*shlex.split(plan["next_command"])[1:])
        assert all("returned path" in item["ends"] for item in uncovered["silenced"])
        night.cluster.wait(SETTLED)
        accepted = acceptances(night)

        night.restore(seconds=40)
        night.fail("n2-hba1", vanish=True, seconds=SETTLED)
        with night.stopped("n2"):
            night.cluster.wait(SETTLED)
        assert problems(night) == [] and acceptances(night) == accepted

        with night.stopped("n2"):
            night.restore(seconds=0)
        night.cluster.wait(SETTLED + 10)
        assert acceptances(night) == []
        night.fail("n2-hba1", vanish=True, seconds=SETTLED)
        assert [item["id"] for item in problems(night)] == [problem["id"]]


def test_a_weakness_that_no_loss_has_uncovered_stays_accepted():
    with running_night() as night:
        file = night.cluster.directory / "n2/etc/conf.d/local.conf"
        file.write_text("defaults {\n no_path_retrys 5\n}\n")
        checks = night.cluster.get("/v1/audit")["checks"]
        [name] = [item["id"] for check in checks if check["code"] == "local-file-broken" for item in check["warnings"]]
        night.cluster.run("accept", name, "--reason", "later")
        file.unlink()
        night.fail("n2-hba1", vanish=True, seconds=SETTLED)
        night.cluster.run("accept", problems(night)[0]["id"], "--reason", "cable")
        night.cluster.get("/v1/audit")
        night.restore(seconds=3 * SETTLED)
        assert name in [item["id"] for item in acceptances(night)]
