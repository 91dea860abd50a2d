"""The totals of many incidents that share their lists, against those of one guest at a time."""

import math
import random

import pytest

from agent.features.incidents.list_lookups import ListLookups, cache_last_long_list
from agent.features.incidents.selection import Selection
from agent.features.incidents.spans import Span, length, union
from agent.features.incidents.totals import Totals
from scripts.golden.incidents import sample_incident

GUESTS = range(40)


def random_incidents(rng):
    groups = [GUESTS, GUESTS[:30], GUESTS[:2]]
    incidents = []
    for start in sorted(rng.sample(range(2000), 20)):
        numbers = rng.choice(groups)
        incident = sample_incident(start, 100, "port P", {number: f"guest{number}" for number in numbers})
        incident.spans = []
        for _ in range(rng.randint(1, 4)):
            began, ended = sorted(rng.sample(range(100), 2))
            guests = tuple(map(str, rng.sample(GUESTS, 20)))
            incident.spans.append(Span(began, ended, "n2", "1", guests, is_stopped=rng.random() < 0.3))
        incidents.append(incident)
    return incidents


def guest_totals(incidents, filters, lookups=None):
    totals = Totals(0, math.inf)
    for incident in incidents:
        selection = Selection(incident, filters, lookups)
        if figures := selection.figures():
            totals.add(selection, figures)
    return {row["id"]: row for row in totals.json() if row["kind"] == "guest"}


@pytest.mark.parametrize("seed", range(5))
def test_a_guest_has_the_time_of_its_own_spans(seed):
    incidents = random_incidents(random.Random(seed))
    totals = guest_totals(incidents, {}, ListLookups())
    for key in map(str, GUESTS):
        own = [incident for incident in incidents if any(disk.id == key for disk in incident.guests)]
        spans = [(incident, span) for incident in own for span in incident.spans if key in span.guests]
        seconds = {incident.start + second for incident, span in spans for second in range(span.start, span.end)}
        assert (totals[key]["incidents"], totals[key]["down_seconds"]) == (len({incident.id for incident, _ in spans}), len(seconds))
        assert guest_totals(incidents, {"guest": frozenset({f"guest{key}"})}, ListLookups()) == {key: totals[key]}


@pytest.mark.parametrize("seed", range(5))
def test_the_length_is_that_of_the_union(seed):
    rng = random.Random(seed)
    intervals = [tuple(sorted(rng.choices(range(-50, 500), k=2))) for _ in range(rng.randint(0, 6))]
    assert length(intervals) == sum(end - start for start, end in union(intervals))


def test_equal_luns_in_another_order_have_other_bits():
    """An incident that is not archived yet has its LUNs in the order in which they failed."""
    names = [f"lun{number:02}" for number in range(40)]
    lookups = ListLookups()
    for order in (names, names[::-1]):
        incident = sample_incident(0, 100, "port P", {})
        incident.luns = {name: name for name in order}
        incident.spans = [Span(0, 10, "n2", "1")]
        harmed = [name for name in names if Selection(incident, {"lun": frozenset({name})}, lookups).figures()]
        assert harmed == order[:1]


def test_a_short_list_does_not_replace_a_long_one():
    calls = []
    lookup = cache_last_long_list(lambda items: calls.append(len(items)))
    for size in (100, 1, 100, 99):
        lookup(set(range(size)))
    assert calls == [100, 1, 99]
