"""The ages that decide whether a fault is older than the silence of a node."""

import time
from types import SimpleNamespace

import pytest

from agent.cluster.san.paths import PathState
from agent.cluster.view.san import fault_ages
from agent.cluster.view.san.fault_ages import FaultAgeTracker
from agent.cluster.view.san.link_ages import LinkAgeArrivals
from apply.cells.link_ages import LINK_AGES_CELL, LinkAge, LinkAges
from store.health.cells import Cell
from tests.agent.cluster.san.scenarios import TWO_PATHS, scenario
from tests.agent.cluster.view.san.fake_view import FakeView


class Site:
    """n1 reports, and n2 is silent."""

    def __init__(self, monkeypatch):
        self.now = 1000
        monkeypatch.setattr(fault_ages, "boottime_ms", lambda: self.now * 1000)
        self.scenario = scenario(nodes=2, cabling=TWO_PATHS).silence("n2")
        self.link = min(self.scenario.san().links)
        self.view = FakeView().report("n1")
        self.view.link_age_arrivals = LinkAgeArrivals()
        self.view.age_seconds = {"n2": 7}.get
        self.tracker = FaultAgeTracker(self.view, lambda: {"n1": 3600}, lambda node: self.view.age_seconds(node))

    def report(self, ages, written_ago=0):
        self.view.report("n1", Cell(*LINK_AGES_CELL, "healthy", (), ages.to_plain(), {}, time.time() + 3600 - written_ago))
        self.view.link_age_arrivals.update({"n1": SimpleNamespace(entries=self.view.entries("n1"))}, ["n1"], self.now)

    def age(self, state=PathState.FAILED):
        return self.tracker.ages(self.scenario.san())[state].links.get(self.link)


@pytest.fixture
def site(monkeypatch):
    return Site(monkeypatch)


def test_the_wall_clock_dates_only_a_report_that_was_not_seen_to_change(site):
    site.report(LinkAges([LinkAge(*site.link[1:], 5)], others=900), written_ago=200)
    assert site.age() == pytest.approx(205, abs=30)
    site.report(LinkAges([LinkAge(*site.link[1:], 0)], others=900), written_ago=200)
    site.now += 3
    assert site.age() == 3


def test_a_failure_keeps_its_age_when_its_agent_restarts(site):
    site.report(LinkAges(others=1))
    site.report(LinkAges(others=2, earlier=[LinkAge(*site.link[1:], 400)], earlier_others=900))
    assert site.age() == 400


def test_a_last_report_is_no_evidence_until_its_age_is_known(site):
    san = site.scenario.san()
    site.view.age_seconds = {}.get
    assert site.tracker.ages(san) == {}
    site.view.age_seconds = {"n2": 7}.get
    assert site.tracker.ages(san)[PathState.FAILED].reports == {"n2": 7}


def test_a_sick_link_is_as_old_as_this_node_has_seen_it_without_a_break(site):
    site.scenario.set(PathState.SICK, node="n1", host="h1")
    assert site.age(PathState.SICK) == 0
    site.now += 90
    assert site.age(PathState.SICK) == 90
    site.tracker.forget()
    assert site.age(PathState.SICK) == 0
