"""The figures of faults that repeat or overlap, for the whole cluster and for one guest, LUN or node."""

import dataclasses
import re
from datetime import datetime

import pytest

from agent.features.incidents import tracker
from store.limits import LIMITS
from tests.agent.features.incidents.figures import DEAD_LUN, PORT, about, figures
from tests.agent.features.incidents.night import running_night
from tests.agent.features.incidents.seeding import seed_incident

pytestmark = pytest.mark.slow


@pytest.fixture
def night():
    with running_night() as running:
        running.has_kernel_events = True
        yield running


def test_the_time_between_failures_is_not_down_time(night):
    for _ in range(2):
        night.fail("vm-02", seconds=10)
        night.restore(seconds=50)
    (incident,) = night.incidents()
    edges = [datetime.fromisoformat(period[edge]).timestamp() for period in incident["down_periods"] for edge in ("start", "end")]
    assert [edge - edges[0] for edge in edges] == [0, about(10), about(60), about(70)]
    totals = night.totals()
    for name in ("LUN vm-02", "102"):
        assert figures([totals[name]], "failures", "seconds", "down_seconds", "stopped_seconds") == [(2, about(70), about(20), about(20))]
    assert night.totals("--since=90s")["102"]["down_seconds"] == about(10)
    down, seconds = totals["LUN vm-02"]["down_seconds"], totals["LUN vm-02"]["seconds"]
    for options in ((), ("--summary",)):
        table = night.cluster.run("incidents", *options).stdout
        assert f"  {down} s  " in table and "1 min" not in table and "at least" not in table
        assert f"\t{seconds}" in night.cluster.run("incidents", *options, "-o", "tsv").stdout


def test_a_selection_has_only_its_own_harm(night):
    night.fail("n1-hba0")
    night.fail("n2-hba0", "n2-hba1")
    night.restore("n2-hba0", "n2-hba1", seconds=10)
    night.restore()
    fields = ("severity", "fewest_paths", "down_seconds", "stopped_seconds")
    for option in ("--guest=101", "--node=n1"):
        assert set(figures(night.incidents(option), "severity", "fewest_paths", "stopped_seconds")) == {("warning", 2, 0)}
    assert figures([night.totals("--guest=101")["101"]], *fields[2:]) == [(about(50), 0)]
    assert figures([night.totals()["102"]], *fields[2:]) == [(about(20), about(20))]
    assert night.totals("--guest=101").keys().isdisjoint({"102", "103"})


def test_luns_that_share_an_incident_keep_their_own_times(night):
    night.fail("vm-02")
    night.fail("vm-01")
    night.restore("vm-01")
    (whole,) = night.incidents()
    for option in ("--guest=101", "--lun=vm-01"):
        (own,) = night.incidents(option)
        assert (own["id"], own["down_seconds"]) == (whole["id"], about(20)) and own["start"] > whole["start"] and own["end"]
        assert night.incidents(option, "--since=10s") == []
    assert figures(night.incidents("--guest=102"), "end", "down_seconds") == [(None, about(70))]
    assert night.incidents("--guest=101", "--node=n2") == night.incidents("--guest=101", "--lun=vm-02") == []


@pytest.mark.parametrize(("parts", "severity", "fewest_paths"), [(["CT0.FC0"], "warning", 3), (["CT0", "CT1"], "error", 0)])
def test_a_part_does_not_take_the_harm_of_a_dead_lun(night, parts, severity, fewest_paths):
    night.fail("vm-02", seconds=70)
    night.fail(*parts)
    night.restore(*parts)
    lun, part = night.incidents()
    assert figures([part], "severity", "fewest_paths", "lun_count") == [(severity, fewest_paths, 3)]
    assert figures([lun], "what", "stopped_seconds") == [(DEAD_LUN, about(120))]
    assert night.whats("--guest=102") == [DEAD_LUN]


def test_a_lun_that_dies_behind_failed_ports_has_all_its_nodes_and_guests(night):
    night.fail("n2+CT0.FC0")
    night.fail("n2-hba1")
    night.fail("vm-02")
    [lun] = [incident for incident in night.incidents() if incident["what"] == DEAD_LUN]
    assert (lun["nodes"], [guest["id"] for guest in lun["guests"]["running"]]) == (["n1", "n2"], [102])
    assert [incident["fewest_paths"] for incident in night.incidents() if incident["id"] != lun["id"]] == [1]
    [cause] = [cause for cause in night.json("san", "ls")["causes"] if cause["kind"] == "lun"]
    assert cause["nodes"] == 2


def test_a_guest_that_has_left_is_not_down(night):
    night.fail("n2")
    night.hosts.guests = False
    night.fail("n2", seconds=130)
    assert 20 <= night.totals()["102"]["down_seconds"] <= 70


