"""Wrong clocks and their correction, while the agent runs and across its restart."""

import time
from datetime import datetime

import pytest

from agent.features.incidents import recorder, tracker
from tests.agent.features.incidents.night import running_night

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("error", [-7200, 7200])]


@pytest.fixture
def night():
    with running_night(nodes=1) as running:
        running.has_kernel_events = True
        yield running


def unix(timestamp):
    return timestamp and datetime.fromisoformat(timestamp).timestamp()


def near(moment):
    return pytest.approx(moment, abs=4, rel=0)


def outage(night, part):
    """Fail a part, and return the true start and end."""
    start = night.now()
    night.fail(part)
    end = night.now()
    night.restore(part)
    return near(start), near(end)


def times(items):
    return [(unix(item["start"]), unix(item["end"])) for item in items]


def gaps(night):
    """Return the times of the unobserved periods that have a start. No period may end in the future."""
    periods = times(night.json("incidents")["unobserved"])
    assert all(end <= time.time() for _, end in periods)
    return [period for period in periods if period[0]]


def lun_since(night, name):
    return next(unix(lun["since"]) for lun in night.cluster.get("/v1/status")["luns"] if lun["alias"] == name)


@pytest.mark.parametrize("reboots", [False, True])
def test_a_start_with_a_wrong_clock_moves_nothing_that_was_recorded(night, monkeypatch, error, reboots):
    before, lasting_since = outage(night, "CT0"), near(night.now())
    night.fail("vm-02", seconds=70)
    stopped = night.now()
    with night.stopped("n1"):
        night.cluster.wait(40)
        night.clock_error, started = error, night.now()
        if reboots:
            monkeypatch.setattr(recorder, "boot_id", lambda: "another")
            monkeypatch.setattr(recorder, "_uptime", lambda: night.now() - started + 15)
    after = outage(night, "vm-01")
    assert before in times(night.incidents()) and (lasting_since, None) in times(night.incidents())
    assert gaps(night)[-1][1] == near(started + error)
    healthy_since, night.clock_error = near(lun_since(night, "vm-01") - error), 0
    assert (lun_since(night, "vm-02"), lun_since(night, "vm-01")) == (lasting_since, healthy_since)
    end = near(night.now())
    night.restore()
    assert times(night.incidents()) == [before, (lasting_since, end), after]
    assert night.totals()["102"]["stopped_seconds"] == near(night.now() - 30 - started + 70)
    assert gaps(night) == [(near(stopped), near(started))]


def test_a_step_and_its_correction_leave_no_trace(night, monkeypatch, error):
    monkeypatch.setattr(tracker, "RECENT_SECONDS", 100)
    night.cluster.wait(100)
    before = outage(night, "CT0")
    night.clock_error = error
    during = outage(night, "vm-02")
    assert len(gaps(night)) == (error > 0)
    night.clock_error = 0
    night.cluster.wait(120)
    assert times(night.incidents()) == [before, during]
    assert gaps(night) == []


def test_a_clock_that_was_wrong_in_the_earlier_run_does_not_hide_the_stop(night, error):
    night.clock_error = error
    outage(night, "CT0")
    stopped = night.now()
    with night.stopped("n1"):
        night.cluster.wait(40)
        night.clock_error, started = 0, night.now()
    ((start, end),) = gaps(night)
    assert start < stopped + 4 and end == near(started)
    after = outage(night, "CT0")
    assert after in times(night.incidents())
