"""An active/standby NVMe target, as complete agents report it in virtual time."""

import pytest

from apply.health.nvme.standby import STANDBY_PREFIX
from store.errors import UsageError
from store.replica.feature_level import LEVEL_KEY, STANDBY_PATHS_LEVEL, level_value
from tests.agent.cluster.problems.nvme_site import CONNECTING, running_nvme_site

ACTIVE, STANDBY = "optimized", "inaccessible"


def severities(site):
    return [problem["severity"] for problem in site.problems()]


def accept(site):
    [problem] = site.problems()
    assert problem["acceptable"] and f"`pathmesh accept {problem['id']} " in problem["hint"]
    site.n1.run("accept", problem["id"], "--reason", "gateways")
    site.cluster.wait(20)


@pytest.mark.slow
def test_one_acceptance_covers_later_namespaces_and_swapped_roles_but_no_outage():
    with running_nvme_site(CT0=(ACTIVE, STANDBY), CT1=(STANDBY, ACTIVE)) as site:
        accept(site)
        site.nsids.append(3)
        assert not site.set(60, CT0=ACTIVE, CT1=STANDBY)
        assert not site.set(10, CT0=STANDBY, CT1=ACTIVE)
        answer = site.may_stop("CT1")
        assert answer["answer"] == "yes" and any("only standby paths" in warning for warning in answer["warnings"])

        site.set(10, CT1=CONNECTING)  # the standby has not taken over yet
        assert severities(site) == ["error"]
        [cause] = site.json("status")["causes"]
        assert cause["paths_left"] == 0 and "still has" not in site.problems()[0]["message"], "a standby path serves no I/O"
        assert [site.may_stop(part)["answer"] for part in ("CT0", "CT1")] == ["no", "unknown"]
        site.set(30, CT0=ACTIVE)
        assert severities(site) == ["warning"], "a lost standby controller is a problem"

        [acceptance] = site.json("accept", "--list")["acceptances"]
        site.n1.run("accept", "--revoke", acceptance["id"])
        site.set(30, CT1=STANDBY)
        assert severities(site) == ["warning"]


@pytest.mark.slow
@pytest.mark.nightly
def test_a_gateway_that_serves_nothing_is_accepted_as_a_port_and_leaves_single_points_of_failure():
    with running_nvme_site(CT1=STANDBY) as site:
        assert site.problems()[0]["cause"]
        accept(site)
        report = site.json("audit")
        assert not site.problems() and report["answers"]["failover"]["answer"] == "no"
        [check] = [check for check in report["checks"] if check["warnings"]]
        assert check["code"] == "single-point-of-failure", "no gateway takes over for a host's port"
        assert all(warning["accept_command"] for warning in check["warnings"])
        site.set(10, CT0=STANDBY)
        assert severities(site) == ["error"]


@pytest.mark.anyio
async def test_the_acceptance_needs_its_feature_level(memory_cluster):
    writer, acceptance = memory_cluster("n1")["n1"].writer, {f"{STANDBY_PREFIX}nqn.a": {"reason": "gateways"}}
    await writer.record({LEVEL_KEY: level_value(STANDBY_PATHS_LEVEL - 1)})
    with pytest.raises(UsageError) as refusal:
        await writer.record_parts([acceptance], reason="gateways", dry_run=True)
    assert refusal.value.code == "level-too-low"
    await writer.record({LEVEL_KEY: level_value(STANDBY_PATHS_LEVEL)})
    assert await writer.record_parts([acceptance], reason="gateways", dry_run=False)
