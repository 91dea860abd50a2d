"""Faults of complete agents in virtual time, and the incidents that the command line shows for them."""

import time
from unittest.mock import patch

import pytest

from agent.features.incidents import tracker
from agent.features.incidents.archive import FILE_NAME
from agent.features.incidents.recorder import IncidentRecorder
from tests.agent.features.incidents.figures import within_a_poll
from tests.agent.features.incidents.night import running_night
from tests.agent.features.incidents.seeding import seed_incident

pytestmark = pytest.mark.slow
PORT = "array port 524a937c5a1e0000"
JOIN_SECONDS = 80


@pytest.fixture
def night(monkeypatch):
    monkeypatch.setattr(tracker, "JOIN_SECONDS", JOIN_SECONDS)  # even virtual minutes cost CPU time
    monkeypatch.setattr(tracker, "RECENT_SECONDS", 2 * JOIN_SECONDS)
    with running_night() as running:
        yield running


def test_only_close_failures_of_one_part_are_one_incident(night):
    assert (night.whats(), night.unobserved(), night.unobserved("--since", "10s")) == ([], ["not-recorded"], [])
    for pause in (20, JOIN_SECONDS + 20, 2 * JOIN_SECONDS - 30):
        night.fail("CT0.FC0")
        night.restore(seconds=pause)
    first, second = night.incidents()
    assert (first["what"], first["seconds"], first["down_seconds"]) == (f"{PORT} down 2 times", within_a_poll(60), within_a_poll(40))
    assert second["what"] == f"{PORT} down"
    total = night.json("incidents", "--summary")["subjects"][0]
    assert (total["name"], total["incidents"], total["failures"], total["seconds"]) == (PORT, 2, 3, within_a_poll(80))
    assert total["down_seconds"] == within_a_poll(60)
    assert night.whats("--part", "21000024ff4c0100") == night.whats("--part", "21000024ff4c0200") == []
    for part, count in {"CT0": 2, "52:4a:93:7c:5a:1e:00:00": 2, "CT1": 0}.items():
        assert len(night.incidents("--part", part)) == count
        assert bool(night.json("events", "--part", part)["events"]) == bool(count)


def test_an_outage_that_spreads_is_one_incident(night):
    for part in ("CT0.FC0", "CT0", "CT1"):
        night.fail(part)
    night.restore()
    (incident,) = night.incidents()
    assert (incident["what"], incident["seconds"], incident["fewest_paths"]) == ("array PURE FlashArray down", within_a_poll(60), 0)
    detail = night.json("incidents", "show", incident["id"])
    steps = {step["kind"]: step["message"] for step in detail["course"]}
    assert PORT in steps["began"] and "I/O is queued on 4 LUNs" in steps["worst"]
    assert [lun["queued_seconds"] for lun in detail["stopped_io"]] == [within_a_poll(20)] * 4


def test_a_lasting_failure_neither_hides_nor_lengthens_others(night):
    night.fail("CT0.FC0", "CT0")
    night.restore("CT0", seconds=2 * JOIN_SECONDS)
    for part in ("CT0", "vm-02"):
        night.fail(part)
        night.restore(part)
    assert [(incident["what"], incident["end"] and incident["seconds"]) for incident in night.incidents()] == [
        ("controller CT0 down", within_a_poll(20)),
        (f"{PORT} down", None),
        ("controller CT0 down", within_a_poll(20)),
        ("LUN vm-02: all paths have failed", within_a_poll(20)),
    ]


def test_a_dead_lun_keeps_the_guests_and_names_of_its_time(night):
    night.cluster.run("lun", "set", "vm-02", "comment=x", "--reason", "tuning")
    night.fail("vm-02", seconds=100)
    night.restore()
    night.hosts.guests = False
    night.restore()
    night.cluster.run("lun", "set", "vm-02", "alias=new")
    for option in ("--guest=102", "--guest=DB1", "--lun=vm-02", "--lun=new", "--node=n2"):
        assert night.whats(option) == ["LUN vm-02: all paths have failed"]
        assert "path-failed" in night.cluster.run("events", "-v", "--since=1h", option).stdout
    for option in ("--guest=101", "--guest=10", "--lun=vm-01", "--node=n3", "--since=15s", "--until=1h"):
        assert night.whats(option) == []
        assert "path-failed" not in night.cluster.run("events", "-v", option).stdout
    incident_id = night.incidents()[0]["id"]
    (stopped,) = night.json("incidents", "show", incident_id)["stopped_io"]
    assert (stopped["queued_seconds"], stopped["failed_seconds"]) == (within_a_poll(70), within_a_poll(30))
    text = night.cluster.run("incidents", "show", incident_id).stdout
    assert "tuning" in text and "102 (db1)" in text and "I/O was queued for 1 min" in text
    first = night.json("events", "--since=1h", "--lun=new", "--limit=2")
    rest = night.json("events", f"--since={first['next']}", "--lun=new")
    assert first["events"] + rest["events"] == night.json("events", "--lun=new")["events"]


def test_an_open_incident_survives_restarts_and_clock_jumps(night):
    night.fail("CT0")
    (before,), clock = night.incidents(), time.time
    with night.stopped("n1"):
        night.cluster.wait(20)
    for jump in (-7200, 7200):
        with patch("time.time", lambda jump=jump: clock() + jump):
            night.cluster.wait(10)
            (during,) = night.incidents()
            assert during["start"] == before["start"] and 30 <= during["down_seconds"] < 70
    with night.stopped("n1"):
        night.restore()
    (after,) = night.incidents()
    assert (after["id"], after["seconds"], after["partly_observed"]) == (before["id"], within_a_poll(80), True) and after["end"]
    assert sorted(night.unobserved()) == ["not-recorded", "stopped", "stopped"]


def test_a_silent_node_does_not_end_its_incidents(night):
    night.fail("n2-hba0")
    with night.stopped("n2"):
        night.cluster.wait(40)
        assert [incident["end"] for incident in night.incidents()] == [None, None]
    port, node = night.incidents()
    assert (port["failures"], port["end"], port["partly_observed"]) == (1, None, True)
    assert (node["what"], node["seconds"]) == ("node n2 unreachable", within_a_poll(40))
    assert night.unobserved() == ["not-recorded", "cut-off"]


def test_a_stopped_multipathd_is_one_incident(night):
    night.cluster.stop("n2", "host")
    night.cluster.wait(60)
    assert [incident["subject"]["name"] for incident in night.incidents()] == ["node n2"]


def test_time_without_observations_is_not_quiet(night):
    with patch.object(IncidentRecorder, "_observe"):  # as in a suspended process
        night.cluster.wait(30)
    assert night.unobserved("--since=20s") == ["stopped"]


def test_a_broken_archive_is_unobserved_time(night):
    file = night.state_dir / FILE_NAME
    seed_incident(night.state_dir)
    with night.stopped("n1"):
        file.write_bytes(b"garbage" * 1000)
    assert (night.whats(), night.unobserved("--until=1h")) == ([], ["store-failed"])
    file.unlink()
    file.mkdir()
    night.fail("CT0")
    night.restore()
    assert (night.whats(), night.unobserved("--since=10s")) == (["controller CT0 down"], ["store-failed"])
    file.rmdir()
    with night.stopped("n1"):
        pass
    assert (night.whats(), night.unobserved("--since=5s")) == (["controller CT0 down"], [])