@pytest.mark.parametrize("order", ["link after port", "link stays", "link first"])
def test_one_hosts_link_is_no_failure_of_the_port(night, order):
    link = "n2+CT0.FC0"
    if order == "link first":
        night.fail(link, seconds=70)
    night.fail("CT0.FC0")
    if order == "link after port":
        night.restore(seconds=20)
    night.hosts.faults = {}
    night.fail(link, seconds=50)
    night.restore()
    totals = night.totals()
    assert figures([totals.pop(PORT)], "failures", "down_seconds") == [(1, about(20))]
    (of_link,) = (row for row in totals.values() if row["kind"] == "part")
    assert of_link["down_seconds"] == about(140 if order == "link first" else 50)
    assert totals["101"]["down_seconds"] == about(20)


def test_a_brief_precursor_and_remainder_do_not_count_for_the_port(night):
    night.fail("n2+CT0.FC0")
    night.fail("CT0.FC0")
    night.restore("CT0.FC0", seconds=20)
    night.restore()
    assert figures(night.incidents(), "what", "seconds", "down_seconds") == [(f"{PORT} down", about(60), about(20))]
    assert night.totals()["102"]["down_seconds"] == about(60)


def test_after_a_gap_the_down_time_is_a_lower_bound(night):
    night.fail("vm-02")
    with night.stopped("n1"):
        night.cluster.wait(60)
    assert figures(night.incidents("--guest=102"), "down_seconds", "partly_observed") == [(about(40), True)]
    for options in ((), ("--summary",), ("show", night.incidents()[0]["id"])):
        assert re.search(r"at least [34]\d s", night.cluster.run("incidents", *options).stdout), options


def test_the_time_of_a_silent_node_is_unobserved_for_its_guests():
    with running_night(nodes=3) as night:
        night.cluster.isolate("n3")
        night.fail("n3", seconds=60)
        night.restore(seconds=15)  # n3 must have polled before it is reachable again
        night.cluster.isolate(None)
        night.cluster.wait(20)
        for _ in range(2):  # the second time from the archive
            answer = night.json("incidents", "--since=100s", "--guest=103")
            assert (answer["incidents"], figures(answer["unobserved"][:1], "reason", "nodes")) == ([], [("node-unreachable", ["n3"])])
            assert "`pathmesh incidents` on n3" in night.cluster.run("guest", "show", "103").stdout
            for option in ("--guest=102", "--node=n2"):
                assert "node-unreachable" not in night.unobserved(option) and night.whats(option) == []
            assert night.whats() == ["node n3 unreachable"] and night.totals().keys() == {"node n3"}
            with night.stopped("n1"):
                pass


def test_a_rolling_upgrade_is_not_a_guests_incident():
    with running_night(nodes=3) as night:
        for node in ("n2", "n3"):
            with night.stopped(node):
                night.cluster.wait(40)
        recent = night.json("guest", "show", "102")["recent"]
        assert (recent["incidents"], recent["omitted"], figures(recent["unobserved"][1:], "nodes")) == ([], 0, [(["n2"],)])


def test_a_failure_ends_if_only_a_silent_node_may_still_have_it():
    with running_night(nodes=3) as night:
        night.fail("CT0.FC0")
        night.fail("n3+CT0.FC0", seconds=0)
        night.restore("CT0.FC0", seconds=12)
        night.cluster.isolate("n3")
        night.cluster.wait(40)
        assert night.incidents()[0]["end"] and figures(night.incidents("--guest=103"), "partly_observed") == [(True,)]


def test_an_older_record_says_what_it_lacks(night):
    seed_incident(night.state_dir, queued_seconds=40)
    assert figures(night.incidents(), "down_seconds", "stopped_seconds", "estimated") == [(180, None, False)]
    assert figures(night.incidents("--guest=102"), "down_seconds", "estimated") == [(180, True)]
    for options in (("--guest=102",), ("--summary",)):
        result = night.cluster.run("incidents", *options)
        assert "about 3 min" in result.stdout and "older version" in result.stderr
    assert "not recorded" in result.stdout


def test_a_very_long_incident_is_bounded_and_says_so(night, monkeypatch):
    monkeypatch.setitem(LIMITS, "incident_spans", dataclasses.replace(LIMITS["incident_spans"], value=4))
    monkeypatch.setattr(tracker, "JOIN_SECONDS", 10)
    night.fail("CT0.FC0")
    for _ in range(2):
        night.fail("CT1.FC1", seconds=10)
        night.restore("CT1.FC1", seconds=10)
    lasting = night.incidents()[0]
    assert lasting["partly_observed"] and lasting["down_seconds"] < lasting["seconds"]
