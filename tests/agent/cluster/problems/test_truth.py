"""Pairs of faults on Fibre Channel, iSCSI and NVMe, whose problems must agree with the truth (`truth_rules.py`)."""

import pytest

from tests.agent.cluster.problems.faults import SETUPS
from tests.agent.cluster.problems.truth_pairs import SEEDS, Order, reused_site, setup_of
from tests.agent.cluster.san.setups.admin import targets

pytestmark = pytest.mark.slow

SAMPLE = (2, 24, 28, 182)
ORDERS_IN_CI = {"pure-fc": Order.MAINTENANCE_FIRST, "me5-iscsi": Order.FAILURE_FIRST, "nvme-tcp": Order.MAINTENANCE_FIRST}


@pytest.fixture(scope="module", params=SETUPS)
def reused(request):
    with reused_site(request.param) as site:
        yield site


def failed_pairs(reused, seeds):
    failed = {}
    for seed in seeds:
        if setup_of(seed) == reused.hosts.setup:
            failed[seed] = reused.run_pair(seed)
            reused.repair()
    assert failed, "no seed belongs to this setup"
    return {seed: broken for seed, broken in failed.items() if broken}


def assert_the_port_is_named(reused, order):
    """Restart a controller for maintenance, and fail the last port of its partner."""
    controller = next(part for part in targets(reused.hosts.wiring) if part.kind == "controller")
    port = reused.hosts.array_ports[-1]
    try:
        assert list(reused.with_maintenance(controller, lambda: reused.hosts.fail(port.name), order)) == []
    finally:
        reused.repair()


def test_a_sample_of_pairs(reused):
    assert failed_pairs(reused, SAMPLE) == {}


@pytest.mark.nightly
def test_all_pairs(reused):
    assert failed_pairs(reused, SEEDS) == {}


def test_a_port_that_fails_beside_a_controller_in_maintenance(reused):
    assert_the_port_is_named(reused, ORDERS_IN_CI[reused.hosts.setup])


@pytest.mark.nightly
@pytest.mark.parametrize("order", [Order.MAINTENANCE_FIRST, Order.FAILURE_FIRST, Order.TOGETHER])
def test_a_port_that_fails_beside_a_controller_in_maintenance_in_each_order(reused, order):
    assert_the_port_is_named(reused, order)
