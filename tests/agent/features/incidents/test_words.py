"""The subject, the reason and the end of an incident are true, also if faults overlap or follow each other."""

import pytest

from tests.agent.cluster.problems.faulty_hosts import running
from tests.agent.features.incidents.figures import DEAD_LUN, about, figures
from tests.agent.features.incidents.night import running_night

pytestmark = pytest.mark.slow


@pytest.fixture
def night():
    with running_night() as started:
        started.has_kernel_events = True
        yield started


def course(detail, kind):
    return [step["message"] for step in detail["course"] if step["kind"] == kind]


@pytest.mark.parametrize("pause", [10, 70])
def test_a_lun_that_dies_path_by_path_is_one_incident(night, pause):
    on_n1, on_n2 = (night.hosts.paths(node, "vm-02", "refused") for node in ("n1", "n2"))
    night.set_down(on_n1[0], seconds=pause)
    night.set_down(on_n1[0], *on_n2, seconds=10)
    night.set_down(*on_n1, *on_n2, seconds=40)
    (detail,) = night.details()
    assert figures([detail], "what", "end", "stopped_seconds") == [(DEAD_LUN, None, about(50))]
    assert detail["reason"].startswith("The array refuses")


def test_a_dead_lun_is_not_mixed_with_a_lun_that_has_lost_one_path(night):
    offline, dying = night.hosts.paths("n1", "vm-01", "offline"), night.hosts.paths("n1", "vm-02", "refused")
    night.set_down(offline[0], dying[1], seconds=10)
    night.set_down(offline[0], *dying, seconds=40)
    night.set_down(*dying, seconds=50)
    degraded, dead = night.details()
    assert figures([dead], "what", "end", "down_seconds") == [(DEAD_LUN, None, about(90))]
    assert night.totals()["LUN vm-02"]["stopped_seconds"] == about(90)
    assert figures(night.incidents("--lun=vm-01"), "what", "down_seconds") == [("several LUNs: a path has failed", about(50))]
    assert degraded["reason"] is None and not course(degraded, "recovered") and "vm-02" in course(degraded, "ended")[0]


@pytest.mark.parametrize(("pause", "last"), [(10, ["several LUNs"]), (70, ["several LUNs", "LUN vm-02", "LUN vm-01"])])
def test_luns_that_die_in_turn_are_dead_in_one_incident_each(night, pause, last):
    first, second = (night.hosts.paths("n1", lun, "refused") for lun in ("vm-02", "vm-01"))
    night.set_down(first[0], second[1], seconds=10)
    night.set_down(*first, second[1], seconds=pause)
    night.set_down(*first, *second)
    details = night.details()
    assert [detail["subject"]["name"] for detail in details] == last
    assert not any(course(detail, "recovered") for detail in details)
    assert night.incidents("--lun=vm-02")[-1]["stopped_seconds"] == about(pause + 20)


def test_a_lun_that_regains_only_some_paths_has_not_recovered(night):
    paths = night.hosts.paths("n2", "vm-02", "refused")
    night.set_down(*paths)
    night.set_down(paths[0])
    (detail,) = night.details()
    assert not course(detail, "recovered") and night.totals()["102"]["down_seconds"] == about(40)


def test_a_lasting_reason_survives_a_restart():
    with running(iscsi=True, fault="dropped") as night:
        night.fail("n2+CT0.ETH0", seconds=80)
        with night.stopped("n1"):
            pass
        assert "other nodes reach it" in night.details()[0]["reason"]


def test_a_dead_lun_that_is_removed_has_not_recovered(night):
    night.hosts.guests = False
    night.fail("vm-02")
    night.cluster.run("lun", "rm", "vm-02")
    night.fail("vm-02", vanish=True, seconds=40)
    detail = night.details()[0]
    assert detail["end"] and not course(detail, "recovered") and "vm-02" in course(detail, "ended")[0]


def test_a_port_whose_paths_are_given_up_has_not_recovered(night):
    night.fail("CT0.FC0", vanish=True)
    for lun in night.hosts.wwids:
        night.cluster.run("lun", "accept", lun, "--reason", "recabled")
    night.cluster.wait(30)
    detail = night.details()[0]
    assert detail["end"] and not course(detail, "recovered") and course(detail, "ended")


