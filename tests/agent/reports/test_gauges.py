"""The text format of the metrics, compared with that of `prometheus_client`."""

from types import SimpleNamespace

from hypothesis import given
from hypothesis import strategies as st
from prometheus_client import generate_latest
from prometheus_client.core import GaugeMetricFamily

from agent.reports.gauges import Gauges, encode_labels
from agent.reports.metrics import METRICS

LABELS = st.dictionaries(st.sampled_from(["node", "alias", "wwid"]), st.text('a\\\n\r"é{},= '), min_size=1)
VALUES = st.one_of(st.none(), st.booleans(), st.integers(-(2**70), 2**70), st.floats())


@given(st.lists(st.tuples(VALUES, LABELS), min_size=len(METRICS), max_size=len(METRICS)))
def test_the_text_is_that_of_the_library(samples):
    gauges = Gauges("pathmesh_", METRICS)
    families = {name: GaugeMetricFamily(f"pathmesh_{name}", text) for name, text in METRICS.items()}
    for name, (value, labels) in 2 * list(zip(reversed(METRICS), samples, strict=True)):
        gauges.add(name, value, encode_labels(labels))
        if value is not None:
            families[name].add_sample(f"pathmesh_{name}", labels, value)
    assert gauges.encode() == generate_latest(SimpleNamespace(collect=lambda: [family for family in families.values() if family.samples]))
