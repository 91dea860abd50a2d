"""The guests that the unobserved period of one node concerns."""

from types import SimpleNamespace

import pytest

from agent.features.incidents.faults import SeenFault
from agent.features.incidents.gaps import GapTracker
from agent.features.incidents.model import ANY, SILENT, Headline, Level, TrackerState, Unobserved

OFFLINE = SeenFault(Headline(SILENT, Level.NODE, "reporter-offline", "unreachable", "node", "n2", "node n2"), {"n2": frozenset()})


@pytest.mark.parametrize(
    ("before", "after", "guests"), [({"102"}, {"103"}, ("102", "103")), ({"102"}, {ANY}, ("102",)), ({ANY}, {"102"}, (ANY, "102"))]
)
def test_a_period_begins_with_the_last_report_and_has_the_guests_of_both_ends(before, after, guests):
    gaps = GapTracker(TrackerState())
    for now, faults, terms in ((100, [OFFLINE], before), (150, [], after)):
        seen = SimpleNamespace(faults=faults, guest_terms={"n2": terms}.get, report_age=lambda _: 4, has_reported=bool)
        gaps.track_nodes(seen, now, after_gap=False)
    assert gaps.recent() == [Unobserved(96, 150, "node-unreachable", "n2", guests)]
