"""What the forecast may take for known."""

import math

import pytest

from apply.multipathd.topology import DaemonSnapshot, Map, Topology
from apply.reconcile.harms.built_in import confirmed, learned, remembered
from apply.reconcile.harms.forecast import next_queueing, present_queueing
from apply.syntax.reader import read_conf
from tests.apply.reconcile.harms.outage_host import device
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