def test_a_later_reason_is_not_that_of_the_whole_failure(night):
    night.set_down(*night.hosts.paths("n1", "vm-02", "refused"), seconds=40)
    assert night.details()[0]["reason"].startswith("The array refuses")
    with night.stopped("n1"):
        night.set_down(*night.hosts.paths("n1", "vm-02", "offline"))
    night.set_down()
    (detail,) = night.details()
    assert detail["reason"] is None and course(detail, "recovered")
    assert "The array refuses" in str(detail["course"]) and "was set offline" in str(detail["course"])


def test_repeated_failures_have_a_reason_only_if_they_share_it():
    with running(iscsi=True) as night:
        for fault, has_reason in (("no-route", True), ("no-route", True), ("no-iscsid", False)):
            night.hosts.fault = fault
            night.fail("n2+CT0.ETH0", seconds=40)
            night.restore()
            (detail,) = night.details()
            assert bool(detail["reason"]) == has_reason
        assert "no route" in str(detail["course"]) and "iscsid" in str(detail["course"])


@pytest.mark.parametrize(("absence", "unzoned"), [("stopped", ["CT1"]), ("isolated", ["CT1"]), ("stopped", [])])
def test_a_port_that_fails_while_the_other_node_is_away_is_one_incident(absence, unzoned):
    with running(iscsi=True, fault="dropped", unzoned=unzoned) as night:
        night.has_kernel_events = True
        night.cluster.stop("n2", "agent") if absence == "stopped" else night.cluster.isolate("n2")
        night.cluster.wait(20)
        night.fail("CT0.ETH0", seconds=90)
        assert ("(or array port" if unzoned else "(or ") in night.whats()[-1]
        night.cluster.start("n2", "agent") if absence == "stopped" else night.cluster.isolate(None)
        night.cluster.wait(30)
        night.fail("n1+CT0.ETH0", seconds=0)
        night.restore("CT0.ETH0", seconds=20)  # n1 logs in later than n2
        night.restore()
        _, port = night.details()
        assert port["what"].startswith("array port") and port["what"].endswith(" down")
        assert figures([port], "down_seconds", "partly_observed") == [(about(120), bool(unzoned))]
        assert port["reason"].startswith("TCP") and "other nodes" not in port["reason"]


@pytest.mark.parametrize("unzoned", [[], ["CT1"]])
def test_a_node_that_returns_with_working_paths_clears_the_array_port(unzoned):
    with running(iscsi=True, unzoned=unzoned) as night:
        night.has_kernel_events = True
        with night.stopped("n2"):
            night.cluster.wait(20)
            night.fail("n1+CT0.ETH0", seconds=40)
        night.restore()
        _, link = night.incidents()
        assert link["subject"]["id"].count("n1") == 1 and "(or " not in link["what"]
        assert figures([link], "down_seconds", "partly_observed") == [(about(60), False)]


def test_a_port_that_was_seen_working_does_not_take_over_an_older_failure():
    with running(iscsi=True, unzoned=["CT1"]) as night:
        night.has_kernel_events = True
        with night.stopped("n2"):
            night.fail("n1+CT0.ETH0", seconds=50)
        night.cluster.wait(20)
        night.fail("CT0.ETH0")
        link, port = night.incidents("--lun=vm-01")
        assert figures([link, port], "down_seconds") == [(about(110),), (about(20),)]


@pytest.mark.parametrize(("luns", "returns"), [(3, True), (3, False), (2, True), (1, True)])
def test_a_link_that_fails_while_the_other_node_is_away_is_no_relapse_of_the_port(luns, returns):
    with running(iscsi=True, unzoned=["CT1"]) as night:
        night.has_kernel_events = True
        night.fail("CT0.ETH0")
        night.restore()
        night.cluster.stop("n2", "agent")
        night.cluster.wait(20)
        night.hosts.offline = [("n1", night.hosts.device(index, night.hosts.links("n1")[0])) for index in range(luns)]
        night.restore(seconds=20)
        if returns:
            night.cluster.start("n2", "agent")
        night.cluster.wait(30)
        port, _, link = night.incidents()
        assert figures([port, link], "failures", "down_seconds") == [(1, about(20)), (1, about(50))]


@pytest.mark.parametrize("why", ["maintenance", "multipathd"])
def test_unobserved_time_has_its_own_cause(night, why):
    night.fail("n2-hba0")
    if why == "maintenance":
        night.cluster.run("node", "maintenance", "n2", "on")
    else:
        night.cluster.stop("n2", "host")
    night.cluster.wait(30)
    (message,) = course(night.details()[0], "unobserved")
    assert "n2" in message and ("maintenance" in message) == (why == "maintenance")
