"""The steps of an incident that has interrupted the I/O of guests."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.cluster.diagnosis.impact.interrupted_io import RESUME_STEP
from agent.features.incidents.follow_up import follow_up, safe_steps
from agent.features.incidents.model import ACCESS, GuestDisk, Headline, Incident, Level, StoppedIo
from agent.features.incidents.report import detail_json
from agent.features.incidents.spans import Span
from store.codes.finding import Subject, finding

STOPPED = Span(10, 50, "n1", "1", ("101",), is_stopped=True)
OUTAGE = Incident(
    "3fa2c81e",
    Headline(ACCESS, Level.UNUSABLE, "all-paths-failed", "all paths have failed", "lun"),
    1000.0,
    is_open=False,
    luns={"a": "vm-a", "b": "vm-b"},
    guests={
        GuestDisk("101", "web1", "vm", "n1", "a"),
        GuestDisk("102", "left-before", "vm", "n1", "a"),
        GuestDisk("103", "other-node", "vm", "n2", "a"),
        GuestDisk("104", "other-lun", "vm", "n1", "b"),
    },
    stopped={"a": StoppedIo(queued=40)},
    stopped_on={"n1": {"a"}},
    spans=[STOPPED],
)


@pytest.mark.parametrize(
    ("changes", "named"),
    [
        ({}, "VM 101 (web1) on n1"),
        ({"stopped": {"a": StoppedIo(failed=1)}}, "VM 101 (web1) on n1"),
        ({"stopped": {"a": StoppedIo(queued=30)}}, None),
        ({"stopped": {"a": StoppedIo(queued=5)}, "spans": [replace(STOPPED, borders_gap=True)]}, "VM 101 (web1) on n1"),
        ({"is_open": True}, "VM 101 (web1) on n1"),
        ({"is_open": True, "spans": [replace(STOPPED, is_open=True)]}, None),
        ({"spans": None}, "VM 101 (web1) and VM 102 (left-before) on n1"),
        ({"guests": set()}, None),
        ({"guests": set(), "guests_complete": False}, "any guests on n1"),
        ({"stopped": {}, "stopped_on": {}, "guests_complete": False}, None),
    ],
)
def test_the_guests_to_check(changes, named):
    steps = follow_up(replace(OUTAGE, **changes))
    if named is None:
        assert steps == []
    else:
        assert steps[0].startswith("vm-a: ") and f"file systems of {named}" in steps[0] and steps[1] == RESUME_STEP
        assert "other-" not in steps[0]


@pytest.mark.parametrize(("code", "lun", "count"), [("mounted-twice", "a", 1), ("mounted-twice", "c", 2), ("path-failed", "a", 2)])
def test_no_step_resumes_a_guest_while_its_data_is_at_risk(code, lun, count):
    problem = SimpleNamespace(findings=[finding(code, about=Subject.LUN, ids=[lun], nodes=["n1"])])
    assert safe_steps(detail_json(OUTAGE, "n1"), [problem]) == follow_up(OUTAGE)[:count]
