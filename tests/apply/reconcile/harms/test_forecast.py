"""What the forecast may take for known."""

import math

import pytest

from apply.multipathd.topology import DaemonSnapshot, Map, Topology
from apply.reconcile.harms.built_in import confirmed, learned, remembered
from apply.reconcile.harms.forecast import next_queueing, present_queueing
from apply.syntax.reader import read_conf
from tests.apply.reconcile.harms.outage_host import device
from tests.apply.reconcile.maps.fake_daemon import QUEUES, make_map, make_snapshot
from tests.apply.reconcile.restartable_host import A


def entry(retries):
    return device(f"no_path_retry {retries}", vendor="3PARdata", product="VV")


def daemon(retries=18, queueing="18 chk"):
    mpath = Map(name="db", uuid=A, vend="3PARdata", prod="VV", features="1 queue_if_no_path", queueing=queueing)
    return DaemonSnapshot(7, read_conf("defaults {\n\tpolling_interval 5\n}\n" + entry(retries)), Topology((mpath,)), {})


@pytest.mark.parametrize(("texts", "is_known"), [([], True), ([entry(18)], False)])
def test_a_value_that_a_file_had_is_not_built_in(texts, is_known):
    live = daemon()
    built_in = remembered(learned((), live, live.config, texts))
    assert next_queueing(live, {}, built_in, [A])[A].is_known is is_known


def test_a_built_in_value_counts_only_while_the_daemon_shows_it():
    live = daemon()
    known = learned((), live, live.config, [])
    assert "18" in confirmed(known, live.config).values()
    assert "18" not in confirmed(known, daemon(retries=5).config).values()


@pytest.mark.parametrize(("queueing", "seconds"), [("18 chk", 90), ("on", math.inf)])
def test_a_map_that_shows_no_limit_has_none(queueing, seconds):
    assert present_queueing(daemon(queueing=queueing))[A].seconds == seconds


@pytest.mark.parametrize(
    ("config", "mpath", "retries"),
    [
        pytest.param(device("no_path_retry fail"), make_map(queueing="off"), 0, id="no queueing"),
        pytest.param(device(), make_map(features=QUEUES), 0, id="stale queueing with a path"),
        pytest.param(device(), make_map(features=QUEUES, failed="ab"), math.inf, id="stale queueing that holds I/O"),
        pytest.param("", make_map(features=QUEUES, queueing="18 chk"), math.inf, id="unknown configuration"),
        pytest.param(device("no_path_retry often"), make_map(features=QUEUES, queueing="18 chk"), math.inf, id="invalid value"),
    ],
)
def test_a_map_that_queues_counts_as_unlimited_in_doubt(config, mpath, retries):
    assert present_queueing(make_snapshot(mpath, config=config))[A].retries == retries


def test_the_next_queueing_is_unknown_without_the_configuration_of_the_daemon():
    assert not next_queueing(make_snapshot(make_map()), {}, {}, [A])[A].is_known


FEATURE = device(f'features "{QUEUES}"')
DEFAULT_RETRIES = "defaults {\nno_path_retry 5\n}\n"


@pytest.mark.parametrize(
    ("text", "retries"),
    [
        pytest.param(device("no_path_retry 5", vendor="OTHER"), 0, id="another array"),
        pytest.param(FEATURE, math.inf, id="the feature alone"),
        pytest.param(DEFAULT_RETRIES + device() + FEATURE, math.inf, id="the feature in a merged entry"),
        pytest.param(DEFAULT_RETRIES + FEATURE, None, id="the feature against the defaults"),
        pytest.param(device("no_path_retry 5", product=".*") + FEATURE, None, id="the feature against a weaker entry"),
    ],
)
def test_the_retries_that_device_sections_give_to_a_map(text, retries):
    live = make_snapshot(make_map(), config="defaults {\npolling_interval 5\n}\n")
    queueing = next_queueing(live, {"/etc/multipath.conf": text}, {}, [A])[A]
    assert (queueing.retries if queueing.is_known else None) == retries
